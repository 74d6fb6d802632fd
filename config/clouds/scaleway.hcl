# One of three servers that find each other in Scaleway. The same file on each of them:
#   quorate agent -config-file config/clouds/scaleway.hcl
# Least permission: a secret key with the permission sets `InstancesReadOnly` and, for private networks, `IPAMReadOnly`.
# Credentials: `token`, `token_file`, `SCW_SECRET_KEY`.

data_dir         = "/var/lib/quorate"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=scaleway region=fr-par tag_name=role:prod-server"]
