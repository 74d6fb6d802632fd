# Every setting of the agent with its default; a setting that has none is commented out and
# shows an example. Made from the table of settings, so change it there. Files are HCL, JSON or
# TOML; settings of several files are merged, the last one wins, lists append.


### Identity and data

# Name of this node, unique in its cluster. Without it, the host name. Flag: -node.
#node_name = "server-1"

# UUID of this node. Without it, the first start creates one and stores it in data_dir. Flag:
# -node-id.
#node_id = "8a0c4f7e-1111-2222-3333-444455556666"

# Datacenter of this node: letters, digits, - and _. It is converted to lower case. Flag:
# -datacenter.
datacenter = "dc1"

# Metadata of this node in the catalogue: at most 64 pairs. Names have up to 128 letters,
# digits, - and _, and don't begin with consul-. Values have up to 512 characters. The flag
# takes name:value and may be repeated. A reload takes it. Flag: -node-meta.
#node_meta = { rack = "r1" }

# Directory for all data that must survive a restart. Required, except with -dev. Flag:
# -data-dir.
#data_dir = "/var/lib/quorate"

# File that the process id is written to. Flag: -pid-file.
#pid_file = "/run/quorate.pid"

# Create a random node id. If false, it is derived from the machine's id, which cloned machines
# and containers may share. Flag: -disable-host-node-id.
disable_host_node_id = true

# Reload within seconds after a configuration file or a certificate has changed. Flag:
# -auto-reload-config.
auto_reload_config = false


### Creating a cluster

# Run as a server, which stores the state and takes part in consensus. Without it, the agent is
# a client. Flag: -server.
server = false

# Number of servers that create the cluster together, the same on each of them. 0: this server
# creates no cluster and waits to be added to one. 1: this server creates a cluster alone, after
# every address in retry_join has answered; -bootstrap does not wait for silent addresses. Flag:
# -bootstrap-expect.
bootstrap_expect = 0

# Create a cluster alone. Set it on one server of a cluster only. Flag: -bootstrap.
bootstrap = false

# What is needed to create a cluster: majority (more than half of all possible servers agree),
# strict (in addition every listed address answers and no member is down), or open (as in
# Consul: servers that don't answer are ignored). Flag: -bootstrap-safety.
bootstrap_safety = "majority"


### Joining a cluster

# Where to look for others until they are found: addresses, DNS names, or `provider=...
# key=value` strings. May be repeated. Flag: -retry-join.
#retry_join = ["10.0.0.5"]

# Longest wait between two attempts of one entry of retry_join; the first waits are shorter.
# Flag: -retry-interval.
retry_interval = "30s"

# Attempts before the agent ends with an error, if it never joined anyone. 0: no end. Flag:
# -retry-max.
retry_max = 0

# Another name for retry_join. May be repeated. Flag: -join.
#start_join = ["10.0.0.6"]

# Join the previous members again, even after this agent has left the cluster. Flag: -rejoin.
rejoin_after_leave = false

# How long a failed member stays in the list and is contacted again before it is removed: 8h or
# more; 0s means 72h. Use the same value on all members.
reconnect_timeout = "72h"

# Key that encrypts gossip and joins: 16, 24 or 32 bytes in base64, the same on all members.
# `quorate keygen` creates one. Write it to a file, since `ps` shows flags. It can be changed
# while the cluster runs, with `quorate keyring` or with encrypt_accept. Turning encryption on
# or off needs a restart. A reload takes it. Flag: -encrypt.
#encrypt = "..."

# At most 8 more keys for decryption only: first the new key, then the old one, while encrypt is
# changed on all members. A reload takes it.
#encrypt_accept = ["..."]

# With a key, refuse unencrypted gossip. Set to false while encryption is turned on or off in a
# running cluster.
encrypt_verify_incoming = true

# With a key, encrypt outgoing gossip. Set to false while some members have no key.
encrypt_verify_outgoing = true

