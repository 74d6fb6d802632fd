# `tofu test` ends by destroying what it has created.

resource "aws_s3_bucket" "backups" {
  lifecycle {
    prevent_destroy = false
  }
}

resource "aws_secretsmanager_secret" "cluster" {
  lifecycle {
    prevent_destroy = false
  }
}
