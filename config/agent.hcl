# Every setting of the agent with its default; a setting that has none is commented out and
# shows an example. Made from the table of settings, so change it there. Files are HCL, JSON or
# TOML; settings of several files are merged, the last one wins, lists append.


### Identity and data

# Name of this node, unique in its cluster. Defaults to the host name. Flag: -node.
#node_name = "server-1"

# UUID of this node. By default, one is generated at the first start and stored in data_dir.
# Flag: -node-id.
#node_id = "8a0c4f7e-1111-2222-3333-444455556666"

# Datacenter of this node: letters, digits, - and _. It is converted to lower case. Flag:
# -datacenter.
datacenter = "dc1"

# Metadata of this node in the catalog: at most 64 pairs. The flag takes name:value and may be
# repeated. Reloadable. Flag: -node-meta.
#node_meta = { rack = "r1" }

# Directory for all data that must survive a restart. Required, except with -dev. Flag:
# -data-dir.
#data_dir = "/var/lib/quorate"

# File that the process id is written to. Flag: -pid-file.
#pid_file = "/run/quorate.pid"

# If true, a new node gets a random id. If false, the node id is derived from the machine's id,
# which cloned machines and containers may share. Flag: -disable-host-node-id.
disable_host_node_id = true

# Reload within seconds after a configuration file or a certificate has changed. Flag:
# -auto-reload-config.
auto_reload_config = false


### Creating a cluster

# Run as a server, which stores the state and takes part in consensus. Otherwise the agent is a
# client. Flag: -server.
server = false

# Number of servers that bootstrap the cluster together. Use the same value on all of them. With
# 0, this server waits to be added to an existing cluster. With 1, it bootstraps alone once
# every address in retry_join has responded. Flag: -bootstrap-expect.
bootstrap_expect = 0

# Bootstrap a single-server cluster. Set this on at most one server per cluster. Flag:
# -bootstrap.
bootstrap = false

# Guards against creating a second cluster while some servers cannot be reached. With majority,
# new servers bootstrap only if they are more than half of all known or listed servers. With
# strict, every listed address must also answer, and no member may be down. With open, servers
# that don't answer are ignored, as in Consul. Flag: -bootstrap-safety.
bootstrap_safety = "majority"


### The cloud and its providers

# Folder with provider plug-ins. A program quorate-provider-NAME in it makes provider=NAME work.
#provider_dir = "/usr/local/lib/quorate/providers"

cloud {
  # Read this machine's zone and instance id from the cloud or the provider's list, and act on
  # termination notices. Servers also remove the members whose machines are terminated. Set it
  # on all agents.
  enabled = false

  # The cloud of this machine: aws, azure, gce, k8s or the name of a plug-in. By default it is
  # detected.
  #provider = "aws"

  # In Azure, read termination notices from the Scheduled Events service. Reading them turns
  # that service on for the whole scale set, and Azure then delays the VM restarts that you
  # request by up to 15 minutes.
  azure_scheduled_events = false
}

locality {
  # Region of this node. It overrides what the cloud says.
  #region = "eu-west-1"

  # Zone of this node. It overrides what the cloud says.
  #zone = "eu-west-1a"
}

# On a client: remove this node from the member list and the catalog once it has been failed for
# this long, instead of after reconnect_timeout.
#advertise_reconnect_timeout = "5m"


### Joining a cluster

# Agents to join, retrying until successful: addresses, DNS names, or cloud auto-join strings
# such as `provider=aws tag_key=role tag_value=prod-server`. Give each cluster its own tag. May
# be repeated. Reloadable. Flag: -retry-join.
#retry_join = ["10.0.0.5"]

# Maximum delay between join attempts for each retry_join entry. Early retries come sooner.
# Flag: -retry-interval.
#retry_interval = "30s"

# Number of join attempts after which an agent that has never joined exits with an error. 0
# retries forever. Flag: -retry-max.
retry_max = 0

# Alias for retry_join. May be repeated. Reloadable. Flag: -join.
#start_join = ["10.0.0.6"]

# Rejoin the previously known members at startup, even after this agent has left the cluster.
# Flag: -rejoin.
rejoin_after_leave = false

# How long to keep reconnecting to a failed member before removing it. At least 8h; 0s means
# 72h. Use the same value on all members.
reconnect_timeout = "72h"