# Neither read nor write the keyring in the data directory. A restart then undoes the changes of
# `quorate keyring`. Flag: -disable-keyring-file.
disable_keyring_file = false

# Do not compute network coordinates. This agent then ignores `?near` and refuses
# `/v1/coordinate`.
disable_coordinates = false


### TLS between agents

tls {
  defaults {
    # PEM file with the CA certificates that other agents' certificates must be signed by. A
    # reload takes it.
    #ca_file = "/etc/quorate/ca.pem"

    # Folder with such files, used if there is no ca_file. A reload takes it.
    #ca_path = "/etc/quorate/ca"

    # PEM file with this agent's certificate, followed by intermediate certificates if there are
    # any. `quorate tls` creates one. A reload takes it.
    #cert_file = "/etc/quorate/own.pem"

    # PEM file with the unencrypted key of cert_file. A reload takes it.
    #key_file = "/etc/quorate/own-key.pem"

    # Oldest accepted version of TLS: TLSv1_2 or TLSv1_3. A reload takes it.
    tls_min_version = "TLSv1_2"

    # On the server port, accept only TLS connections with a certificate signed by the CA. Needs
    # ca_file, cert_file and key_file. Without it, a server with a certificate accepts
    # connections with and without TLS. A reload takes it.
    verify_incoming = false

    # Use TLS for connections to servers, and require a certificate signed by the CA. Needs
    # ca_file. A reload takes it.
    verify_outgoing = false

    # Accept an agent as a server only if its certificate is for server.<datacenter>.<domain>,
    # whatever its address is; with verify_incoming also for incoming connections of servers.
    # Includes verify_outgoing. A reload takes it.
    verify_server_hostname = false
  }

  internal_rpc {
    # As tls.defaults.ca_file, which it overrides for the server port. A reload takes it.
    #ca_file = "/etc/quorate/ca.pem"

    # As tls.defaults.ca_path, which it overrides for the server port. A reload takes it.
    #ca_path = "/etc/quorate/ca"

    # As tls.defaults.cert_file, which it overrides for the server port. A reload takes it.
    #cert_file = "/etc/quorate/own.pem"

    # As tls.defaults.key_file, which it overrides for the server port. A reload takes it.
    #key_file = "/etc/quorate/own-key.pem"

    # As tls.defaults.tls_min_version, which it overrides for the server port. A reload takes
    # it.
    #tls_min_version = "TLSv1_3"

    # As tls.defaults.verify_incoming, which it overrides for the server port. A reload takes
    # it.
    #verify_incoming = true

    # As tls.defaults.verify_outgoing, which it overrides for the server port. A reload takes
    # it.
    #verify_outgoing = true

    # As tls.defaults.verify_server_hostname, which it overrides for the server port. A reload
    # takes it.
    #verify_server_hostname = true
  }

  https {
    # As tls.defaults.ca_file, which it overrides for the API over HTTPS: the CA certificates
    # that clients' certificates must be signed by. A reload takes it.
    #ca_file = "/etc/quorate/ca.pem"

    # As tls.defaults.ca_path, which it overrides for the API over HTTPS. A reload takes it.
    #ca_path = "/etc/quorate/ca"

    # As tls.defaults.cert_file, which it overrides for the API over HTTPS. Without either,
    # ports.https stays closed. A reload takes it.
    #cert_file = "/etc/quorate/own.pem"

    # As tls.defaults.key_file, which it overrides for the API over HTTPS. A reload takes it.
    #key_file = "/etc/quorate/own-key.pem"

    # As tls.defaults.tls_min_version, which it overrides for the API over HTTPS. A reload takes
    # it.
    #tls_min_version = "TLSv1_3"

    # Accept only API clients with a certificate signed by the CA. Without it,
    # tls.defaults.verify_incoming. A reload takes it.
    #verify_incoming = true
  }
}


### Addresses and ports

