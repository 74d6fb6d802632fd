# The places for the secret file and the backups.

locals {
  # The name of a bucket is unique in all of Google Cloud.
  global_name = "${var.name}-${substr(sha256(var.project), 0, 12)}"
}

# The operator stores the secret file here, so that it never enters OpenTofu's state. Until then the
# servers restart and try again.
resource "google_secret_manager_secret" "cluster" {
  project   = var.project
  secret_id = "${var.name}-cluster"

  replication {
    auto {}
  }

  # Unlike prevent_destroy, this still holds after the module's block is removed.
  deletion_protection = true

  lifecycle {
    prevent_destroy = true
  }
}

resource "google_storage_bucket" "backups" {
  project                     = var.project
  name                        = "${local.global_name}-backups"
  location                    = upper(local.subnet.region)
  uniform_bucket_level_access = true
  public_access_prevention    = "enforced"

  # What the servers have deleted or replaced can be brought back for a week.
  soft_delete_policy {
    retention_duration_seconds = 7 * 24 * 3600
  }

  # A leader that dies during an upload leaves its parts behind.
  lifecycle_rule {
    action {
      type = "AbortIncompleteMultipartUpload"
    }

    condition {
      age = 1
    }
  }

  lifecycle {
    prevent_destroy = true
  }
}
