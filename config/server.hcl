# One of three servers. Adapt retry_join, and use the same file on each of them.
# agent.hcl explains all settings.

data_dir = "/var/lib/quorate"

server           = true
bootstrap_expect = 3

# Addresses, names, or a query to a cloud. A server that finds itself in its own list ignores it.
# The tag has the cluster's name, here "prod". Agents that share a tag join one cluster.
retry_join = ["provider=aws tag_key=role tag_value=prod-server"]

# Needed only if the agent cannot tell which of the machine's addresses the others reach.
#advertise_addr = "10.0.0.5"

# Turns on mutual TLS, gossip encryption and ACLs. `quorate secure-join init FILE` creates the file;
# copy it to every server, readable only by the agent's user. Without it the cluster is open to all.
#secure_join { secret_file = "/etc/quorate/cluster.secret" }
