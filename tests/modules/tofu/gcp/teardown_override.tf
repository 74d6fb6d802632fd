# `tofu test` ends by destroying what it has created.

resource "google_storage_bucket" "backups" {
  lifecycle {
    prevent_destroy = false
  }
}

resource "google_secret_manager_secret" "cluster" {
  lifecycle {
    prevent_destroy = false
  }
}
