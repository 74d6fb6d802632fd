variable "name" {
  description = "Names the cluster's resources, and tags its servers. Unique in the account."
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

variable "subnet_ids" {
  description = "Subnets of one VPC, in three zones. They need a route to EC2, EC2 Auto Scaling, S3, STS and Secrets Manager."
  type        = list(string)
}

variable "package" {
  description = "Quorate's Debian package, which each new machine downloads and installs. Keep it at that URL. Leave it out if the image has Quorate."
  type        = object({ url = string, sha256 = string })
  default     = null
}

variable "architecture" {
  description = "Chooses the stock image: amd64 or arm64. The package must be for the same."
  type        = string
  default     = "amd64"

  validation {
    condition     = contains(["amd64", "arm64"], var.architecture)
    error_message = "Use amd64 or arm64."
  }
}

variable "image_id" {
  description = "An AMI with cloud-init, curl and the AWS command line. The default is the newest Debian 13, so an apply replaces the machines after Debian has published another."
  type        = string
  default     = null
}

variable "ca_digest" {
  description = "What `quorate secure-join init` has printed. It is public."
  type        = string
}

variable "ssh_key_name" {
  description = "The EC2 key pair that may log in to all machines. A shell on a server can read the secret file."
  type        = string
  default     = null
}

variable "ssh_networks" {
  description = "The IPv4 networks that may reach port 22, such as that of a VPN, a bastion or an EC2 Instance Connect Endpoint."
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
  description = "The servers' instance type. The default is m7i.large, or m7g.large for an ARM image."
  type        = string
  default     = null
}

variable "server_settings" {
  description = "Further settings of the servers in HCL, such as retry_join_wan. User data is no place for secrets."
  type        = string
  default     = ""
}

variable "disk_gib" {
  description = "The size of each machine's encrypted root volume, at least that of the image."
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
  description = "The clients' AMI, if it is not image_id."
  type        = string
  default     = null
}

variable "client_instance_type" {
  description = "The clients' instance type. The default is t3.small, or t4g.small for an ARM image."
  type        = string
  default     = null
}

variable "client_count" {
  description = "How many clients run. With client_max_count, it is the minimum."
  type        = number
  default     = 1
}

variable "client_max_count" {
  description = "How far your scaling policies may grow the clients' group. An apply then keeps the group's present size."
  type        = number
  default     = null
}

variable "client_target_group_arns" {
  description = "The load balancers' target groups that the clients join. With null, the module leaves attachments alone."
  type        = list(string)
  default     = null
}

variable "client_waits_for_services" {
  description = "Whether a new client counts only once its services are registered and no check is critical. Turn it off if your programs start only after cloud-init or the launch hook."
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
