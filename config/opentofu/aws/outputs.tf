output "secret_id" {
  description = "Store the secret file here with `aws secretsmanager put-secret-value`."
  value       = aws_secretsmanager_secret.cluster.arn
}

output "backup_url" {
  description = "For `quorate snapshot list`, `inspect`, `save` and `restore`."
  value       = local.backup_url
}

output "client_group_name" {
  description = "The clients' scaling group. Attach your scaling policies to it."
  value       = aws_autoscaling_group.agent["client"].name
}

output "client_role" {
  description = "Machines with this role may enrol as clients. Attach your application's policies to it."
  value       = aws_iam_role.agent["client"].name
}

output "client_security_group_id" {
  description = "Open your application's ports in this group."
  value       = aws_security_group.agent["client"].id
}

output "server_role" {
  description = "Attach further policies to it, such as that of Session Manager."
  value       = aws_iam_role.agent["server"].name
}

output "server_security_group_id" {
  description = "Open further ports in this group, such as 8300 for another datacenter."
  value       = aws_security_group.agent["server"].id
}
