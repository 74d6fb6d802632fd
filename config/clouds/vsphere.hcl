# One of three servers that find each other in vSphere. The same file on each of them:
#   quorate agent -config-file config/clouds/vsphere.hcl
# Least permission: the role `Read-only` on the machines.
# Credentials: `user` with `password` or `password_file`; `VSPHERE_USER` and `VSPHERE_PASSWORD`.

data_dir         = "/var/lib/quorate"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=vsphere host=vcenter.example.org category_name=role tag_name=prod-server"]
