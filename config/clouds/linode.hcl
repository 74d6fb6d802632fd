# One of three servers that find each other in Linode. The same file on each of them:
#   quorate agent -config-file config/clouds/linode.hcl
# Least permission: a token with the scope `linodes:read_only`; the optional `ips:read_only` reads all addresses in VPCs with one request.
# Credentials: `api_token`, `api_token_file`, `LINODE_TOKEN`.

data_dir         = "/var/lib/quorate"
server           = true
bootstrap_expect = 3
retry_join       = ["provider=linode tag_name=role:server"]
