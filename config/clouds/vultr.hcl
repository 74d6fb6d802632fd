# One of three servers that find each other in Vultr. The same file on each of them:
#   quorate agent -config-file config/clouds/vultr.hcl
# Least permission: an API key whose access control allows the addresses of the machines.
# Credentials: `api_key`, `api_key_file`, `VULTR_API_KEY`.

data_dir         = "/var/lib/quorate"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=vultr tag=role:prod-server"]
