# What the machines may do in Google Cloud, and which ports they open to each other.

locals {
  identities = { server = google_service_account.server, client = google_service_account.client }
  accounts   = [for account in local.identities : account.email]
}

resource "google_service_account" "server" {
  project      = var.project
  account_id   = "${var.name}-server"
  display_name = "Quorate servers of ${var.name}"
}

resource "google_service_account" "client" {
  project      = var.project
  account_id   = "${var.name}-client"
  display_name = "Quorate clients of ${var.name}"
}

# The id of a deleted role stays blocked for weeks, so each creation gets a new one.
resource "google_project_iam_custom_role" "find_servers" {
  project     = var.project
  role_id     = "${replace(var.name, "-", "_")}_find_servers_${google_service_account.server.unique_id}"
  title       = "Find the Quorate servers of ${var.name}"
  permissions = ["compute.instances.get", "compute.instances.list", "compute.zones.list"]
}

resource "google_project_iam_member" "find_servers" {
  for_each = local.roles

  project = var.project
  role    = google_project_iam_custom_role.find_servers.name
  member  = local.identities[each.key].member
}

resource "google_secret_manager_secret_iam_member" "read_secret" {
  project   = var.project
  secret_id = google_secret_manager_secret.cluster.secret_id
  role      = "roles/secretmanager.secretAccessor"
  member    = google_service_account.server.member
}

resource "google_storage_bucket_iam_member" "store_backups" {
  bucket = google_storage_bucket.backups.name
  role   = "roles/storage.objectUser"
  member = google_service_account.server.member
}

# In a Shared VPC, the rules belong to the network's project, so their names include the cluster's.
resource "google_compute_firewall" "agents" {
  for_each = { server = ["8300", "8301"], client = ["8301"] }

  project                 = local.subnet.project
  name                    = "${local.global_name}-${each.key}s"
  network                 = data.google_compute_subnetwork.given.network
  source_service_accounts = local.accounts
  target_service_accounts = [local.identities[each.key].email]

  allow {
    protocol = "tcp"
    ports    = each.value
  }

  allow {
    protocol = "udp"
    ports    = ["8301"]
  }

  # That module refuses another network, at the latest during the apply.
  depends_on = [module.agent]
}

resource "google_compute_firewall" "health_check" {
  project                 = local.subnet.project
  name                    = "${local.global_name}-health-check"
  network                 = data.google_compute_subnetwork.given.network
  source_ranges           = ["35.191.0.0/16", "130.211.0.0/22"] # Google's probes
  target_service_accounts = local.accounts

  allow {
    protocol = "tcp"
    ports    = [module.agent.ready_port]
  }
}

resource "google_compute_firewall" "ssh" {
  count = length(var.ssh_networks) > 0 ? 1 : 0

  project                 = local.subnet.project
  name                    = "${local.global_name}-ssh"
  network                 = data.google_compute_subnetwork.given.network
  source_ranges           = var.ssh_networks
  target_service_accounts = local.accounts

  allow {
    protocol = "tcp"
    ports    = ["22"]
  }
}
