# What is special to a cloud.

variable "cloud" {
  description = "The name of the cloud's provider in Quorate: aws, azure or gce."
  type        = string
}

variable "retry_join" {
  description = "The provider string with which each role finds the servers."
  type        = object({ server = string, client = string })
}

variable "rule" {
  description = "The fields of the servers' rule that describe a client's identity and name."
  type        = map(string)
}

variable "proof" {
  description = "What a client needs in `secure_join` to prove that identity."
  type        = map(string)
  default     = {}
}

variable "backup_url" {
  description = "The servers' `backup.url`."
  type        = string
}

variable "secret_program" {
  description = "The text of a program that prints the secret file. Servers get it as `quorate-secret`."
  type        = string
}

variable "start" {
  description = "The end of each role's script, which starts the agent and tells the group that the machine counts. By default it opens ready_port."
  type        = object({ server = string, client = string })
  default     = null
}

variable "fixed" {
  description = "What cannot change while servers run, by its name in the error message."
  type        = map(string)
  default     = {}
}

variable "has_own_image" {
  description = "Whether the operator has named an image."
  type        = bool
}

# What the operator has given to the cloud's module, whose variables.tf describes it.

variable "datacenter" {
  type = string

  validation {
    condition     = can(regex("^[A-Za-z0-9_-]+$", var.datacenter))
    error_message = "Use letters, digits, hyphens and underscores."
  }
}

variable "ca_digest" {
  type = string

  validation {
    condition     = can(regex("^sha256:[0-9a-f]{64}(,sha256:[0-9a-f]{64})*$", var.ca_digest))
    error_message = "Give the output of `quorate secure-join show ca-digest FILE`, never the file itself."
  }
}

variable "package" { type = object({ url = string, sha256 = string }) }
variable "client_package" { type = object({ url = string, sha256 = string }) }
variable "server_count" { type = number }
variable "server_settings" { type = string }
variable "backup_interval" { type = string }
variable "backup_retain" { type = number }
variable "client_services" { type = list(string) }
variable "client_settings" { type = string }
variable "client_waits_for_services" { type = bool }
