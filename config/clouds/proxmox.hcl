# One of three servers that find each other in Proxmox. The same file on each of them:
#   quorate agent -config-file config/clouds/proxmox.hcl
# Least permission: an API token with `VM.Audit` and, for virtual machines, `VM.GuestAgent.Audit` (before version 9 `VM.Monitor`).
# Credentials: `api_token`, `api_token_file`, `PROXMOX_VE_API_TOKEN`.

data_dir         = "/var/lib/quorate"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=proxmox host=pve.example.org tag_name=prod-server"]
