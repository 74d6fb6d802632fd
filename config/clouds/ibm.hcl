# One of three servers that find each other in IBM Cloud VPC. The same file on each of them:
#   quorate agent -config-file config/clouds/ibm.hcl
# Least permission: the role `Viewer` on VPC Infrastructure Services.
# Credentials: `api_key`, `api_key_file`, `IBMCLOUD_API_KEY`; the default trusted profile of the instance.

data_dir         = "/var/lib/quorate"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=ibm tag_name=role:prod-server"]
