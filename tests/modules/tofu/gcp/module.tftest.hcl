# `tofu test` applies the module with the provider's schemas and checks, and calls no cloud.

mock_provider "google" {
  mock_resource "google_secret_manager_secret" { defaults = { id = "projects/shop-prod/secrets/quorate-cluster" } }
  mock_resource "google_project_iam_custom_role" { defaults = { name = "projects/shop-prod/roles/quorate_find_servers" } }

  mock_data "google_compute_subnetwork" {
    defaults = {
      network   = "https://www.googleapis.com/compute/v1/projects/shop-prod/global/networks/main"
      self_link = "https://www.googleapis.com/compute/v1/projects/shop-prod/regions/europe-west4/subnetworks/agents"
    }
  }
}

override_resource {
  target = google_service_account.server
  values = {
    unique_id = "112233445566778899001"
    email     = "quorate-server@shop-prod.iam.gserviceaccount.com"
    member    = "serviceAccount:quorate-server@shop-prod.iam.gserviceaccount.com"
  }
}

override_resource {
  target = google_service_account.client
  values = {
    email  = "quorate-client@shop-prod.iam.gserviceaccount.com"
    member = "serviceAccount:quorate-client@shop-prod.iam.gserviceaccount.com"
  }
}

variables {
  project      = "shop-prod"
  subnet_id    = "projects/shop-network/regions/europe-west4/subnetworks/agents"
  package      = { url = "https://example.com/quorate.deb", sha256 = "0000000000000000000000000000000000000000000000000000000000000000" }
  ca_digest    = "sha256:0000000000000000000000000000000000000000000000000000000000000000"
  ssh_networks = ["35.235.240.0/20"]
}

run "stock_debian_installs_the_package" {
  assert {
    condition     = endswith(google_compute_instance_template.agent["server"].disk[0].source_image, "/family/debian-13")
    error_message = "The servers do not start Debian."
  }

  assert {
    condition     = strcontains(google_compute_instance_template.agent["client"].metadata.startup-script, var.package.url)
    error_message = "The clients do not install the package."
  }

  assert {
    condition     = google_compute_firewall.health_check.project == "shop-network"
    error_message = "In a Shared VPC, the firewall's rules belong to the network's project."
  }

  assert {
    condition     = google_secret_manager_secret.cluster.deletion_protection
    error_message = "Removing the module's block would delete the secret file."
  }
}

run "arm_gets_its_image_types_and_disks" {
  variables {
    architecture = "arm64"
  }

  assert {
    condition = [
      for template in google_compute_instance_template.agent :
      "${template.machine_type} ${basename(template.disk[0].source_image)} ${template.disk[0].disk_type}"
    ] == ["c4a-standard-1 debian-13-arm64 hyperdisk-balanced", "c4a-standard-2 debian-13-arm64 hyperdisk-balanced"]
    error_message = "The machines are not for ARM."
  }
}

run "two_zones_are_refused" {
  command = plan

  variables {
    zones = ["europe-west4-a", "europe-west4-b"]
  }

  expect_failures = [var.zones]
}
