# One of three servers that find each other in OpenStack. The same file on each of them:
#   quorate agent -config-file config/clouds/openstack.hcl
# Least permission: the role `reader` on the project.
# Credentials: `application_credential_id` with `application_credential_secret`; `user_name` with `password`; `token`; or the `OS_...` variables of an `openrc` file.

data_dir         = "/var/lib/quorate"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=os auth_url=https://identity.example.org/v3 region=RegionOne tag_key=role tag_value=prod-server"]