# IP address that gossip and the server port listen on. With -dev, 127.0.0.1. All addresses may
# be templates such as {{ GetPrivateIP }} or {{ GetInterfaceIP "eth0" }}. Flag: -bind.
bind_addr = "0.0.0.0"

# IP address at which other agents reach this one. Without it, bind_addr; if that is 0.0.0.0,
# the machine's only private IPv4 address; if ::, its only public IPv6 address. Flag:
# -advertise.
#advertise_addr = "10.0.0.5"

# IPv4 address that the catalogue shows as lan_ipv4, if it differs from advertise_addr.
#advertise_addr_ipv4 = "10.0.0.9"

# IPv6 address that the catalogue shows as lan_ipv6, if it differs from advertise_addr.
#advertise_addr_ipv6 = "2a01::9"

# Address of this node for other networks, which the catalogue shows as wan. Without it,
# advertise_addr. Flag: -advertise-wan.
#advertise_addr_wan = "192.0.2.5"

# The same, shown as wan_ipv4.
#advertise_addr_wan_ipv4 = "192.0.2.5"

# The same, shown as wan_ipv6.
#advertise_addr_wan_ipv6 = "2a01::5"

# More addresses of this node for the catalogue, with names of your choice.
#tagged_addresses = { home = "192.0.2.9" }

# IP addresses that the HTTP API and DNS listen on, separated by spaces. Flag: -client.
client_addr = "127.0.0.1"

# IP address that gossip listens on. Without it, bind_addr. Flag: -serf-lan-bind.
#serf_lan = "10.0.0.8"

ports {
  # Port for requests and raft between agents. 0: any free port. Flag: -server-port.
  server = 8300

  # Port for gossip, over TCP and UDP. 0: any free port. Flag: -serf-lan-port.
  serf_lan = 8301

  # Port for the HTTP API. -1: none. 0: any free port. Flag: -http-port.
  http = 8500

  # Port for the HTTP API over TLS. -1: none. Needs cert_file and key_file in tls.https or
  # tls.defaults. Flag: -https-port.
  https = -1

  # Port for DNS, over UDP and TCP. -1: none. 0: any free port. Flag: -dns-port.
  dns = 8600
}

addresses {
  # IP addresses that the HTTP API listens on, and unix sockets such as unix:///run/consul.sock,
  # separated by spaces. Without it, client_addr.
  #http = "10.0.0.8"

  # The same for the API over TLS.
  #https = "10.0.0.8"

  # IP addresses that DNS listens on, separated by spaces. Without it, client_addr.
  #dns = "10.0.0.8 ::1"
}


### HTTP API and web page

ui_config {
  # Show the web page. With -dev, true. Flag: -ui.
  enabled = false

  # Path of the web page: letters, digits, -, _ and /. Flag: -ui-content-path.
  content_path = "/ui/"

  # Name of this cluster on the web page.
  #label = "production"
}

http_config {
  # Headers for every answer of the API and the web page, such as Access-Control-Allow-Origin.
  # They don't replace the agent's own headers.
  #response_headers = { Access-Control-Allow-Origin = "*" }

  # Paths of the API that are refused, including everything below them, such as /v1/agent/self.
  #block_endpoints = ["/v1/agent/self"]

  # Networks whose clients may write through the API, such as 127.0.0.0/8. Other clients, and
  # those of unix sockets, may only read. Without it, all clients may write. Flag:
  # -allow-write-http-from.
  #allow_write_http_from = ["127.0.0.0/8"]

  # Answer requests with ?cached from the agent's cache.
  use_cache = true
}

limits {
  # The most connections to the API from one address. 0: no limit. A reload takes it.
  http_max_conns_per_client = 200

  # Time limit for the TLS handshake of an API client.
  https_handshake_timeout = "5s"

  # The largest value in the key-value store, in bytes; at most 4 MiB less 64 KiB.
  kv_max_value_size = 524288

  # The largest transaction, in bytes; limits.kv_max_value_size if that is larger.
  txn_max_req_len = 524288
}

