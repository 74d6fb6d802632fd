# The module's image: Debian with Quorate's package. docs/aws.md has the steps.

packer {
  required_plugins {
    amazon = {
      source  = "github.com/hashicorp/amazon"
      version = "~> 1.3"
    }
  }
}

variable "package" {
  description = "The path of Quorate's Debian package for amd64."
  type        = string
}

source "amazon-ebs" "debian" {
  ami_name                  = "quorate-${formatdate("YYYYMMDD-hhmmss", timestamp())}"
  instance_type             = "t3.small"
  ssh_username              = "admin"
  ssh_clear_authorized_keys = true

  source_ami_filter {
    filters     = { name = "debian-12-amd64-*" }
    owners      = ["136693071363"] # Debian
    most_recent = true
  }
}

build {
  sources = ["source.amazon-ebs.debian"]

  provisioner "file" {
    source      = var.package
    destination = "/tmp/quorate.deb"
  }

  provisioner "shell" {
    script          = "${path.root}/provision"
    execute_command = "sudo cloud-init status --wait; sudo sh {{ .Path }} /tmp/quorate.deb"
  }

  provisioner "shell" {
    inline = ["rm /tmp/quorate.deb", "sudo cloud-init clean --logs", "sudo truncate --size=0 /etc/machine-id"]
  }
}
