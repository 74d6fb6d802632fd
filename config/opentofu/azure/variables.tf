variable "name" {
  description = "Names the resource group that the module creates, and what is in it. Unique in the subscription."
  type        = string
  default     = "quorate"

  validation {
    condition     = can(regex("^[a-z][a-z0-9-]{0,23}$", var.name))
    error_message = "Use up to 24 lower-case letters, digits and hyphens."
  }
}

variable "datacenter" {
  description = "The agents' datacenter, which is converted to lower case. Clusters that are linked need different ones. It cannot change while servers run."
  type        = string
  default     = "dc1"
}

variable "location" {
  description = "The region of the subnet. It must have availability zones."
  type        = string
}

variable "zones" {
  description = "The zones that offer the VM sizes to your subscription. A later change has no effect."
  type        = set(string)
  default     = ["1", "2", "3"]
  nullable    = false

  validation {
    condition     = length(var.zones) >= 2
    error_message = "Name three zones, or two if no third offers the VM sizes."
  }
}

# An object, so that a plan can tell it from null before it knows the id.
variable "application" {
  description = "An application in Entra ID that only this cluster uses, with the identifier URI api://CLIENT_ID and a service principal. By default, the module registers one."
  type        = object({ client_id = string })
  default     = null

  validation {
    condition     = var.application == null ? true : can(regex("^[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}$", var.application.client_id))
    error_message = "Give the application's client id, which `az ad app show` calls appId, without api://."
  }
}

variable "subnet_id" {
  description = "A subnet with outbound access, such as a NAT gateway. Without that, the agents cannot reach Resource Manager."
  type        = string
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
  description = "The id of an image with cloud-init, curl, Python 3 and Azure's Linux agent. The default is the newest Debian 13 when a machine is created. Setting or removing it needs server_count = 0."
  type        = string
  default     = null
}

variable "ca_digest" {
  description = "What `quorate secure-join init` has printed. It is public."
  type        = string
}

variable "ssh_public_key" {
  description = "The key with which `azureuser` may log in to all machines. A shell on a server can read the secret file."
  type        = string
}

variable "ssh_networks" {
  description = "The IPv4 networks that may reach port 22, such as that of a VPN or of Azure Bastion."
  type        = set(string)
  default     = []
}

variable "secret_officer_id" {
  description = "The object id of the user or group that may read and store the secret file. The default is whoever first applies the module."
  type        = string
  default     = null
}

variable "server_count" {
  description = "How many servers run. With 0, the data waits in the storage account for the next servers."
  type        = number
  default     = 3

  validation {
    condition     = var.server_count == 0 || (var.server_count >= 3 && var.server_count == floor(var.server_count))
    error_message = "Use 0, or a whole number from 3 on: fewer than three servers form no cluster."
  }
}

variable "server_instance_type" {
  description = "The servers' VM size. The default is Standard_D2s_v5, or Standard_D2ps_v5 for arm64."
  type        = string
  default     = null
}

variable "server_settings" {
  description = "Further settings of the servers in HCL, such as retry_join_wan. User data is no place for secrets."
  type        = string
  default     = ""
}

variable "server_disk_gib" {
  description = "The size of a server's system disk, which also sets its speed: 120 IOPS at 32 GiB, 500 at 128, and 2,300 at 512. The default is 128, or disk_gib if that is more."
  type        = number
  default     = null
}

variable "disk_gib" {
  description = "The size of a client's encrypted system disk, at least that of the image."
  type        = number
  default     = 32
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
  description = "The clients' VM size. The default is Standard_B2ls_v2, or Standard_B2pls_v2 for arm64."
  type        = string
  default     = null
}

variable "client_count" {
  description = "How many clients run, at most 1,000. With null, the module leaves the number to an autoscaler of your own."
  type        = number
  default     = 1
}

variable "client_backend_pool_ids" {
  description = "The load balancers' backend address pools that the clients join."
  type        = list(string)
  default     = null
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
