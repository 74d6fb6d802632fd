# One of three servers that find each other in IBM Cloud VPC. The same file on each of them:
#   quorate agent -config-file config/clouds/ibm.hcl
# Least permission: the role `Viewer` on VPC Infrastructure Services.
# Credentials: `api_key`, `api_key_file`, `IBMCLOUD_API_KEY`; the default trusted profile of the instance.

data_dir         = "/var/lib/quorate"
server           = true
bootstrap_expect = 3
retry_join       = ["provider=ibm tag_name=role:server"]
