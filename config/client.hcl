# A client: stores no state, and forwards requests to the servers.
# agent.hcl explains all settings.

data_dir = "/var/lib/quorate"

# The tag has the cluster's name, here "prod". Agents that share a tag join one cluster.
retry_join = ["provider=aws tag_key=role tag_value=prod-server"]

# After a restart, also try the known members, in case the cloud's API is down. An enrolled client does so anyway.
rejoin_after_leave = true

# If the servers have a secret file: the token from `quorate secure-join lasting-token`.
#secure_join { token_file = "/etc/quorate/web.token" }
