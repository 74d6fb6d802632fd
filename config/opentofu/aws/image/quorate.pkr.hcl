# An image with Quorate's package, for machines that should download nothing when they boot.
# With AWS_REGION set, run `packer init .` and `packer build -var package=FILE .` here. This file has not been run.

packer {
  required_plugins {
    amazon = {
      source  = "github.com/hashicorp/amazon"
      version = "~> 1.3"
    }
  }
}

variable "package" {
  description = "The path of Quorate's Debian package."
  type        = string
}

variable "architecture" {
  description = "That of the package: amd64 or arm64."
  type        = string
  default     = "amd64"
}

source "amazon-ebs" "debian" {
  ami_name                  = "quorate-${var.architecture}-${formatdate("YYYYMMDD-hhmmss", timestamp())}"
  instance_type             = var.architecture == "arm64" ? "t4g.small" : "t3.small"
  ssh_username              = "admin"
  ssh_clear_authorized_keys = true

  source_ami_filter {
    filters     = { name = "debian-13-${var.architecture}-20*" }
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
