variable "name" {
  description = "Names the cluster's resources, and labels its servers. Unique in the project."
  type        = string
  default     = "quorate"

  validation {
    condition     = can(regex("^[a-z][a-z0-9-]{0,22}$", var.name))
    error_message = "Use up to 23 lower-case letters, digits and hyphens."
  }
}

variable "datacenter" {
  description = "The agents' datacenter, which is converted to lower case. Clusters that are linked need different ones. It cannot change while servers run."
  type        = string
  default     = "dc1"
}

variable "project" {
  description = "The id of the project."
  type        = string
}

variable "subnet_id" {
  description = "A subnet with Cloud NAT, as projects/PROJECT/regions/REGION/subnetworks/NAME. It also chooses the region."
  type        = string

  validation {
    condition     = can(regex("projects/[^/]+/regions/[^/]+/subnetworks/[^/]+$", var.subnet_id))
    error_message = "Use the form projects/PROJECT/regions/REGION/subnetworks/NAME."
  }
}

variable "zones" {
  description = "Three zones that offer the instance types. By default, Google chooses them. A later change has no effect."
  type        = set(string)
  default     = null

  validation {
    condition     = var.zones == null ? true : length(var.zones) == 3
    error_message = "Name three zones, or the loss of one zone can stop the cluster."
  }
}

variable "package" {
  description = "Quorate's Debian package, which each new machine downloads and installs. Keep it at that URL. Leave it out if the image has Quorate."
  type        = object({ url = string, sha256 = string })
  default     = null
}

variable "architecture" {
  description = "Chooses the stock image and the default instance types: amd64 or arm64. The package must be for the same."
  type        = string
  default     = "amd64"

  validation {
    condition     = contains(["amd64", "arm64"], var.architecture)
    error_message = "Use amd64 or arm64."
  }
}

variable "image_id" {
  description = "A Debian image or family with curl, Python 3 and Google's guest environment. The default is the family of Debian 13."
  type        = string
  default     = null
}

variable "ca_digest" {
  description = "What `quorate secure-join init` has printed. It is public."
  type        = string
}

variable "ssh_networks" {
  description = "The IPv4 networks that may reach port 22, such as Identity-Aware Proxy's 35.235.240.0/20. A shell on a server can read the secret file."
  type        = set(string)
  default     = []
}

variable "server_count" {
  description = "How many servers run. With 0, the data waits in the bucket for the next servers."
  type        = number
  default     = 3

  validation {
    condition     = var.server_count == 0 || (var.server_count >= 3 && var.server_count == floor(var.server_count))
    error_message = "Use 0, or a whole number from 3 on: fewer than three servers form no cluster."
  }
}

variable "server_instance_type" {
  description = "The servers' machine type. The default is e2-standard-2, or c4a-standard-2 for arm64."
  type        = string
  default     = null
}

variable "server_settings" {
  description = "Further settings of the servers in HCL, such as retry_join_wan. User data is no place for secrets."
  type        = string
  default     = ""
}

variable "disk_gib" {
  description = "The size of each machine's encrypted boot disk, at least that of the image."
  type        = number
  default     = 20
}

variable "backup_interval" {
  description = "Time between two backups. If all servers are lost without notice, so is what was written since the last one."
  type        = string
  default     = "15m"
}

variable "backup_retain" {
  description = "How many backups the cluster keeps."
  type        = number
  default     = 96
}

variable "client_package" {
  description = "The clients' package, if it is not `package`."
  type        = object({ url = string, sha256 = string })
  default     = null
}

variable "client_image_id" {
  description = "The clients' image, if it is not image_id."
  type        = string
  default     = null
}

variable "client_instance_type" {
  description = "The clients' machine type. The default is e2-small, or c4a-standard-1 for arm64."
  type        = string
  default     = null
}

variable "client_count" {
  description = "How many clients run. With null, the module leaves the number to an autoscaler of your own."
  type        = number
  default     = 1
}

variable "client_waits_for_services" {
  description = "Whether a new client counts only once its services are registered and no check is critical. Turn it off if your programs start only after the boot script."
  type        = bool
  default     = true
}

variable "client_services" {
  description = "The services that a client may register."
  type        = list(string)
  default     = []
}

variable "client_settings" {
  description = "Further settings of the clients in HCL, such as their services. User data is no place for secrets."
  type        = string
  default     = ""
}
