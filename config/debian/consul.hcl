# The agent reads all .hcl, .json and .toml files in this directory.
# /usr/share/doc/quorate/examples/agent.hcl lists every setting.

data_dir = "/opt/consul"

# Where to find the other agents: addresses, names, or provider=... strings.
#retry_join = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]

# On the servers only.
#server           = true
#bootstrap_expect = 3

# Needed if the machine does not have exactly one private IPv4 address.
#bind_addr = "{{ GetInterfaceIP \"eth0\" }}"

# On the servers: the file from `quorate secure-join init`, which turns on TLS, gossip encryption and ACLs.
#secure_join { secret_file = "/etc/consul.d/cluster.secret" }

# On their clients: a join token from `quorate secure-join token create`.
#secure_join { token_file = "/etc/consul.d/join.token" }
