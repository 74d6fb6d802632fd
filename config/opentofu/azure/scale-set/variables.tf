variable "name" { type = string }
variable "is_server" { type = bool }
variable "instance_type" { type = string }
variable "disk_gib" { type = number }
variable "script" { type = string }
variable "identity_id" { type = string }
variable "security_group_id" { type = string }

variable "size" {
  description = "With null, the size is left to the operator's autoscale setting."
  type        = number
}

variable "image_id" {
  description = "With null, the machines start stock Debian."
  type        = string
}

variable "backend_pool_ids" {
  type    = list(string)
  default = null
}

variable "common" {
  type = object({
    resource_group_name           = string
    location                      = string
    subnet_id                     = string
    application_security_group_id = string
    stock_sku                     = string
    ssh_public_key                = string
    zones                         = set(string)
    ready_port                    = number
  })
}
