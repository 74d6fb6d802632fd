# What the three clouds' modules share: the agents' settings, and the scripts that their machines boot with.
# It creates nothing in a cloud. It lies here because a copy of the folder `aws` alone has to keep working.

terraform {
  required_version = ">= 1.8"
}

locals {
  # The agent converts the name too, and stores its backups under the result.
  datacenter = lower(var.datacenter)

  # Servers of another datacenter do not join the old ones, and could replace them with an empty cluster.
  fixed = merge(var.fixed, { datacenter = local.datacenter })

  # A machine opens this port once its agent has been ready. See open-ready-port.tftpl.
  ready_port = 8310

  roles = {
    server = {
      package  = var.package
      settings = var.server_settings
    }
    client = {
      package  = var.client_package == null ? var.package : var.client_package
      settings = var.client_settings
    }
  }

  settings = {
    for role, given in local.roles : role => templatefile("${path.module}/settings.tftpl", {
      is_server       = role == "server"
      datacenter      = local.datacenter
      cloud           = var.cloud
      retry_join      = var.retry_join[role]
      rule            = var.rule
      proof           = var.proof
      ca_digest       = var.ca_digest
      client_services = var.client_services
      backup_url      = var.backup_url
      backup_interval = var.backup_interval
      backup_retain   = var.backup_retain
      more            = given.settings
    })
  }

  open_ready_port = templatefile("${path.module}/open-ready-port.tftpl", { port = local.ready_port })

  scripts = {
    for role, given in local.roles : role => templatefile("${path.module}/boot.tftpl", {
      is_server          = role == "server"
      waits_for_services = role == "client" && var.client_waits_for_services
      package            = given.package
      settings           = local.settings[role]
      secret_program     = var.secret_program
      start              = var.start == null ? local.open_ready_port : var.start[role]
    })
  }
}

# Remembers the values that the running servers began with. It takes new ones only while no server is wanted,
# and in the plan that starts the next servers.
resource "terraform_data" "fixed" {
  input            = local.fixed
  triggers_replace = var.server_count == 0 ? local.fixed : null

  lifecycle {
    ignore_changes = [input]

    postcondition {
      condition = alltrue([for name, value in local.fixed : lookup(self.input, name, value) == value])
      error_message = join(" ", concat(
        [for name, value in local.fixed : "The ${name} would change from ${self.input[name]} to ${value}." if lookup(self.input, name, value) != value],
        ["That could end all servers at once. Undo it, or first apply server_count = 0 and wait until the servers are gone."],
      ))
    }
  }
}

output "scripts" {
  description = "The boot scripts of the roles `server` and `client`."
  value       = local.scripts

  # If a fixed value is unknown in the plan, the apply has to check it before it changes a group.
  depends_on = [terraform_data.fixed]

  precondition {
    condition     = var.package != null || var.has_own_image
    error_message = "Stock Debian has no Quorate. Set package, or an image_id that has it."
  }

  precondition {
    condition     = alltrue([for given in local.roles : !strcontains(given.settings, "END_OF_SETTINGS")])
    error_message = "The settings must not contain END_OF_SETTINGS, which ends them in the boot script."
  }

  precondition {
    condition = alltrue([
      for given in local.roles : given.package == null ? true :
      can(regex("^https?://[^'\\s]+$", given.package.url)) && can(regex("^[0-9a-fA-F]{64}$", given.package.sha256))
    ])
    error_message = "A package needs an HTTP or HTTPS url without quotes or spaces, and the 64 digits that sha256sum prints."
  }
}

output "datacenter" {
  description = "The datacenter's name as the agents use it."
  value       = local.datacenter
}

output "ready_port" {
  description = "The TCP port for the group's health check."
  value       = local.ready_port
}
