# Servers that come back with their data after all of them are lost, and a group of clients.
# docs/opentofu.md and docs/aws.md have the steps.

terraform {
  required_version = ">= 1.8"

  required_providers {
    aws = {
      source  = "hashicorp/aws"
      version = "~> 6.0"
    }
  }
}

data "aws_caller_identity" "current" {}
data "aws_partition" "current" {}
data "aws_region" "current" {}

# The newest comes first.
data "aws_ami_ids" "debian" {
  owners = ["136693071363"] # Debian

  filter {
    name   = "name"
    values = ["debian-13-${var.architecture}-20*"]
  }
}

data "aws_ami" "given" {
  for_each = local.images

  include_deprecated = true

  filter {
    name   = "image-id"
    values = [each.value]
  }
}

# Goes by the name, because looking a type up would need another right. So it only warns.
check "instance_types_fit_images" {
  assert {
    condition     = alltrue([for role, type in local.types : local.is_arm[role] == can(regex("^(a1|[a-z]+[0-9]+g)", type))])
    error_message = "An image for arm64 needs a Graviton instance type, such as t4g.small, and one for x86_64 needs another type."
  }
}

data "aws_subnet" "given" {
  count = length(var.subnet_ids)
  id    = var.subnet_ids[count.index]
}

locals {
  region = data.aws_region.current.region
  image  = var.image_id == null ? data.aws_ami_ids.debian.ids[0] : var.image_id
  images = { server = local.image, client = coalesce(var.client_image_id, local.image) }

  is_arm = { for role, image in data.aws_ami.given : role => image.architecture == "arm64" }
  types = {
    server = coalesce(var.server_instance_type, local.is_arm.server ? "m7g.large" : "m7i.large")
    client = coalesce(var.client_instance_type, local.is_arm.client ? "t4g.small" : "t3.small")
  }

  retry_join = "provider=aws region=${local.region} tag_key=quorate-server tag_value=${var.name}"
  backup_url = "s3://${aws_s3_bucket.backups.bucket}?region=${local.region}"

  groups = {
    server = {
      size          = var.server_count
      max_size      = null
      tags          = { quorate-server = var.name }
      target_groups = null
    }
    client = {
      size          = var.client_count
      max_size      = var.client_max_count
      tags          = {}
      target_groups = var.client_target_group_arns
    }
  }
}

module "agent" {
  source = "./agent"

  cloud      = "aws"
  retry_join = { server = local.retry_join, client = local.retry_join }
  backup_url = local.backup_url

  rule = {
    partition = data.aws_partition.current.partition
    account   = data.aws_caller_identity.current.account_id
    role      = aws_iam_role.agent["client"].name
    name      = "$${instance_name}"
  }

  secret_program = <<-SH
    #!/bin/sh
    exec aws secretsmanager get-secret-value --region=${local.region} \
        --secret-id=${aws_secretsmanager_secret.cluster.arn} --query=SecretString --output=text
  SH

  start = {
    for role in local.roles : role => templatefile("${path.module}/user-data.tftpl", {
      is_server = role == "server"
      group     = "${var.name}-${role}"
      region    = local.region
    })
  }

  has_own_image             = var.image_id != null
  package                   = var.package
  datacenter                = var.datacenter
  ca_digest                 = var.ca_digest
  server_count              = var.server_count
  server_settings           = var.server_settings
  backup_interval           = var.backup_interval
  backup_retain             = var.backup_retain
  client_package            = var.client_package
  client_services           = var.client_services
  client_settings           = var.client_settings
  client_waits_for_services = var.client_waits_for_services
}

# The operator stores the secret file here, so that it never enters OpenTofu's state. Until then the
# servers restart and try again.
resource "aws_secretsmanager_secret" "cluster" {
  name_prefix = "${var.name}-"
  description = "Quorate's secret file. The backups cannot be opened without it."

  lifecycle {
    prevent_destroy = true
  }
}

resource "aws_launch_template" "agent" {
  for_each = local.groups

  name_prefix            = "${var.name}-${each.key}-"
  image_id               = local.images[each.key]
  instance_type          = local.types[each.key]
  key_name               = var.ssh_key_name
  vpc_security_group_ids = [aws_security_group.agent[each.key].id]
  user_data              = base64encode(module.agent.scripts[each.key])

  # The data directory holds tokens and keys.
  block_device_mappings {
    device_name = data.aws_ami.given[each.key].root_device_name

    ebs {
      encrypted   = true
      volume_size = var.disk_gib
      volume_type = "gp3"
    }
  }

  iam_instance_profile {
    name = aws_iam_instance_profile.agent[each.key].name
  }

  metadata_options {
    http_endpoint = "enabled"
    http_tokens   = "required"
  }
}

resource "aws_autoscaling_group" "agent" {
  for_each = local.groups

  name                = "${var.name}-${each.key}"
  min_size            = each.value.size
  max_size            = coalesce(each.value.max_size, each.value.size)
  vpc_zone_identifier = var.subnet_ids
  target_group_arns   = each.value.target_groups

  # Within a range, an apply must not undo what a scaling policy has chosen.
  desired_capacity = each.value.max_size == null ? each.value.size : null

  # No machine is ready before the secret is stored, which happens after the first apply.
  wait_for_capacity_timeout = "0"

  launch_template {
    id      = aws_launch_template.agent[each.key].id
    version = aws_launch_template.agent[each.key].latest_version
  }

  # The user data completes this hook. The time covers a boot, a restore, and the five minutes that
  # new servers wait if EC2 no longer lists the old ones.
  initial_lifecycle_hook {
    name                 = "ready"
    lifecycle_transition = "autoscaling:EC2_INSTANCE_LAUNCHING"
    heartbeat_timeout    = 900
    default_result       = "ABANDON"
  }

  # Gives an agent the time to leave before its machine ends.
  initial_lifecycle_hook {
    name                 = "leave"
    lifecycle_transition = "autoscaling:EC2_INSTANCE_TERMINATING"
    heartbeat_timeout    = 60
    default_result       = "CONTINUE"
  }

  # An old machine ends only once its replacement has been in service for this long.
  default_instance_warmup = 120

  instance_maintenance_policy {
    min_healthy_percentage = 100
    max_healthy_percentage = 110
  }

  instance_refresh {
    strategy = "Rolling"

    preferences {
      min_healthy_percentage = 100
      max_healthy_percentage = 110
    }
  }

  dynamic "tag" {
    for_each = merge({ Name = "${var.name}-${each.key}" }, each.value.tags)

    content {
      key                 = tag.key
      value               = tag.value
      propagate_at_launch = true
    }
  }

  lifecycle {
    # A change of the hooks would replace the group, and end all its machines at once.
    ignore_changes = [initial_lifecycle_hook]

    precondition {
      condition     = length(distinct(data.aws_subnet.given[*].availability_zone)) >= 3
      error_message = "subnet_ids must cover three zones, or the loss of one zone can stop the cluster."
    }

    precondition {
      condition     = coalesce(each.value.max_size, each.value.size) >= each.value.size
      error_message = "client_max_count must be at least client_count."
    }
  }

  # `tofu destroy` must keep these until the agents have left and the last backup is stored.
  depends_on = [
    aws_iam_role_policy.agent,
    aws_vpc_security_group_egress_rule.all,
    aws_vpc_security_group_ingress_rule.agents,
  ]
}
