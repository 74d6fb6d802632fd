# One of three servers that find each other in Hetzner Cloud. The same file on each of them:
#   quorate agent -config-file config/clouds/hetzner.hcl
# Least permission: a token with `Read`; for `role=robot` a user of the web service.
# Credentials: `api_token`, `api_token_file`, `HCLOUD_TOKEN`; for `role=robot` `robot_user` with `robot_password` or `robot_password_file`.

data_dir         = "/var/lib/quorate"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=hetzner label_selector=\"role=prod-server\""]
