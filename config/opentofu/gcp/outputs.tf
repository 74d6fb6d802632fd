output "secret_id" {
  description = "Store the secret file here with `gcloud secrets versions add`."
  value       = google_secret_manager_secret.cluster.id
}

output "backup_url" {
  description = "For `quorate snapshot list`, `inspect`, `save` and `restore`."
  value       = local.backup_url
}

output "client_group_name" {
  description = "The name of the clients' managed instance group."
  value       = google_compute_region_instance_group_manager.agent["client"].name
}

output "client_group_id" {
  description = "The clients' managed instance group. With `client_count = null`, attach your autoscaler to it."
  value       = google_compute_region_instance_group_manager.agent["client"].id
}

output "client_instance_group" {
  description = "The clients as a backend of a load balancer."
  value       = google_compute_region_instance_group_manager.agent["client"].instance_group
}

output "client_role" {
  description = "Machines with this service account may enrol as clients. Give it your application's roles and firewall rules."
  value       = google_service_account.client.email
}

output "server_role" {
  description = "The servers' service account, for further firewall rules, such as port 8300 for another datacenter."
  value       = google_service_account.server.email
}
