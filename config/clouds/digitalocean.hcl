# One of three servers that find each other in DigitalOcean. The same file on each of them:
#   quorate agent -config-file config/clouds/digitalocean.hcl
# Least permission: a token with the scopes `droplet:read` and `tag:read`.
# Credentials: `api_token`, `api_token_file`, `DIGITALOCEAN_TOKEN`, `DIGITALOCEAN_ACCESS_TOKEN`.

data_dir         = "/var/lib/quorate"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=digitalocean tag_name=role:prod-server"]