# Key that encrypts gossip, from `quorate keygen`. Use the same key on all members. Set it in a
# file, because flags are visible in `ps`. Turning encryption on or off needs a restart.
# Reloadable. Flag: -encrypt.
#encrypt = "..."

# Up to 8 additional gossip keys, used only to decrypt. To rotate keys, first add the new key
# here on all members. Then, on each member, put the new key in encrypt and the old key here.
# Reloadable.
#encrypt_accept = ["..."]

# If a gossip key is set, refuse unencrypted gossip. Set to false while encryption is turned on
# or off in a running cluster.
encrypt_verify_incoming = true

# If a gossip key is set, encrypt outgoing gossip. Set to false while some members have no key.
encrypt_verify_outgoing = true

# The only networks whose agents may join, such as 10.0.0.0/8. By default, an agent without
# credentials admits private networks, the members, and the machines that it is told to join.
# Reloadable. Flag: -serf-lan-allowed-cidrs.
#serf_lan_allowed_cidrs = ["10.0.0.0/8"]

# Neither read nor write the keyring in the data directory. A restart then undoes the changes
# made with `quorate keyring`. Flag: -disable-keyring-file.
disable_keyring_file = false

# Do not compute network coordinates. This agent then ignores `?near` and refuses
# `/v1/coordinate`.
disable_coordinates = false


### Timing of gossip

gossip_lan {
  # How often this agent probes a member. Longer intervals detect failures later. Use the same
  # gossip_lan settings on all members.
  probe_interval = "1s"

  # How long to wait for the answer to a probe before asking other members to try.
  probe_timeout = "500ms"

  # Scales the time in which a suspected member can show that it is alive.
  suspicion_mult = 4

  # How often pending updates are gossiped.
  gossip_interval = "200ms"

  # How many members get each round of gossip, and are asked to probe a silent member.
  gossip_nodes = 3

  # Scales how often each update is sent.
  retransmit_mult = 4
}


### Other datacenters

ports {
  # Quorate does not listen on this port, which Consul uses for WAN gossip. If a WAN join
  # address has this port or no port, Quorate connects to ports.server instead. Set -1 or 0 to
  # close this server to other datacenters. Flag: -serf-wan-port.
  serf_wan = 8302
}

# Servers of other datacenters to link with: addresses, DNS names, or `provider=... key=value`
# strings. Only for servers. May be repeated. Flag: -retry-join-wan.
#retry_join_wan = ["192.0.2.1"]

# Alias for retry_join_wan. May be repeated. Flag: -join-wan.
#start_join_wan = ["192.0.2.1"]

# Maximum delay between attempts for each retry_join_wan entry. Early retries come sooner. Flag:
# -retry-interval-wan.
retry_interval_wan = "30s"

# How long a datacenter stays listed while none of its servers answers. At least 8h.
reconnect_timeout_wan = "72h"

# Like serf_lan_allowed_cidrs, for the servers of other datacenters. Flag:
# -serf-wan-allowed-cidrs.
#serf_wan_allowed_cidrs = ["10.0.0.0/8"]

# In HTTP and DNS, show the wan addresses of nodes and services in other datacenters.
translate_wan_addrs = false


### TLS between agents

