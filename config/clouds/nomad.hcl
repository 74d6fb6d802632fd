# One of three servers that find each other in Nomad. The same file on each of them:
#   quorate agent -config-file config/clouds/nomad.hcl
# Least permission: `read-job` in the namespace.
# Credentials: `token`, `token_file`, `NOMAD_TOKEN`; none without access control.

data_dir         = "/var/lib/quorate"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=nomad service=quorate-prod"]
