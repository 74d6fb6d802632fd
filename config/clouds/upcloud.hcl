# One of three servers that find each other in UpCloud. The same file on each of them:
#   quorate agent -config-file config/clouds/upcloud.hcl
# Least permission: a token of an account with access to the servers.
# Credentials: `api_token`, `api_token_file`, `UPCLOUD_TOKEN`.

data_dir         = "/var/lib/quorate"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=upcloud tag_key=role tag_value=prod-server"]