tls {
  defaults {
    # PEM file with the CA certificates that other agents' certificates must be signed by.
    # Reloadable.
    #ca_file = "/etc/quorate/ca.pem"

    # Directory of CA certificate files, used if ca_file is not set. Reloadable.
    #ca_path = "/etc/quorate/ca"

    # PEM file with this agent's certificate, followed by intermediate certificates if there are
    # any. `quorate tls` creates one. Reloadable.
    #cert_file = "/etc/quorate/own.pem"

    # PEM file with the unencrypted key of cert_file. Reloadable.
    #key_file = "/etc/quorate/own-key.pem"

    # Minimum TLS version: TLSv1_2 or TLSv1_3. Reloadable.
    tls_min_version = "TLSv1_2"

    # On the server port, accept only TLS connections with a certificate signed by the CA. Needs
    # ca_file, cert_file and key_file. If false, a server with a certificate accepts connections
    # with and without TLS. Reloadable.
    verify_incoming = false

    # Use TLS for connections to servers, and require a certificate signed by the CA. Needs
    # ca_file. Reloadable.
    verify_outgoing = false

    # Accept an agent as a server only if its certificate is for server.<datacenter>.<domain>,
    # regardless of its address. With verify_incoming, this also applies to incoming connections
    # from servers. Implies verify_outgoing. Reloadable.
    verify_server_hostname = false
  }

  internal_rpc {
    # Overrides tls.defaults.ca_file for the server port. Reloadable.
    #ca_file = "/etc/quorate/ca.pem"

    # Overrides tls.defaults.ca_path for the server port. Reloadable.
    #ca_path = "/etc/quorate/ca"

    # Overrides tls.defaults.cert_file for the server port. Reloadable.
    #cert_file = "/etc/quorate/own.pem"

    # Overrides tls.defaults.key_file for the server port. Reloadable.
    #key_file = "/etc/quorate/own-key.pem"

    # Overrides tls.defaults.tls_min_version for the server port. Reloadable.
    #tls_min_version = "TLSv1_3"

    # Overrides tls.defaults.verify_incoming for the server port. Reloadable.
    #verify_incoming = true

    # Overrides tls.defaults.verify_outgoing for the server port. Reloadable.
    #verify_outgoing = true

    # Overrides tls.defaults.verify_server_hostname for the server port. Reloadable.
    #verify_server_hostname = true
  }

  https {
    # Overrides tls.defaults.ca_file for the HTTPS API: the CA certificates that clients'
    # certificates must be signed by. Reloadable.
    #ca_file = "/etc/quorate/ca.pem"

    # Overrides tls.defaults.ca_path for the HTTPS API. Reloadable.
    #ca_path = "/etc/quorate/ca"

    # Overrides tls.defaults.cert_file for the HTTPS API. If neither is set, ports.https stays
    # closed. Reloadable.
    #cert_file = "/etc/quorate/own.pem"

    # Overrides tls.defaults.key_file for the HTTPS API. Reloadable.
    #key_file = "/etc/quorate/own-key.pem"

    # Overrides tls.defaults.tls_min_version for the HTTPS API. Reloadable.
    #tls_min_version = "TLSv1_3"

    # Accept only API clients with a certificate signed by the CA. Defaults to
    # tls.defaults.verify_incoming. Reloadable.
    #verify_incoming = true
  }
}


### Access control

acl {
  # Enforce access control lists. Clients follow their servers.
  #enabled = true

  # What a token may do where it has no rule: allow or deny. A server with acl.enabled must
  # state it, unless it has a secret file.
  default_policy = "allow"

  # How a client treats a token that it cannot check because no server answers. With
  # extend-cache, it keeps using the token's cached rights after they expire. With async-cache,
  # it does the same, and also refreshes expired rights in the background so that requests need
  # not wait. With deny it refuses the request, and with allow it permits the request. On the
  # servers of a secondary datacenter, deny refuses global tokens while the primary does not
  # answer.
  down_policy = "extend-cache"

  # How long a client caches a token for its own endpoints.
  token_ttl = "30s"

  # How long a client caches the policies of a token.
  policy_ttl = "30s"

  # How long a client caches a token that has roles.
  role_ttl = "0s"

  # Let a token list the keys below a prefix only if it has list access there; read access is
  # not enough.
  enable_key_list_policy = false

  # Tokens that are set through the API are stored, and override those in acl.tokens until these
  # are edited. With true they also outlast such an edit, and with false they are not stored.
  #enable_token_persistence = true
}

# The datacenter that holds the ACL policies, roles and global tokens for all linked
# datacenters. By default each datacenter has its own ACLs.
#primary_datacenter = "dc2"

