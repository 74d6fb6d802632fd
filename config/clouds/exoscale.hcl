# One of three servers that find each other in Exoscale. The same file on each of them:
#   quorate agent -config-file config/clouds/exoscale.hcl
# Least permission: the operations `list-instances` and `get-private-network`.
# Credentials: `api_key` and `api_secret`, or `EXOSCALE_API_KEY` and `EXOSCALE_API_SECRET`.

data_dir         = "/var/lib/quorate"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=exoscale tag_key=role tag_value=prod-server"]
