# `tofu test` applies the module with the provider's schemas and checks, and calls no cloud.

mock_provider "aws" {
  mock_data "aws_caller_identity" { defaults = { account_id = "123456789012" } }
  mock_data "aws_partition" { defaults = { partition = "aws" } }
  mock_data "aws_region" { defaults = { region = "eu-west-1" } }
  mock_data "aws_ami_ids" { defaults = { ids = ["ami-0newest", "ami-0older"] } }
  mock_data "aws_ami" { defaults = { architecture = "x86_64", root_device_name = "/dev/xvda" } }
  mock_data "aws_subnet" { defaults = { vpc_id = "vpc-0main" } }
  mock_resource "aws_launch_template" { defaults = { id = "lt-0123456789abcdef0", latest_version = 1 } }
  mock_resource "aws_s3_bucket" { defaults = { bucket = "quorate-backups-1", arn = "arn:aws:s3:::quorate-backups-1" } }

  mock_resource "aws_secretsmanager_secret" {
    defaults = { arn = "arn:aws:secretsmanager:eu-west-1:123456789012:secret:quorate-1" }
  }
}

variables {
  subnet_ids = ["subnet-0a", "subnet-0b", "subnet-0c"]
  package    = { url = "https://example.com/quorate.deb", sha256 = "0000000000000000000000000000000000000000000000000000000000000000" }
  ca_digest  = "sha256:0000000000000000000000000000000000000000000000000000000000000000"
}

run "stock_debian_installs_the_package" {
  assert {
    condition     = aws_launch_template.agent["server"].image_id == "ami-0newest"
    error_message = "The servers do not start the newest Debian."
  }

  assert {
    condition     = strcontains(base64decode(aws_launch_template.agent["client"].user_data), var.package.url)
    error_message = "The clients do not install the package."
  }
}

run "own_image_downloads_nothing" {
  variables {
    package  = null
    image_id = "ami-0own"
  }

  assert {
    condition     = aws_launch_template.agent["client"].image_id == "ami-0own" && !strcontains(module.agent.scripts.client, "apt-get")
    error_message = "The clients do not start the image as it is."
  }
}

run "clients_can_keep_the_old_package" {
  variables {
    client_package = { url = "https://example.com/old.deb", sha256 = "0000000000000000000000000000000000000000000000000000000000000000" }
  }

  assert {
    condition     = strcontains(module.agent.scripts.client, "old.deb") && !strcontains(module.agent.scripts.server, "old.deb")
    error_message = "client_package is not for the clients alone."
  }
}

run "arm_image_gets_graviton" {
  override_data {
    target = data.aws_ami.given
    values = { architecture = "arm64", root_device_name = "/dev/xvda" }
  }

  variables {
    architecture = "arm64"
  }

  assert {
    condition     = one(data.aws_ami_ids.debian.filter).values == toset(["debian-13-arm64-20*"])
    error_message = "The image is not for ARM."
  }

  assert {
    condition     = [for template in aws_launch_template.agent : template.instance_type] == ["t4g.small", "m7g.large"]
    error_message = "The instance types are not for ARM."
  }
}

run "instance_type_must_fit_the_image" {
  command = plan

  override_data {
    target = data.aws_ami.given
    values = { architecture = "arm64", root_device_name = "/dev/xvda" }
  }

  variables {
    client_instance_type = "t3.small"
  }

  expect_failures = [check.instance_types_fit_images]
}