acl {
  # In a secondary datacenter, copy all global tokens from the primary, not only those in use in
  # the secondary. Setting secure_join.secret_file turns this on.
  enable_token_replication = false

  tokens {
    # Former name of acl.tokens.initial_management.
    #master = "..."

    # A management token that the leader creates if it is missing. While it is set, that token
    # cannot be deleted.
    #initial_management = "..."

    # The token for requests that have none. Reloadable.
    #default = "..."

    # The token with which the agent registers its node, and removes services and checks.
    # Reloadable.
    #agent = "..."

    # Former name of acl.tokens.agent_recovery. Reloadable.
    #agent_master = "..."

    # A token for this agent's own endpoints that works even when no server answers. Defaults to
    # a random token, stored in the file agent-recovery-token in the data directory. Reloadable.
    #agent_recovery = "..."

    # The token for services and checks in configuration files that have none. Reloadable.
    #config_file_service_registration = "..."

    # The token for all DNS queries. Reloadable.
    #dns = "..."

    # The token with which the servers of a secondary datacenter copy all policies and roles. It
    # needs acl:write in the primary. Defaults to the management token in
    # secure_join.secret_file. Reloadable.
    #replication = "..."
  }
}


### Secure join

secure_join {
  # On servers: the file from `quorate secure-join init`. It turns on mutual TLS, gossip
  # encryption, default deny and join tokens. A running server notices a rotated file. Flag:
  # -secret-file.
  #secret_file = "s"

  # Instead of secret_file: a program, with its arguments, that prints the secret file. A
  # running server runs it again at a reload, every 15 minutes, and when another server has a
  # newer file.
  #secret_command = ["s"]

  # Instead of secret_file: the text of that file. Reloadable.
  #secret = "..."

  # On a client: enrol with this machine's cloud identity, and get a certificate, the gossip
  # keys and an agent token. Needs ca_digest or ca_file. Flag: -secure-join.
  enabled = false

  # On a client: the digest of the servers' CA, as printed by `quorate secure-join init`.
  # Separate several digests with commas. A digest is not secret, and replaces ca_file. The
  # client enrols with its cloud identity unless you configure another method, such as a join
  # token. Flag: -ca-digest.
  #ca_digest = "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

  # The platform whose identity is used: aws, azure, gce or k8s. By default it is detected.
  #platform = "gce"

  # The audience for which a client requests its cloud identity token. It must match the
  # audience in the servers' secure_join.rules. Required in Azure; in Google Cloud it defaults
  # to quorate.
  #audience = "api://a"

  # In Azure: the client id of the managed identity to use, if the VM has several. Defaults to
  # the variable AZURE_CLIENT_ID.
  #azure_client_id = "6f1c2b3a-9d4e-4f50-8a61-7b2c3d4e5f60"

  # In AWS: enrol with the role of the instance, even if the process has other credentials.
  aws_instance_role = false

  # The projected token of the pod's service account, by default /var/run/secrets/quorate/token.
  # It is read at each attempt.
  #kubernetes_token_file = "t"

  # On a client: join with this token from `quorate secure-join token create`. Needs no ca_file.
  # Flags are visible in `ps`, so prefer secure_join.token_file for a token that can be used
  # more than once. Flag: -join-token.
  #token = "..."

  # File with a join token or a lasting token. A new token in it takes effect without a restart.
  # Flag: -join-token-file.
  #token_file = "t"

  # On servers: admit clients that have a join token. Reloadable.
  allow_tokens = false

  # On servers: who may join. A rule names a cloud identity, such as { platform = "aws", account
  # = "123456789012", role = "web" }, or is printed by `quorate secure-join lasting-token`. It
  # may also list the services that its clients may register and the ACL policies that they get,
  # and allow their DNS lookups with dns. Reloadable.
  #rules = [{ platform = "aws" account = 123456789012 role = "a" }]

  # On servers: how long the certificates of clients are valid. The default and maximum is 72h.
  # Reloadable.
  #certificate_ttl = "1h"
}

auto_encrypt {
  # On a client: get a certificate from the servers, with the agent token. Needs ca_file.
  tls = false

  # Additional DNS names for the client's certificate, which also serves ports.https.
  #dns_san = ["a"]

  # Additional IP addresses for the client's certificate.
  #ip_san = ["10.0.0.1"]

  # On servers: issue a certificate to every client whose token may write its node. Reloadable.
  allow_tls = false
}