# How long a blocking query waits if it does not say. Flag: -default-query-time.
default_query_time = "300s"

# The longest time that a blocking query waits. Flag: -max-query-time.
max_query_time = "600s"

# Serve profiles of processor time and memory at /debug/pprof/.
enable_debug = false

# How old an answer about nodes and services may be if the query does not say; then any server
# may answer. 0s: only the leader answers.
discovery_max_stale = "0s"

unix_sockets {
  # Owner of the API's unix sockets: a name or an id.
  #user = "1000"

  # Group of the API's unix sockets: a name or an id.
  #group = "1000"

  # Permissions of the API's unix sockets, as octal digits such as 0660.
  #mode = "0660"
}


### DNS

# Domain that DNS answers for. Flag: -domain.
domain = "consul."

# One more domain that DNS answers for. Flag: -alt-domain.
#alt_domain = "corp"

# Name servers for all other names: IP addresses, templates or host names, with a port if it
# isn't 53. Host names are resolved at start and reload. Without recursors, other names are
# refused. A reload takes it. Flag: -recursor.
#recursors = ["10.0.0.2"]

dns_config {
  # Any server may answer, not only the leader. A reload takes it.
  allow_stale = true

  # How old the data of the answering server may be; if it is older, the leader is asked. A
  # reload takes it.
  max_stale = "87600h"

  # TTL of a node's records: how long clients may cache them. A reload takes it.
  node_ttl = "0s"

  # TTL of a service's records, by the name of the service. "web*" means all services whose
  # names begin with web, and "*" all others. A reload takes it.
  #service_ttl = { "*" = "1s" }

  # Leave out instances with a warning too, not only critical ones. A reload takes it.
  only_passing = false

  # The most answers over UDP to a client that does not state a size (EDNS). A reload takes it.
  udp_answer_limit = 3

  # The most addresses in any answer. 0: no limit. A reload takes it.
  a_record_limit = 0

  # Mark incomplete answers over UDP as truncated, so that clients repeat the query over TCP. A
  # reload takes it.
  enable_truncate = false

  # Write every name in an answer in full, without compression. A reload takes it.
  disable_compression = false

  # How long to wait for a recursor before the next one is asked. A reload takes it.
  recursor_timeout = "2s"

  # Which recursor is asked first: sequential (the first of the list) or random. A reload takes
  # it.
  recursor_strategy = "sequential"

  # Add node_meta as additional TXT records to answers about nodes and to SRV answers. A reload
  # takes it.
  enable_additional_node_meta_txt = true

  soa {
    # Refresh time in the SOA record, in seconds. A reload takes it.
    refresh = 3600

    # Retry time in the SOA record, in seconds. A reload takes it.
    retry = 600

    # Expiry time in the SOA record, in seconds. A reload takes it.
    expire = 86400

    # How long clients may cache that a name does not exist, in seconds. A reload takes it.
    min_ttl = 0
  }
}


### Services, checks and sessions

# Services on this node, each a block such as { name = "web" port = 80 }. `service` is another
# name for it. A reload takes it.
#services = [{ name = "web" port = 80 }]

# Checks of this node, or of the service in service_id, each a block. `check` is another name
# for it. A reload takes it.
#checks = [{ name = "ssh" tcp = "127.0.0.1:22" interval = "10s" }]

# Programs to run or URLs to call when data in the cluster changes, each a block such as { type
# = "key" key = "app/mode" args = ["/bin/reload"] }. A reload takes it.
#watches = [{ type = "nodes" args = ["/usr/local/bin/nodes"] }]

# Allow checks that run programs, including those registered through the API: every client of
# the API can then run any program. enable_local_script_checks is safer. Flag:
# -enable-script-checks.
enable_script_checks = false

# Allow checks that run programs if they are defined in configuration files. Flag:
# -enable-local-script-checks.
enable_local_script_checks = false

# How long a new output of a check may wait before it is written to the catalogue, if the
# check's state is unchanged.
check_update_interval = "5m"

