# Settings that work, each with a value that is not its default. every-key.tsv has what Consul reports for this file.
node_name            = "Server-1"
node_id              = "8a0c4f7e-1111-2222-3333-444455556666"
datacenter           = "Paris"
node_meta            = { rack = "r1", row = "7" }
data_dir             = "/var/lib/consul"
pid_file             = "/run/consul/pid"
disable_host_node_id = false
auto_reload_config   = true

server                  = true
bootstrap_expect        = 3
retry_join              = ["10.0.0.8", "10.0.0.9:9301"]
retry_interval          = "1m30s"
retry_max               = 7
rejoin_after_leave      = true
reconnect_timeout       = "9h"
gossip_lan {
  probe_interval = "2s" probe_timeout = "700ms" suspicion_mult = 6
  gossip_interval = "300ms" gossip_nodes = 4 retransmit_mult = 5
}
encrypt                 = "MDEyMzQ1Njc4OWFiY2RlZg=="
encrypt_verify_incoming = false
encrypt_verify_outgoing = false
disable_keyring_file    = true
disable_coordinates     = true

ca_file = "/tls/old-ca.pem"
tls {
  defaults {
    ca_file = "/tls/ca.pem" cert_file = "/tls/own.pem" key_file = "/tls/own-key.pem" ca_path = "/tls/all"
    tls_min_version = "TLSv1_3" verify_incoming = true
  }
  internal_rpc {
    ca_file = "/tls/rpc-ca.pem" cert_file = "/tls/rpc.pem" key_file = "/tls/rpc-key.pem" ca_path = "/tls/rpc"
    tls_min_version = "TLSv1_2" verify_incoming = false verify_outgoing = true verify_server_hostname = true
  }
  https {
    ca_file = "/tls/api-ca.pem" cert_file = "/tls/api.pem" key_file = "/tls/api-key.pem" ca_path = "/tls/api"
    tls_min_version = "TLSv1_2" verify_incoming = false
  }
}

bind_addr               = "{{ GetInterfaceIP `eth0` }}"
serf_lan                = "0.0.0.0"
advertise_addr          = "{{ GetPrivateIP }}"
advertise_addr_ipv4     = "10.0.0.17"
advertise_addr_ipv6     = "2001:db8::7"
advertise_addr_wan      = "192.0.2.7"
advertise_addr_wan_ipv4 = "192.0.2.17"
advertise_addr_wan_ipv6 = "2001:db8::17"
tagged_addresses        = { home = "192.0.2.27" }
client_addr             = "127.0.0.1 {{ GetPrivateIP }}"
ports { server = 9300 serf_lan = 9301 http = 9500 https = 9501 dns = 53 }
addresses { http = "127.0.0.2 unix:///run/consul/api.sock" https = "127.0.0.3" dns = "127.0.0.4" }
unix_sockets { user = "998" group = "997" mode = "0660" }

ui_config { enabled = true content_path = "/web" }
http_config {
  response_headers { X-Frame-Options = "DENY" }
  block_endpoints       = ["/v1/agent/leave"]
  allow_write_http_from = ["127.0.0.0/8"]
  use_cache             = false
}
limits { http_max_conns_per_client = 50 https_handshake_timeout = "3s" kv_max_value_size = 0x10000 txn_max_req_len = 70000 }
default_query_time  = "1m"
max_query_time      = "2m"
discovery_max_stale = "4s"
enable_debug        = true

domain     = "example.internal."
alt_domain = "corp."
recursors  = ["10.0.0.2:53", "{{ GetPrivateIP }}:5353"]
dns_config {
  allow_stale = false max_stale = "6s" node_ttl = "30s" only_passing = true
  use_cache = true cache_max_age = "7s"
  udp_answer_limit = 5 a_record_limit = 4 enable_truncate = true disable_compression = true
  recursor_timeout = "1.5s" recursor_strategy = "random" enable_additional_node_meta_txt = false
  service_ttl { "*" = "10s" "web*" = "2s" }
  soa { refresh = 11 retry = 12 expire = 13 min_ttl = 14 }
}

service { name = "web" port = 80 }
check { name = "alive" ttl = "1m" }
watches = [{ type = "nodes" args = ["/bin/true"] }]
enable_script_checks        = true
enable_agent_tls_for_checks = true
check_update_interval       = "3m"
check_output_max_size       = 100
discard_check_output        = true
session_ttl_min             = "20s"

raft_snapshot_threshold = 8192
raft_trailing_logs      = 20480
performance { raft_multiplier = 2 rpc_hold_timeout = "8s" leave_drain_time = "9s" }
autopilot {
  cleanup_dead_servers = false last_contact_threshold = "400ms" max_trailing_logs = 500
  min_quorum = 3 server_stabilization_time = "15s"
}
leave_on_terminate      = true
skip_leave_on_interrupt = false
server_rejoin_age_max   = "48h"

log_level            = "WARN"
log_json             = true
log_file             = "/var/log/consul/agent.log"
log_rotate_bytes     = 5000000000
log_rotate_duration  = "12h"
log_rotate_max_files = 6
enable_syslog        = true
syslog_facility      = "LOCAL5"
telemetry {
  statsd_address = "127.0.0.1:8125" dogstatsd_addr = "127.0.0.1:8126" dogstatsd_tags = ["env:prod"]
  metrics_prefix = "infra" disable_hostname = true filter_default = false prefix_filter = ["+infra.raft"]
}
acl {
  enabled = true default_policy = "deny" down_policy = "async-cache" token_ttl = "11s" policy_ttl = "12s" role_ttl = "13s"
  enable_key_list_policy = true enable_token_persistence = true
}