auto_config {
  # On a client: get a certificate, the gossip keys and an agent token from the servers, with a
  # JWT. Needs ca_file.
  enabled = false

  # The JWT for auto_config. The variable CONSUL_INTRO_TOKEN overrides it.
  #intro_token = "..."

  # File with the JWT for auto_config.
  #intro_token_file = "t"

  # Servers to enrol at and to join, as in retry_join. A port is their server port.
  #server_addresses = ["a:8300"]

  # More DNS names for the certificate.
  #dns_sans = ["a"]

  # More IP addresses for the certificate.
  #ip_sans = ["10.0.0.1"]

  # On servers: { enabled = true, static { ... } } admits clients with a JWT. The `static` block
  # takes the settings of a jwt auth method. It also takes claim_assertions (conditions that the
  # JWT must meet) and allow_reuse (accept a JWT more than once). Reloadable.
  #authorization = { enabled = true static { claim_assertions = ["a"] } }
}


### Addresses and ports

# IP address that gossip and the server port listen on. Defaults to 127.0.0.1 with -dev. All
# addresses may be templates such as {{ GetPrivateIP }} or {{ GetInterfaceIP "eth0" }}. Flag:
# -bind.
bind_addr = "0.0.0.0"

# IP address at which other agents reach this one. Defaults to bind_addr. If that is 0.0.0.0 or
# ::, the agent picks one of the machine's addresses. Flag: -advertise.
#advertise_addr = "10.0.0.5"

# IPv4 address that the catalog shows as lan_ipv4, if it differs from advertise_addr.
#advertise_addr_ipv4 = "10.0.0.9"

# IPv6 address that the catalog shows as lan_ipv6, if it differs from advertise_addr.
#advertise_addr_ipv6 = "2a01::9"

# Address of this node for other networks, which the catalog shows as wan. Defaults to
# advertise_addr. Flag: -advertise-wan.
#advertise_addr_wan = "192.0.2.5"

# IPv4 address for other networks, which the catalog shows as wan_ipv4.
#advertise_addr_wan_ipv4 = "192.0.2.5"

# IPv6 address for other networks, which the catalog shows as wan_ipv6.
#advertise_addr_wan_ipv6 = "2a01::5"

# Additional addresses of this node for the catalog, with names of your choice.
#tagged_addresses = { home = "192.0.2.9" }

# IP addresses that the HTTP API and DNS listen on, separated by spaces. Flag: -client.
client_addr = "127.0.0.1"

# IP address that gossip listens on. Defaults to bind_addr. Flag: -serf-lan-bind.
#serf_lan = "10.0.0.8"

ports {
  # Port for RPC and raft traffic between agents. "auto" picks a free port. Flag: -server-port.
  server = 8300

  # Port for gossip, over TCP and UDP. "auto" picks a free port. Flag: -serf-lan-port.
  serf_lan = 8301

  # Port for the HTTP API. -1 or 0 disables it. "auto" picks a free port. Flag: -http-port.
  http = 8500

  # Port for the HTTP API over TLS. -1 or 0 disables it. Needs cert_file and key_file in
  # tls.https or tls.defaults. Flag: -https-port.
  https = -1

  # Port for DNS, over UDP and TCP. -1 or 0 disables it. "auto" picks a free port. Flag:
  # -dns-port.
  dns = 8600
}

addresses {
  # IP addresses that the HTTP API listens on, and unix sockets such as unix:///run/consul.sock,
  # separated by spaces. Defaults to client_addr, or to its loopback part if HTTPS demands
  # client certificates.
  #http = "10.0.0.8"

  # Like addresses.http, for the HTTPS API.
  #https = "10.0.0.8"

  # IP addresses that DNS listens on, separated by spaces. Defaults to client_addr.
  #dns = "10.0.0.8 ::1"
}


### HTTP API and web page

ui_config {
  # Serve the web page. Enabled by default with -dev. Flag: -ui.
  enabled = false

  # Path of the web page: letters, digits, -, _ and /. Flag: -ui-content-path.
  content_path = "/ui/"

  # Name of this cluster on the web page.
  #label = "production"
}

