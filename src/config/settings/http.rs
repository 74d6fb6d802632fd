//! Settings of the HTTP API and the web page.

use std::time::Duration;

use serde_json::json;

use super::field::Plain as _;
use super::needs::{HTTPS_PORT, UNIX_SOCKET, WEB_PAGE};
use super::reader::{Reader, duration};
use crate::WRITE_BYTES_MAX;
use crate::network::parse_network;

/// Upper bound for the settings that limit the size of KV values and transactions. A key and its
/// value must fit in one raft command, so this leaves 64 KiB for the key.
const VALUE_BYTES_MAX: usize = WRITE_BYTES_MAX - (64 << 10);

settings! {
    /// Serve the web page. Enabled by default with -dev.
    "ui_config.enabled" => ui.enabled = has_page,
        flag("ui"), default("false"), was(&["ui"]), dev("true");

    /// Path of the web page: letters, digits, -, _ and /.
    "ui_config.content_path" => ui.content_path = |it| it.parse(content_path),
        flag("ui-content-path"), default("/ui/"), was(&["ui_content_path"]), needs(&[WEB_PAGE]);

    /// Name of this cluster on the web page.
    "ui_config.label" => ui.label, needs(&[WEB_PAGE]);

    /// Headers added to every response of the API and the web page, such as
    /// Access-Control-Allow-Origin. They don't replace the agent's own headers.
    "http_config.response_headers" => http.response_headers = |it| it.map(header);

    /// API path prefixes to block, such as /v1/agent/self.
    "http_config.block_endpoints" => http.block_endpoints = |it| it.list(path_prefix),
        weaker_if_empty;

    /// Networks whose clients may write through the API, such as 127.0.0.0/8. Other clients, and
    /// those of unix sockets, may only read. By default, all clients may write.
    "http_config.allow_write_http_from" => http.allow_write_from =
        |reader| reader.list(parse_network),
        flag("allow-write-http-from"), weaker_if_empty;

    /// Host names under which a browser may use an API that needs no token. Other names are refused,
    /// because a web page can point its own name at this agent.
    "http_config.allowed_hosts" => http.allowed_hosts, reloaded;

    /// Answer requests with ?cached from the agent's cache.
    "http_config.use_cache" => http.use_cache, default("true");

    /// Time limit for the head of a request, from its first byte. At least 1s.
    "http_config.read_header_timeout" => http.read_header_timeout = |it| timeout(it, 1), default("10s");

    /// Time limit for the body of a request, unless that is a snapshot. At least 1s.
    "http_config.read_timeout" => http.read_timeout = |it| timeout(it, 1), default("30s");

    /// How long a client may accept nothing of a response. The wait of a blocking query does not
    /// count. At least 1s.
    "http_config.write_timeout" => http.write_timeout = |it| timeout(it, 1), default("30s");

    /// How long a connection may stay idle. Go's clients give one up after 90s, and should do so
    /// first. At least 10s.
    "http_config.idle_timeout" => http.idle_timeout = |it| timeout(it, 10), default("120s");

    /// Maximum size of a request's body in bytes, except for values, transactions and snapshots.
    "limits.http_max_request_body_size" => http.max_body_bytes = size, default("524288"),
        zero_is_default;

    /// Maximum number of API connections from one address with one token. 0 means no limit.
    "limits.http_max_conns_per_client" => http.max_conns_per_client = |it| it.limit::<usize>(),
        default("200"), reloaded;

    /// Time limit for the TLS handshake of an API client.
    "limits.https_handshake_timeout" => http.handshake_within, default("5s"), needs(&[HTTPS_PORT]);

    /// Maximum size of a value in the key-value store, in bytes; at most 4 MiB minus 64 KiB.
    "limits.kv_max_value_size" => http.max_value_bytes = size, default("524288");

    /// Maximum size of a transaction, in bytes. Raised to limits.kv_max_value_size if that is
    /// larger.
    "limits.txn_max_req_len" => http.max_txn_bytes = size, default("524288");

    /// How long a blocking query waits if it has no wait parameter.
    "default_query_time" => http.default_wait, flag("default-query-time"), default("300s");

    /// Maximum time that a blocking query waits.
    "max_query_time" => http.max_wait, flag("max-query-time"), default("600s");

    /// Serve CPU and memory profiles at /debug/pprof/.
    "enable_debug" => http.enable_debug, default("false"), dev("true");

    /// Maximum staleness of node and service data for queries that specify no consistency mode.
    /// Above 0s, any server may answer them; with 0s, only the leader does.
    "discovery_max_stale" => http.discovery_max_stale, default("0s");

    /// Owner of the API's unix sockets: a name or an id.
    "unix_sockets.user" => unix_sockets.user, weaker_if_empty, needs(&[UNIX_SOCKET]);

    /// Group of the API's unix sockets: a name or an id.
    "unix_sockets.group" => unix_sockets.group, weaker_if_empty, needs(&[UNIX_SOCKET]);

    /// Permissions of the API's unix sockets, as octal digits such as 0660.
    "unix_sockets.mode" => unix_sockets.mode = |it| it.parse(mode),
        written_as_string, show(|c| json!(c.unix_sockets.mode.map(|mode| format!("{mode:04o}")))),
        weaker_if_empty, needs(&[UNIX_SOCKET]);
}