# The most bytes that are kept of a check's output. Flag: -check_output_max_size.
check_output_max_size = 4096

# Keep no output of checks. A reload takes it.
discard_check_output = false

# The shortest TTL that a session may have.
session_ttl_min = "10s"

# Checks trust the CA of tls.internal_rpc instead of the operating system's CAs, and send the
# agent's certificate. A reload takes it.
enable_agent_tls_for_checks = false


### Consensus

# Number of log entries between two snapshots; up to 8 times as many with a large state.
raft_snapshot_threshold = 16384

# Log entries that are kept after a snapshot, so that a server that is slightly behind doesn't
# need the whole snapshot.
raft_trailing_logs = 10240

performance {
  # Scales raft's timeouts, 1 to 10: a smaller value replaces a dead leader sooner, a larger one
  # tolerates slower machines and networks. With -dev, 1.
  raft_multiplier = 5

  # How long a request waits for a leader.
  rpc_hold_timeout = "7s"
}

autopilot {
  # Remove dead servers from the raft configuration when they are replaced or no longer needed.
  # The first leader of a cluster stores this and the other autopilot settings; after that,
  # change them with `quorate operator autopilot set-config`.
  cleanup_dead_servers = true

  # A server is unhealthy if it has not answered the leader for longer than this.
  last_contact_threshold = "200ms"

  # A server is unhealthy if it lacks more log entries than this.
  max_trailing_logs = 250

  # Dead servers are not removed if fewer voters than this would remain.
  min_quorum = 0

  # How long a new server must be healthy before it becomes a voter.
  server_stabilization_time = "10s"
}


### Leaving

performance {
  # How long a leaving or stopping server continues to answer open requests.
  leave_drain_time = "5s"
}

# Leave the cluster on SIGTERM. When not set, true on a client and false on a server.
#leave_on_terminate = false

# Stay in the cluster on SIGINT. When not set, false on a client and true on a server.
#skip_leave_on_interrupt = true

# A server that was stopped for longer does not start with its old data. At least 6h.
server_rejoin_age_max = "168h"


### Logging and metrics

# Lowest level that is logged: TRACE, DEBUG, INFO, WARN or ERROR. With -dev, DEBUG. A reload
# takes it. Flag: -log-level.
log_level = "INFO"

# Log one JSON object per line. Flag: -log-json.
log_json = false

# Log to this file in addition to standard output. For a folder, with a slash at its end, the
# file is consul.log. Flag: -log-file.
#log_file = "/var/log/quorate.log"

# Size in bytes at which a new log_file is started. 0: no limit. Flag: -log-rotate-bytes.
log_rotate_bytes = 0

# Time after which a new log_file is started. Flag: -log-rotate-duration.
log_rotate_duration = "24h"

# How many old log files are kept. 0: all. -1: none. Flag: -log-rotate-max-files.
log_rotate_max_files = 0

# Log to syslog too. Flag: -syslog.
enable_syslog = false

# Syslog facility: LOCAL0 to LOCAL7, DAEMON, USER and so on.
syslog_facility = "LOCAL0"

telemetry {
  # Host and port of a statsd server, which gets the metrics every 10 s. They are also at
  # /v1/agent/metrics.
  #statsd_address = "127.0.0.1:8125"

  # The same for a server that supports tags, such as Datadog's agent; also unix:///path.
  #dogstatsd_addr = "127.0.0.1:8125"

  # Tags for every value that is sent there, each name:value.
  #dogstatsd_tags = ["env:prod"]

  # The prefix of the Consul-compatible metric names.
  metrics_prefix = "consul"

  # Leave the host name out of the names of gauges in JSON and for statsd.
  disable_hostname = false

  # Beginnings of names of metrics, after + to allow or - to block. The longest match wins.
  #prefix_filter = ["-consul.raft"]

  # Allow metrics that match no prefix_filter.
  filter_default = true
}