http_config {
  # Headers added to every response of the API and the web page, such as
  # Access-Control-Allow-Origin. They don't replace the agent's own headers.
  #response_headers = { Access-Control-Allow-Origin = "*" }

  # API path prefixes to block, such as /v1/agent/self.
  #block_endpoints = ["/v1/agent/self"]

  # Networks whose clients may write through the API, such as 127.0.0.0/8. Other clients, and
  # those of unix sockets, may only read. By default, all clients may write. Flag:
  # -allow-write-http-from.
  #allow_write_http_from = ["127.0.0.0/8"]

  # Host names under which a browser may use an API that needs no token. Other names are
  # refused, because a web page can point its own name at this agent. Reloadable.
  #allowed_hosts = ["consul.example.org"]

  # Answer requests with ?cached from the agent's cache.
  use_cache = true

  # Time limit for the head of a request, from its first byte. At least 1s.
  read_header_timeout = "10s"

  # Time limit for the body of a request, unless that is a snapshot. At least 1s.
  read_timeout = "30s"

  # How long a client may accept nothing of a response. The wait of a blocking query does not
  # count. At least 1s.
  write_timeout = "30s"

  # How long a connection may stay idle. Go's clients give one up after 90s, and should do so
  # first. At least 10s.
  idle_timeout = "120s"
}

limits {
  # Maximum size of a request's body in bytes, except for values, transactions and snapshots.
  http_max_request_body_size = 524288

  # Maximum number of API connections from one address with one token. 0 means no limit.
  # Reloadable.
  http_max_conns_per_client = 200

  # Time limit for the TLS handshake of an API client.
  https_handshake_timeout = "5s"

  # Maximum size of a value in the key-value store, in bytes; at most 4 MiB minus 64 KiB.
  kv_max_value_size = 524288

  # Maximum size of a transaction, in bytes. Raised to limits.kv_max_value_size if that is
  # larger.
  txn_max_req_len = 524288
}

# How long a blocking query waits if it has no wait parameter. Flag: -default-query-time.
default_query_time = "300s"

# Maximum time that a blocking query waits. Flag: -max-query-time.
max_query_time = "600s"

# Serve CPU and memory profiles at /debug/pprof/.
enable_debug = false

# Maximum staleness of node and service data for queries that specify no consistency mode. Above
# 0s, any server may answer them; with 0s, only the leader does.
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

# Domain served by the DNS interface. Flag: -domain.
domain = "consul."

# Additional domain served by the DNS interface. Flag: -alt-domain.
#alt_domain = "corp"

# Upstream DNS servers for names outside the domain: IP addresses, templates or host names, with
# a port if it isn't 53. Host names are resolved at start and reload. Without recursors, other
# names are refused. Reloadable. Flag: -recursor.
#recursors = ["10.0.0.2"]

dns_config {
  # Networks whose queries an agent answers with the token that the cluster has issued to it,
  # such as 10.0.0.0/8. Whoever is in them can look up all names. Loopback always counts, and on
  # a client so do private networks. Reloadable.
  #trusted_cidrs = ["10.0.0.0/8"]

  # Allow any server to answer DNS queries, not only the leader. While none answers, names that
  # resolved in the last five minutes get their last answer. Reloadable.
  allow_stale = true

  # Maximum staleness of a follower's data. Beyond it, the query is sent to the leader. It also
  # limits the age of a last answer. Reloadable.
  max_stale = "87600h"

  # Answer DNS queries from the agent's cache, which keeps working while no server can be
  # reached. Reloadable.
  use_cache = false

  # Maximum age of a cached result. An older one is read from a server again. 0 means no limit.
  # Reloadable.
  cache_max_age = "0s"

  # TTL of a node's records: how long clients may cache them. Reloadable.
  node_ttl = "0s"

  # TTL of a service's records, by the name of the service. "web*" means all services whose
  # names begin with web, and "*" all others. Reloadable.
  #service_ttl = { "*" = "1s" }

  # Exclude instances in the warning state as well as critical ones. Reloadable.
  only_passing = false

  # Answer a service lookup only with the instances in this agent's zone, if at least
  # prefer_zone_min nodes there have a passing instance. Needs cloud.enabled or locality.zone.
  prefer_zone = false

  # With prefer_zone: how many nodes in this agent's zone must have a passing instance of the
  # service. With fewer, the answer has instances from all zones.
  prefer_zone_min = 2

  # Maximum number of records in a UDP response to a client without EDNS. Reloadable.
  udp_answer_limit = 3

  # Maximum number of addresses in a response. 0 means no limit. Reloadable.
  a_record_limit = 0

  # Mark incomplete answers over UDP as truncated, so that clients repeat the query over TCP.
  # Reloadable.
  enable_truncate = false

  # Disable name compression in DNS responses. Reloadable.
  disable_compression = false

  # How long to wait for a recursor before trying the next one. Reloadable.
  recursor_timeout = "2s"

  # Which recursor is tried first: sequential (in list order) or random. Reloadable.
  recursor_strategy = "sequential"

  # Add node_meta as additional TXT records to answers about nodes and to SRV answers.
  # Reloadable.
  enable_additional_node_meta_txt = true

  soa {
    # Refresh time in the SOA record, in seconds. Reloadable.
    refresh = 3600

    # Retry time in the SOA record, in seconds. Reloadable.
    retry = 600

    # Expiry time in the SOA record, in seconds. Reloadable.
    expire = 86400

    # How long clients may cache that a name does not exist, in seconds. Reloadable.
    min_ttl = 0
  }
}


