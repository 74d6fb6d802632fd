# One of three servers that find each other in AWS, tasks of ECS. The same file on each of them:
#   quorate agent -config-file config/clouds/ecs.hcl
# Least permission: `ec2:DescribeInstances` on `*`; with `service=ecs` instead `ecs:ListClusters` (not with `ecs_cluster`), `ecs:ListTasks` and `ecs:DescribeTasks`; with `role_arn` the role needs these, and the caller needs `sts:AssumeRole` on the role.
# Credentials: the access key in the query; `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`; web identity; the profile of `AWS_PROFILE`; the container's credentials; the instance's role; any of them can be used to assume `role_arn`.

data_dir         = "/var/lib/quorate"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=aws service=ecs tag_key=role tag_value=prod-server"]
