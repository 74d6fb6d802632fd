//! Public types keep the fields and variants of version 0.1. The compiler checks this: the patterns
//! have no `..` and no catch-all arm. Do not extend them; put new data in a new type.

use quorate::config::{Config, Group, Kind, Loaded, Ports, TlsBlock, TlsBlocks};
use quorate::http::{ClientError, SourceJson, WhyJson};
use quorate::why::{Report, Source};

/// Compiles only if the struct has exactly these fields.
macro_rules! has_fields {
    ($name:ident: $($field:ident),+) => {
        const _: fn($name) -> $name = |$name { $($field),+ }| $name { $($field),+ };
    };
}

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

/// Compiles only if the struct has at least these fields and allows `..base`, which a private field
/// or `#[non_exhaustive]` would forbid.
macro_rules! keeps_fields {
    ($name:ident: $($field:ident),+) => {
        const _: fn($name, $name) -> $name =
            |$name { $($field,)+ .. }, base| $name { $($field,)+ ..base };
    };
}

// The one exception to the rule above: `Config` gains a field for each new setting.
keeps_fields!(Config: node_name, node_id, datacenter, node_meta, data_dir, pid_file, dev, mode,
    bootstrap, bootstrap_expect, bootstrap_safety, retry_join, retry_interval, retry_max,
    start_join, rejoin_after_leave, reconnect_timeout, encrypt, encrypt_accept, tls, bind_addr,
    advertise_addr, client_addrs, ports, raft_multiplier, rpc_hold_timeout, raft_snapshot_threshold,
    raft_trailing_logs, autopilot, leave_drain_time, server_rejoin_age_max, leave_on_terminate,
    skip_leave_on_interrupt, log_level, log_json);