### Services, checks and sessions

# Services on this node, each a block such as { name = "web" port = 80 }. `service` is an alias.
# Reloadable.
#services = [{ name = "web" port = 80 }]

# Checks of this node, or of the service in service_id, each a block. `check` is an alias.
# Reloadable.
#checks = [{ name = "ssh" tcp = "127.0.0.1:22" interval = "10s" }]

# Programs to run or URLs to call when data in the cluster changes, each a block such as { type
# = "key" key = "app/mode" args = ["/bin/reload"] }. Reloadable.
#watches = [{ type = "nodes" args = ["/usr/local/bin/nodes"] }]

# Allow checks that run programs, including those registered through the API: every client of
# the API can then run any program. enable_local_script_checks is safer. Flag:
# -enable-script-checks.
enable_script_checks = false

# Allow checks that run programs if they are defined in configuration files. Flag:
# -enable-local-script-checks.
enable_local_script_checks = false

# Maximum delay before a check's new output is written to the catalog when its status has not
# changed.
check_update_interval = "5m"

# Maximum size of a check's stored output, in bytes. Flag: -check_output_max_size.
check_output_max_size = 4096

# Do not store the output of checks. Reloadable.
discard_check_output = false

# Minimum session TTL.
session_ttl_min = "10s"

# Checks trust the CA of tls.internal_rpc instead of the operating system's CAs, and send the
# agent's certificate. Reloadable.
enable_agent_tls_for_checks = false


### Consensus

# Number of log entries between two snapshots; up to 8 times as many with a large state.
# Reloadable.
raft_snapshot_threshold = 16384

# Log entries that are kept after a snapshot, so that a server that is slightly behind doesn't
# need the whole snapshot. Reloadable.
raft_trailing_logs = 10240

performance {
  # Scales raft's timeouts, 1 to 10: a smaller value replaces a dead leader sooner, a larger one
  # tolerates slower machines and networks. Defaults to 1 with -dev.
  raft_multiplier = 5

  # How long a request waits for a leader.
  rpc_hold_timeout = "7s"
}

autopilot {
  # Remove dead servers from the raft configuration when they are replaced or no longer needed.
  # The autopilot settings in files apply only when a cluster is created. Change them later with
  # `quorate operator autopilot set-config`.
  cleanup_dead_servers = true

  # A server is unhealthy if it has not answered the leader for longer than this.
  last_contact_threshold = "200ms"

  # A server is unhealthy if it trails the leader by more than this many log entries.
  max_trailing_logs = 250

  # Dead servers are not removed if fewer voters than this would remain.
  min_quorum = 0

  # How long a new server must be healthy before it becomes a voter.
  server_stabilization_time = "10s"

  # Name of the node_meta entry that holds a server's zone; with cloud.enabled, use
  # "quorate-zone". If this is set, the leader spreads the voters over the zones and keeps spare
  # servers as non-voters. By default all servers vote.
  #redundancy_zone_tag = "rack"
}


### Backups

