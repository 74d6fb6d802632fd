# One of three servers that find each other in Alibaba Cloud. The same file on each of them:
#   quorate agent -config-file config/clouds/aliyun.hcl
# Least permission: `ecs:DescribeInstances`; for a scaling group `ess:DescribeScalingInstances`, or else the whole region is listed.
# Credentials: `access_key_id` and `access_key_secret`, or `ALIBABA_CLOUD_ACCESS_KEY_ID` and `ALIBABA_CLOUD_ACCESS_KEY_SECRET`; the role of the instance.

data_dir         = "/var/lib/quorate"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=aliyun tag_key=role tag_value=prod-server"]
