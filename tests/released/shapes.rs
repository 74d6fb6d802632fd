//! Public types keep their released fields and variants. The compiler checks this: the patterns
//! have no `..` and no catch-all arm. Do not extend them; put new data in a new type, and a new
//! setting in `AgentConfig`.

use quorate::config::{Config, Group, Kind, Loaded, Ports, TlsBlock, TlsBlocks};
use quorate::http::{ClientError, SourceJson, WhyJson};
use quorate::why::{Report, Source};

/// Compiles only if the struct has exactly these fields.
macro_rules! has_fields {
    ($name:ident: $($field:ident),+) => {
        const _: fn($name) -> $name = |$name { $($field),+ }| $name { $($field),+ };
    };
}

has_fields!(Config: node_name, node_id, datacenter, node_meta, data_dir, pid_file,
    disable_host_node_id, auto_reload_config, config_paths, dev, mode, bootstrap, bootstrap_expect,
    bootstrap_safety, retry_join, retry_interval, retry_max, start_join, rejoin_after_leave,
    reconnect_timeout, encrypt, encrypt_accept, encrypt_verify_incoming, encrypt_verify_outgoing,
    disable_keyring_file, disable_coordinates, tls, tls_extras, bind_addr, serf_lan_addr,
    advertise_addr, tagged_addresses, client_addrs, http_addrs, https_addrs, unix_sockets, ports,
    https_port, dns, http, ui, definitions, script_checks, check_update_interval,
    check_output_max_size, discard_check_output, enable_agent_tls_for_checks, session_ttl_min,
    raft_multiplier, rpc_hold_timeout, raft_snapshot_threshold, raft_trailing_logs, autopilot,
    leave_drain_time, server_rejoin_age_max, leave_on_terminate, skip_leave_on_interrupt, log_level,
    log_json, log_file, log_rotation, enable_syslog, syslog_facility, telemetry);
has_fields!(Loaded: config, warnings);
has_fields!(Ports: server, serf_lan, http);
has_fields!(TlsBlock: ca_file, cert_file, key_file, min_version, verify_incoming, verify_outgoing,
    verify_server_hostname);
has_fields!(TlsBlocks: defaults, internal_rpc);
has_fields!(SourceJson: source, doing, attempt, busy_seconds, code, error, refused,
    failed_seconds_ago, next_attempt_seconds);
has_fields!(WhyJson: code, line, meaning, advice, missing, since, since_seconds, live, ready,
    formed, sources);
has_fields!(Report: said, held, since_ms, is_formed, is_live, sources);
has_fields!(Source: name, doing, attempt, busy_for, failure, error, refused, failed_ago, next_in);

const _: fn(&ClientError) = |error| match error {
    ClientError::Address { address: _, why: _ }
    | ClientError::Path { path: _ }
    | ClientError::Token
    | ClientError::Sent {
        verb: _,
        url: _,
        why: _,
    }
    | ClientError::Silent {
        verb: _,
        url: _,
        addr: _,
        seconds: _,
    }
    | ClientError::Status { status: _, body: _ }
    | ClientError::Shape { url: _, why: _ } => {}
};

const _: fn(Kind) = |kind| match kind {
    Kind::Switch | Kind::Integer | Kind::Text | Kind::Duration | Kind::List | Kind::Map => {}
};

const _: fn(Group) = |group| match group {
    Group::Identity
    | Group::Founding
    | Group::Joining
    | Group::Trust
    | Group::Addresses
    | Group::Consensus
    | Group::Leaving
    | Group::Logging => {}
};
