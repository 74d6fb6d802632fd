# Servers that come back with their data after all of them are lost, and a group of clients.
# docs/opentofu.md and docs/google-cloud.md have the steps.

terraform {
  required_version = ">= 1.8"

  required_providers {
    google = {
      source  = "hashicorp/google"
      version = "~> 7.33"
    }
  }
}

data "google_compute_subnetwork" "given" {
  project = local.subnet.project
  region  = local.subnet.region
  name    = local.subnet.name
}

locals {
  roles  = toset(["server", "client"])
  subnet = regex("projects/(?P<project>[^/]+)/regions/(?P<region>[^/]+)/subnetworks/(?P<name>[^/]+)$", var.subnet_id)
  is_arm = var.architecture == "arm64"
  image  = coalesce(var.image_id, "projects/debian-cloud/global/images/family/debian-13${local.is_arm ? "-arm64" : ""}")

  retry_join = "provider=gce project_name=${var.project} zone_pattern=${local.subnet.region}-.* label_key=quorate-server label_value=${var.name}"
  backup_url = "gs://${google_storage_bucket.backups.name}"

  groups = {
    server = {
      size   = var.server_count
      type   = coalesce(var.server_instance_type, local.is_arm ? "c4a-standard-2" : "e2-standard-2")
      image  = local.image
      labels = { quorate-server = var.name }
    }
    client = {
      size   = var.client_count
      type   = coalesce(var.client_instance_type, local.is_arm ? "c4a-standard-1" : "e2-small")
      image  = coalesce(var.client_image_id, local.image)
      labels = {}
    }
  }
}

module "agent" {
  source = "../aws/agent"

  cloud          = "gce"
  retry_join     = { server = local.retry_join, client = local.retry_join }
  backup_url     = local.backup_url
  secret_program = templatefile("${path.module}/secret.tftpl", { secret = google_secret_manager_secret.cluster.id })

  # The firewall's rules would leave the running servers' network.
  fixed = { network = data.google_compute_subnetwork.given.network }

  rule = {
    project         = var.project
    service_account = google_service_account.client.email
    name            = "$${instance_name}"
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

resource "google_compute_instance_template" "agent" {
  for_each = local.groups

  project      = var.project
  region       = local.subnet.region
  name_prefix  = "${var.name}-${each.key}-"
  machine_type = each.value.type
  labels       = each.value.labels

  metadata = {
    startup-script = module.agent.scripts[each.key]
    enable-oslogin = "TRUE"
  }

  # From their fourth generation on, machine types take only Hyperdisk.
  disk {
    source_image = each.value.image
    disk_size_gb = var.disk_gib
    disk_type    = can(regex("^[a-z]+[4-9]", each.value.type)) ? "hyperdisk-balanced" : "pd-balanced"
  }

  # With `depends_on` on the module, a plan may not know the data source, and would replace the template.
  network_interface {
    subnetwork = var.subnet_id
  }

  # With this scope, only the account's roles limit the machine. The default scopes cannot store a backup.
  service_account {
    email  = local.identities[each.key].email
    scopes = ["cloud-platform"]
  }

  # A template cannot be deleted while its group uses it.
  lifecycle {
    create_before_destroy = true
  }
}

# A machine is repaired after two minutes without an answer, which is longer than a restart takes.
resource "google_compute_health_check" "ready" {
  project             = var.project
  name                = "${var.name}-ready"
  check_interval_sec  = 15
  healthy_threshold   = 2
  unhealthy_threshold = 8

  tcp_health_check {
    port = module.agent.ready_port
  }
}

resource "google_compute_region_instance_group_manager" "agent" {
  for_each = local.groups

  project                   = var.project
  region                    = local.subnet.region
  name                      = "${var.name}-${each.key}"
  base_instance_name        = "${var.name}-${each.key}"
  target_size               = each.value.size
  distribution_policy_zones = var.zones

  version {
    instance_template = google_compute_instance_template.agent[each.key].self_link_unique
  }

  # An update waits for this check too. The delay covers a boot, a restore, and the minutes that a new
  # role may take to work.
  auto_healing_policies {
    health_check      = google_compute_health_check.ready.id
    initial_delay_sec = 900
  }

  # By default, an update stops one machine in each zone at once, and so all three servers. Here an old
  # machine is deleted only once a new one is healthy. The surge cannot be less than the number of zones.
  update_policy {
    type                  = "PROACTIVE"
    minimal_action        = "REPLACE"
    replacement_method    = "SUBSTITUTE"
    max_surge_fixed       = each.key == "server" ? 3 : max(3, ceil(coalesce(var.client_count, 0) / 10))
    max_unavailable_fixed = 0

    # To even out the zones, the group would delete a server without waiting for its replacement.
    instance_redistribution_type = each.key == "server" ? "NONE" : "PROACTIVE"
  }

  lifecycle {
    # A change of the zones would replace the group, and end all its machines at once.
    ignore_changes = [distribution_policy_zones]
  }

  # Without the rule for the health check, the group would recreate all machines. And `tofu destroy`
  # must keep these until the agents have left and the last backup is stored.
  depends_on = [
    google_compute_firewall.agents,
    google_compute_firewall.health_check,
    google_project_iam_member.find_servers,
    google_secret_manager_secret_iam_member.read_secret,
    google_storage_bucket_iam_member.store_backups,
  ]
}
