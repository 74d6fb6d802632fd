# One of three servers that find each other in Tencent Cloud. The same file on each of them:
#   quorate agent -config-file config/clouds/tencentcloud.hcl
# Least permission: `cvm:DescribeInstances`; for a scaling group also `as:DescribeAutoScalingInstances`.
# Credentials: `access_key_id` and `access_key_secret`, or `TENCENTCLOUD_SECRET_ID` and `TENCENTCLOUD_SECRET_KEY`; the role of the instance.

data_dir         = "/var/lib/quorate"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=tencentcloud tag_key=role tag_value=prod-server"]
