# What the machines may do in AWS, and which ports they open to each other.

locals {
  # EC2 cannot limit this call to some instances.
  find_servers = { Effect = "Allow", Action = ["ec2:DescribeInstances"], Resource = "*" }

  # The group is named by a pattern, because its machines need the permission from its creation on.
  report_ready = {
    for role in local.roles : role => {
      Effect   = "Allow"
      Action   = ["autoscaling:CompleteLifecycleAction"]
      Resource = "${local.scaling_arn}:autoScalingGroup:*:autoScalingGroupName/${var.name}-${role}"
    }
  }
  scaling_arn = "arn:${data.aws_partition.current.partition}:autoscaling:${local.region}:${data.aws_caller_identity.current.account_id}"

  statements = {
    client = [local.find_servers, local.report_ready["client"]]
    server = [
      local.find_servers,
      local.report_ready["server"],
      # With these two, the user data terminates servers that hang.
      { Effect = "Allow", Action = ["autoscaling:DescribeAutoScalingGroups"], Resource = "*" },
      {
        Effect    = "Allow"
        Action    = ["ec2:TerminateInstances"]
        Resource  = "arn:${data.aws_partition.current.partition}:ec2:${local.region}:${data.aws_caller_identity.current.account_id}:instance/*"
        Condition = { StringEquals = { "aws:ResourceTag/aws:autoscaling:groupName" = "${var.name}-server" } }
      },
      { Effect = "Allow", Action = ["secretsmanager:GetSecretValue"], Resource = aws_secretsmanager_secret.cluster.arn },
      { Effect = "Allow", Action = ["s3:ListBucket"], Resource = aws_s3_bucket.backups.arn },
      {
        Effect   = "Allow"
        Action   = ["s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload"]
        Resource = "${aws_s3_bucket.backups.arn}/${module.agent.datacenter}/*"
      },
    ]
  }

  ports = [
    { to = "server", protocol = "tcp", port = 8300 },
    { to = "server", protocol = "tcp", port = 8301 },
    { to = "server", protocol = "udp", port = 8301 },
    { to = "client", protocol = "tcp", port = 8301 },
    { to = "client", protocol = "udp", port = 8301 },
  ]
  roles = toset(["server", "client"])
}

# Only EC2 may assume a role, because the name of the session becomes a client's name.
resource "aws_iam_role" "agent" {
  for_each = local.roles

  name = "${var.name}-${each.key}"
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = "ec2.amazonaws.com" } }]
  })
}

resource "aws_iam_role_policy" "agent" {
  for_each = local.roles

  name   = "quorate"
  role   = aws_iam_role.agent[each.key].name
  policy = jsonencode({ Version = "2012-10-17", Statement = local.statements[each.key] })
}

resource "aws_iam_instance_profile" "agent" {
  for_each = local.roles

  name = "${var.name}-${each.key}"
  role = aws_iam_role.agent[each.key].name
}

resource "aws_security_group" "agent" {
  for_each = local.roles

  name_prefix = "${var.name}-${each.key}-"
  description = "Quorate ${each.key}s"
  vpc_id      = data.aws_subnet.given[0].vpc_id

  lifecycle {
    # With `depends_on` on the module, a plan may not know the data source, and would replace the group.
    ignore_changes = [vpc_id]

    postcondition {
      condition     = alltrue([for subnet in data.aws_subnet.given : subnet.vpc_id == self.vpc_id])
      error_message = "subnet_ids must all be in ${self.vpc_id}. To move the cluster, first end all machines, and then apply with -replace for both security groups."
    }
  }
}

resource "aws_vpc_security_group_ingress_rule" "agents" {
  for_each = {
    for pair in setproduct(local.roles, local.ports) :
    "${pair[0]}-${pair[1].to}-${pair[1].protocol}-${pair[1].port}" => merge(pair[1], { from = pair[0] })
  }

  security_group_id            = aws_security_group.agent[each.value.to].id
  referenced_security_group_id = aws_security_group.agent[each.value.from].id
  ip_protocol                  = each.value.protocol
  from_port                    = each.value.port
  to_port                      = each.value.port
}

resource "aws_vpc_security_group_ingress_rule" "ssh" {
  for_each = {
    for pair in setproduct(local.roles, var.ssh_networks) :
    "${pair[0]}-${pair[1]}" => { to = pair[0], from = pair[1] }
  }

  security_group_id = aws_security_group.agent[each.value.to].id
  cidr_ipv4         = each.value.from
  ip_protocol       = "tcp"
  from_port         = 22
  to_port           = 22
}

resource "aws_vpc_security_group_egress_rule" "all" {
  for_each = local.roles

  security_group_id = aws_security_group.agent[each.key].id
  cidr_ipv4         = "0.0.0.0/0"
  ip_protocol       = "-1"
}
