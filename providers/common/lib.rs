//! Everything about discovery except the built-in providers: queries, results, input and output,
//! repeated lookups and plug-ins. It needs no cloud's SDK, so the agent's crates compile beside those.
//!
//! **This crate promises nothing.** Programs use `quorate-providers`, which re-exports the
//! documented part. The providers of that crate are known here once a program links it: see
//! [`BuiltIn`]. What is `#[doc(hidden)]` is public only for them.

// `quorate-providers` re-exports most of this crate as its public API.
#![warn(
    missing_debug_implementations,
    missing_docs,
    rustdoc::private_intra_doc_links,
    clippy::len_without_is_empty,
    clippy::missing_errors_doc,
    clippy::missing_panics_doc,
    clippy::new_without_default,
    clippy::return_self_not_must_use
)]

pub mod answer;
#[doc(hidden)]
pub mod auth;
mod aws_identity;
mod built_in;
pub mod cloud;
#[doc(hidden)]
pub mod definition;
pub mod error;
mod functions;
pub mod grammar;
#[doc(hidden)]
pub mod host_port;
mod instance;
pub mod io;
pub mod keys;
#[doc(hidden)]
pub mod list;
#[doc(hidden)]
pub mod machine;
#[doc(hidden)]
pub mod names;
pub mod options;
mod own_cloud;
pub mod plugins;
mod policy;
#[doc(hidden)]
pub mod program;
pub mod provider;
mod query;
mod redaction;
mod registry;
mod resolve;
pub mod rest;
mod secret;
mod storage;
mod text;
pub mod time;
pub mod watch;
#[doc(hidden)]
pub mod yaml;

pub use answer::{
    Address, AddressKind, Answer, Contact, Fate, Gap, Host, Instance, Notes, Phase, Seen, Starting,
    is_private,
};
pub use aws_identity::{AwsCredentials, AwsSource};
pub use built_in::{AwsSdk, BuiltIn, StorageToken, built_in_providers};
pub use cloud::{MachineAnswer, MachineId, MachineState, Machines, Notice, Place};
pub use error::{Kind, ResolveError, Retry, chain, root_cause, sources};
pub use functions::{
    aws_credentials, aws_region, cost, find, folders, is_secret, lookup, pace, picture, providers,
    read_pairs, redact, redact_as, redact_value, resolve, resolve_within, tables, write_pairs,
};
pub use grammar::{
    Broken, GrammarError, KEYS_MAX, Mistake, Pairs, Picture, TEXT_BYTES_MAX, is_plain,
};
pub use instance::{detect_cloud, instance_metadata};
pub use io::tls::cryptography;
pub use io::{
    BoxFuture, Clock, Command, Dns, DnsError, Environment, Exec, ExecError, FakeClock, FakeDns,
    FakeExec, FakeFiles, File, FileError, Files, Http, HttpError, Identity, Io, Known, Multicast,
    Output, Question, RealHttp, Record, RecordData, RecordKind, Reply, Request, Route, SystemClock,
    SystemDns, SystemExec, SystemFiles, SystemMulticast,
};
pub use keys::{Check, Key, Keys, Need};
pub use options::{HTTP_KEYS, LOGIN_KEYS};
pub use own_cloud::OwnCloud;
pub use policy::{ADDRESS_KEYS, AddressPolicy};
pub use provider::{About, Cost, Limits, Lookup, Pace, Provider};
pub use query::{Query, QueryError};
pub use registry::Registry;
pub use resolve::run as run_provider;
pub use rest::{Call, Judge, Pages, Rest, escape, judge_status, xml_element};
pub use secret::Secret;
pub use storage::StorageAccess;
pub use text::{TextError, decode_text};
pub use time::parse_duration;
