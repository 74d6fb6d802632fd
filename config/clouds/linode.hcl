# One of three servers that find each other in Linode. The same file on each of them:
#   quorate agent -config-file config/clouds/linode.hcl
# Least permission: a token with the scope `linodes:read_only`; the optional `ips:read_only` reads all addresses in VPCs with one request.
# Credentials: `api_token`, `api_token_file`, `LINODE_TOKEN`.

data_dir         = "/var/lib/quorate"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=linode tag_name=role:prod-server"]
