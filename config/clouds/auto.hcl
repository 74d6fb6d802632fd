# One of three servers that find each other in any cloud, one group of machines. The same file on each of them:
#   quorate agent -config-file config/clouds/auto.hcl
# Least permission: those of the cloud's own provider.
# Credentials: those of the cloud's own provider: the machine's identity in AWS, Azure, Google Cloud, Kubernetes, Oracle, Alibaba, Tencent and IBM; elsewhere a token, by that provider's variable.

data_dir         = "/var/lib/quorate"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=auto"]
