# One of three servers that find each other in Oracle Cloud. The same file on each of them:
#   quorate agent -config-file config/clouds/oci.hcl
# Least permission: `read instances`, `inspect vnic-attachments` and `inspect vnics` in the compartment.
# Credentials: the profile of `config_file`, `OCI_CLI_CONFIG_FILE` or `~/.oci/config`; the instance's own, if it is in a dynamic group.

data_dir         = "/var/lib/quorate"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=oci tag_key=role tag_value=prod-server"]