backup {
  # On servers: where the leader stores encrypted backups. One of s3://BUCKET/PREFIX,
  # gs://BUCKET/PREFIX, azure://CONTAINER/PREFIX?account=NAME and file:///FOLDER. Flag:
  # -backup-url.
  #url = "s3://example-backups/quorate"

  # Time between two backups. An unchanged state is uploaded only once a day.
  interval = "1h"

  # How many of its own backups a cluster keeps. 0 keeps all.
  retain = 30

  # Key that encrypts the backups, from `quorate keygen`. Not needed if the servers have
  # secure_join.secret_file.
  #key = "..."

  # Former keys, used only to decrypt backups.
  #old_keys = ["..."]

  # New servers restore the newest backup once the cloud confirms that the old servers are gone,
  # or an operator does. With false they always wait for the operator. With true, survivors
  # without a quorum also take part, and disks that have moved wait before they serve.
  #restore_at_bootstrap = true
}

# The configuration block of Consul's snapshot agent. Quorate's leader stores backups in the
# destinations that this block names, in addition to backup.url, and uses the block's
# snapshot.interval and snapshot.retain.
#snapshot_agent = { backup_destinations = { local_storage = [{ path = "/var/backups" }] } }


### Leaving

performance {
  # How long a leaving or stopping server continues to answer open requests.
  leave_drain_time = "5s"
}

# Leave the cluster on SIGTERM. Defaults to true on a client and false on a server.
#leave_on_terminate = false

# Stay in the cluster on SIGINT. Defaults to false on a client and true on a server.
#skip_leave_on_interrupt = true

# A server that has been offline for longer than this refuses to start with its old data. At
# least 6h.
server_rejoin_age_max = "168h"


### Logging

# Lowest level that is logged: TRACE, DEBUG, INFO, WARN or ERROR. Defaults to DEBUG with -dev.
# Reloadable. Flag: -log-level.
log_level = "INFO"

# Log one JSON object per line. Flag: -log-json.
log_json = false

# Log to this file in addition to standard output. If the path is a directory or ends with a
# slash, the file is named consul.log. Flag: -log-file.
#log_file = "/var/log/quorate.log"

# Size in bytes at which log_file is rotated. 0 means no limit. Flag: -log-rotate-bytes.
log_rotate_bytes = 0

# Time after which log_file is rotated. Flag: -log-rotate-duration.
log_rotate_duration = "24h"

# How many old log files are kept. 0 keeps all, and -1 keeps none. Flag: -log-rotate-max-files.
log_rotate_max_files = 0

# Log to syslog too. Flag: -syslog.
enable_syslog = false

# Syslog facility: LOCAL0 to LOCAL7, DAEMON, USER and so on.
syslog_facility = "LOCAL0"


### Rate limits and the audit log

limits {
  # On a client: how many requests a second it sends to the servers. Further ones get 429. -1
  # means no limit. Reloadable.
  rpc_rate = "-1"

  # How many requests a client may send in one burst. Reloadable.
  rpc_max_burst = 1000

  request_limits {
    # On a server: how to treat requests that exceed read_rate or write_rate. With disabled,
    # they are served. With permissive, they are served but counted as over the limit. With
    # enforcing, they are refused with 429. Reloadable.
    mode = "disabled"

    # How many reads a second the server answers for all callers together. -1 means no limit.
    # Reloadable.
    read_rate = "-1"

    # Like read_rate, for writes. Reloadable.
    write_rate = "-1"
  }
}

audit {
  # On a server: write a line to the audit log for each write and each refusal.
  enabled = false

  # The audit log's file, as a named block with path, rotate_bytes, rotate_duration and
  # rotate_max_files. By default it is audit/audit.json in the data directory.
  #sink = { file = { path = "/var/log/quorate/audit.json" } }
}


### Metrics

telemetry {
  # Host and port of a statsd server, which gets the metrics every 10 s. They are also at
  # /v1/agent/metrics.
  #statsd_address = "127.0.0.1:8125"

  # Host and port, or unix:///path, of a DogStatsD server such as Datadog's agent.
  #dogstatsd_addr = "127.0.0.1:8125"

  # Tags added to every metric sent to DogStatsD, each as name:value.
  #dogstatsd_tags = ["env:prod"]

  # The prefix of the Consul-compatible metric names.
  metrics_prefix = "consul"

  # Leave the host name out of the names of gauges in JSON and for statsd.
  disable_hostname = false

  # Metric name prefixes, each preceded by + to allow or - to block. The longest match wins.
  # Reloadable.
  #prefix_filter = ["-consul.raft"]

  # Allow metrics that match no prefix_filter. Reloadable.
  filter_default = true
}