/// Returns whether to serve the built-in web page. Setting `ui_config.dir` also enables the page,
/// since the operator evidently wants a UI.
fn has_page(it: &mut Reader<'_>) -> Option<bool> {
    Some(bool::read(it)? || it.merged.text("ui_config.dir").is_some())
}

fn timeout(it: &mut Reader<'_>, least_seconds: u64) -> Option<Duration> {
    it.parse_required(|text| {
        let limit = Some(duration(text)?).filter(|limit| limit.as_secs() >= least_seconds);
        limit.ok_or_else(|| format!("is less than {least_seconds}s"))
    })
}

fn content_path(text: &str) -> Result<String, &'static str> {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '/');
    let parts: Vec<&str> = text.split('/').filter(|part| !part.is_empty()).collect();
    let is_version = |part: &str| {
        let digits = part.strip_prefix('v').unwrap_or_default();
        !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit())
    };
    if !text.chars().all(is_valid) {
        Err("may contain only letters, digits, -, _ and /")
    } else if parts.first().is_none_or(|part| is_version(part)) {
        Err("conflicts with the API's paths; use another path, such as /ui/")
    } else {
        Ok(format!("/{}/", parts.join("/")))
    }
}

fn header(name: &str, value: &str) -> Result<String, String> {
    let is_in_name = |b: u8| b.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&b);
    if name.is_empty() || !name.bytes().all(is_in_name) || value.chars().any(char::is_control) {
        return Err(format!(
            "is not valid for header {name:?}: the name or the value has an invalid character"
        ));
    }
    Ok(value.to_owned())
}

/// Parses an entry of `http_config.block_endpoints`, the API path prefixes to block. The entry must
/// start with a slash. This rules out the empty prefix, which would block every path.
fn path_prefix(text: &str) -> Result<String, &'static str> {
    let path = text.starts_with('/').then(|| text.to_owned());
    path.ok_or("is not an absolute path, such as /v1/agent/self")
}

/// Reads a size limit. If the limit exceeds `VALUE_BYTES_MAX`, warns and returns that maximum
/// instead.
fn size(it: &mut Reader<'_>) -> Option<usize> {
    let (key, given) = (it.setting.key, usize::read(it)?);
    if given > VALUE_BYTES_MAX {
        it.report.warn(format!(
            "{key} = {given} is too large; using the maximum of {VALUE_BYTES_MAX}"
        ));
    }
    Some(given.min(VALUE_BYTES_MAX))
}

fn mode(text: &str) -> Result<u32, &'static str> {
    let mode = u32::from_str_radix(text, 8).ok();
    mode.filter(|mode| *mode <= 0o7777)
        .ok_or("is not a valid file mode; use octal digits such as 0660")
}
