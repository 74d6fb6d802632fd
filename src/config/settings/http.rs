//! Settings of the HTTP API and the web page.

use serde_json::json;

use super::setting::Group::Http;
use super::setting::{Kind, Setting};
use super::shown;

/// This group's rows in the table of settings.
pub(super) const ROWS: &[Setting] = &[
    Setting::new(
        "ui_config.enabled",
        Kind::Switch,
        Http,
        |c| json!(c.ui.enabled),
        "Show the web page. With -dev, true.",
    )
    .flag("ui")
    .default("false")
    .was(&["ui"]),
    Setting::new(
        "ui_config.content_path",
        Kind::Text,
        Http,
        |c| json!(c.ui.content_path),
        "Path of the web page: letters, digits, -, _ and /.",
    )
    .flag("ui-content-path")
    .default("/ui/")
    .was(&["ui_content_path"]),
    Setting::new(
        "ui_config.label",
        Kind::Text,
        Http,
        |c| json!(c.ui.label),
        "Name of this cluster on the web page.",
    ),
    Setting::new(
        "http_config.response_headers",
        Kind::Map,
        Http,
        |c| json!(c.http.response_headers),
        "Headers for every answer of the API and the web page, such as \
         Access-Control-Allow-Origin. They don't replace the agent's own headers.",
    ),
    Setting::new(
        "http_config.block_endpoints",
        Kind::List,
        Http,
        |c| json!(c.http.block_endpoints),
        "Paths of the API that are refused, including everything below them, such as \
         /v1/agent/self.",
    ),
    Setting::new(
        "http_config.allow_write_http_from",
        Kind::List,
        Http,
        |c| {
            let networks = c.http.allow_write_from.iter();
            networks.map(ToString::to_string).collect()
        },
        "Networks whose clients may write through the API, such as 127.0.0.0/8. Other clients, and \
         those of unix sockets, may only read. Without it, all clients may write.",
    )
    .flag("allow-write-http-from"),
    Setting::new(
        "http_config.use_cache",
        Kind::Switch,
        Http,
        |c| json!(c.http.use_cache),
        "Answer requests with ?cached from the agent's cache.",
    )
    .default("true"),
    Setting::new(
        "limits.http_max_conns_per_client",
        Kind::Integer,
        Http,
        |c| json!(c.http.max_conns_per_client),
        "The most connections to the API from one address. 0: no limit.",
    )
    .default("200")
    .reloaded(),
    Setting::new(
        "limits.https_handshake_timeout",
        Kind::Duration,
        Http,
        |c| shown(c.http.handshake_within),
        "Time limit for the TLS handshake of an API client.",
    )
    .default("5s"),
    Setting::new(
        "limits.kv_max_value_size",
        Kind::Integer,
        Http,
        |c| json!(c.http.max_value_bytes),
        "The largest value in the key-value store, in bytes; at most 4 MiB less 64 KiB.",
    )
    .default("524288"),
    Setting::new(
        "limits.txn_max_req_len",
        Kind::Integer,
        Http,
        |c| json!(c.http.max_txn_bytes),
        "The largest transaction, in bytes; limits.kv_max_value_size if that is larger.",
    )
    .default("524288"),
    Setting::new(
        "default_query_time",
        Kind::Duration,
        Http,
        |c| shown(c.http.default_wait),
        "How long a blocking query waits if it does not say.",
    )
    .flag("default-query-time")
    .default("300s"),
    Setting::new(
        "max_query_time",
        Kind::Duration,
        Http,
        |c| shown(c.http.max_wait),
        "The longest time that a blocking query waits.",
    )
    .flag("max-query-time")
    .default("600s"),
    Setting::new(
        "enable_debug",
        Kind::Switch,
        Http,
        |c| json!(c.http.enable_debug),
        "Serve profiles of processor time and memory at /debug/pprof/.",
    )
    .default("false"),
    Setting::new(
        "discovery_max_stale",
        Kind::Duration,
        Http,
        |c| shown(c.http.discovery_max_stale),
        "How old an answer about nodes and services may be if the query does not say; then any \
         server may answer. 0s: only the leader answers.",
    )
    .default("0s"),
    Setting::new(
        "unix_sockets.user",
        Kind::Text,
        Http,
        |c| json!(c.unix_sockets.user),
        "Owner of the API's unix sockets: a name or an id.",
    ),
    Setting::new(
        "unix_sockets.group",
        Kind::Text,
        Http,
        |c| json!(c.unix_sockets.group),
        "Group of the API's unix sockets: a name or an id.",
    ),
    Setting::new(
        "unix_sockets.mode",
        Kind::Text,
        Http,
        |c| json!(c.unix_sockets.mode.map(|mode| format!("{mode:04o}"))),
        "Permissions of the API's unix sockets, as octal digits such as 0660.",
    ),
];
