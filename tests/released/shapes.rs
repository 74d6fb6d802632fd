//! Public types keep the fields and variants of version 0.1. The compiler checks this: the patterns
//! have no `..` and no catch-all arm. Do not extend them; put new data in a new type.

use quorate::config::{Ports, TlsBlock, TlsBlocks};
use quorate::http::{ClientError, SourceJson, WhyJson};
use quorate::why::{Report, Source};

/// Compiles only if the struct has exactly these fields.
macro_rules! has_fields {
    ($name:ident: $($field:ident),+) => {
        const _: fn($name) -> $name = |$name { $($field),+ }| $name { $($field),+ };
    };
}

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
