# One of three servers that find each other in Amazon ECS.
# Mount this file into /consul/config of each server's container, and the secret file at the path below.
# The guide is docs/bootstrap-by-tag.md.
# Least permission: `ec2:DescribeInstances` on `*`; with `service=ecs` instead `ecs:ListClusters` (not with `ecs_cluster`), `ecs:ListTasks` and `ecs:DescribeTasks`; with `role_arn` the role needs these, and the caller needs `sts:AssumeRole` on the role.
# Credentials: the access key in the query; `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`; web identity; the profile of `AWS_PROFILE`; the container's credentials; the instance's role; any of them can be used to assume `role_arn`.

data_dir         = "/opt/consul"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=aws service=ecs tag_key=role tag_value=prod-server"]

secure_join {
  # Turns on mutual TLS, gossip encryption and ACLs. Create the file once for the cluster with
  # `quorate secure-join init cluster.secret`.
  secret_file = "/etc/consul.d/cluster.secret"

  # To admit clients by their cloud identity, fill in this rule:
  # rules { platform = "aws", account = "123456789012", role = "prod-web", services = ["web"], dns = true }
}

# Learns the zone, acts on termination notices if the platform gives any, and removes terminated machines. Set it on the clients too.
# Permission for this: `ec2:DescribeInstances` on `*`, and `ecs:DescribeTasks` if agents run in ECS, for servers.
cloud {
  enabled = true
}
