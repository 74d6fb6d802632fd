//! Watch definitions: what to watch in the cluster, and which handler to call on a change. Used by
//! the `watch` command and the `watches` setting. Types, fields and error messages match Consul's.

use std::time::Duration;

use quorate_base::acl::Secret;
use quorate_base::types::Loose;
use serde_json::{Value, json};

use super::check::headers;
use super::probe::{HttpProbe, ProbeTls};
use super::{DefinitionError, reject_unknown_fields};

/// The default timeout of an HTTP handler.
const HANDLER_TIMEOUT: Duration = Duration::from_secs(10);

/// The shortest interval between queries that bring no news. Chosen: no load, and little delay.
const IDLE_QUERY_MIN: Duration = Duration::from_secs(1);

/// The data that a watch monitors, as the user specified it. `kind` determines which of the other
/// fields apply.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Watched {
    /// The watch type: `key`, `keyprefix`, `services`, `nodes`, `service`, `checks` or `event`.
    pub kind: String,
    /// The key.
    pub key: String,
    /// The prefix of the keys.
    pub prefix: String,
    /// The service.
    pub service: String,
    /// Tags that an instance must have.
    pub tags: Vec<String>,
    /// Only instances whose checks pass.
    pub passing_only: bool,
    /// Only checks in this state.
    pub state: String,
    /// Only events with this name.
    pub name: String,
    /// A filter expression that each element must match.
    pub filter: String,
    /// Whether stale reads from any server are allowed.
    pub is_stale: bool,
    /// The datacenter to query; empty for the agent's own.
    pub datacenter: String,
}

/// The API request that a watch polls. The caller adds `?index` to make the request wait until the
/// data changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Question {
    /// The endpoint.
    pub path: &'static str,
    /// The path after the endpoint, such as a key or a service name.
    pub rest: String,
    /// The query parameters. A parameter with an empty value is sent without `=`.
    pub params: Vec<(&'static str, String)>,
}

impl Watched {
    /// Builds the API request for this watch.
    ///
    /// # Errors
    /// A field is missing, or the type is unknown.
    pub fn question(&self) -> Result<Question, String> {
        let needed = |value: &String, text: &str| match value.as_str() {
            "" => Err(text.to_owned()),
            value => Ok(value.to_owned()),
        };
        let (path, mut rest) = match self.kind.as_str() {
            "" => return Err("Watch type must be specified".to_owned()),
            "key" => {
                let key = needed(&self.key, "Must specify a single key to watch")?;
                ("/v1/kv/", key)
            }
            "keyprefix" => {
                let prefix = needed(&self.prefix, "Must specify a single prefix to watch")?;
                ("/v1/kv/", prefix)
            }
            "services" => ("/v1/catalog/services", String::new()),
            "nodes" => ("/v1/catalog/nodes", String::new()),
            "service" => {
                let service = needed(&self.service, "Must specify a single service to watch")?;
                ("/v1/health/service/", service)
            }
            "checks" if !self.service.is_empty() && !self.state.is_empty() => {
                return Err("Cannot specify service and state".to_owned());
            }
            "checks" if !self.service.is_empty() => ("/v1/health/checks/", self.service.clone()),
            "checks" if self.state.is_empty() => ("/v1/health/state/", "any".to_owned()),
            "checks" => ("/v1/health/state/", self.state.clone()),
            "event" => ("/v1/event/list", String::new()),
            other => return Err(format!("Unsupported watch type: {other}")),
        };
        // Keys have no leading slash, but users often write one.
        if path == "/v1/kv/" && rest.starts_with('/') {
            rest.remove(0);
        }
        Ok(Question {
            path,
            rest,
            params: self.params(),
        })
    }

    fn params(&self) -> Vec<(&'static str, String)> {
        let mut params = Vec::new();
        let mut add = |is_meant: bool, name, value: &str| {
            if is_meant {
                params.push((name, value.to_owned()));
            }
        };
        add(self.kind == "keyprefix", "recurse", "");
        add(self.passing_only, "passing", "1");
        add(self.is_stale, "stale", "");
        for tag in &self.tags {
            add(true, "tag", tag);
        }
        add(!self.datacenter.is_empty(), "dc", &self.datacenter);
        add(!self.filter.is_empty(), "filter", &self.filter);
        add(!self.name.is_empty(), "name", &self.name);
        params
    }

    /// Converts an API response to the JSON that the watch's handler expects. For a `key` watch,
    /// unwraps the single entry from its list. Every key has a `Session`, which is empty unless the
    /// key is locked.
    fn shape(&self, answer: Value) -> Value {
        match (self.kind.as_str(), answer) {
            (kind @ ("key" | "keyprefix"), Value::Array(mut keys)) => {
                for key in keys.iter_mut().filter_map(Value::as_object_mut) {
                    key.entry("Session").or_insert_with(|| json!(""));
                }
                match kind {
                    "key" => keys.pop().unwrap_or(Value::Null),
                    _ => Value::Array(keys),
                }
            }
            (_, other) => other,
        }
    }
}

/// The latest response of a watch.
#[derive(Debug, Default)]
pub struct Seen {
    index: u64,
    answer: Option<Value>,
}

impl Seen {
    /// The index to pass to the next blocking query; 0 for the first query.
    pub const fn index(&self) -> u64 {
        self.index
    }

    /// How long to pause after a query that brought no news. `asked` is the index that it sent. A
    /// query that does not block would otherwise be repeated in a busy loop.
    pub const fn pause(&self, asked: u64, took: Duration) -> Duration {
        if self.index > asked {
            return Duration::ZERO;
        }
        IDLE_QUERY_MIN.saturating_sub(took)
    }

    /// Compares an API response with the previous response, and remembers the new response for the
    /// next call. Returns the JSON to pass to the watch's handler, or `None` if nothing changed.
    pub fn news(&mut self, watched: &Watched, index: u64, answer: Value) -> Option<Value> {
        if self.answer.is_some() && index == self.index {
            return None;
        }
        let known = std::mem::replace(&mut self.index, index);
        if index < known {
            // Start over: a lower index means that the cluster's state was replaced, for example by
            // a snapshot restore.
            self.index = 0;
        }
        let answer = watched.shape(answer);
        if self.answer.as_ref() == Some(&answer) {
            return None;
        }
        self.answer = Some(answer.clone());
        Some(if watched.kind == "event" {
            since(known, answer)
        } else {
            answer
        })
    }
}

/// Returns the user events that the watch has not delivered yet. `known` identifies the last
/// delivered event (see `index_of`). If that event is no longer in `events`, returns all of
/// `events`.
fn since(known: u64, events: Value) -> Value {
    let Value::Array(events) = events else {
        return events;
    };
    let is_known = |event: &Value| {
        let id = event.get("ID").and_then(Value::as_str).unwrap_or_default();
        index_of(id) == Some(known)
    };
    let past = events.iter().position(is_known).map_or(0, |at| at + 1);
    events.into_iter().skip(past).collect()
}

/// Converts a user event's UUID to the `index` that identifies the event in a blocking query. The
/// index is the XOR of the UUID's two halves.
fn index_of(id: &str) -> Option<u64> {
    let (high, low) = uuid::Uuid::try_parse(id).ok()?.as_u64_pair();
    Some(high ^ low)
}

/// What is called when the response changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Handler {
    /// Runs a program with arguments, and writes the watched data to its standard input as JSON.
    Program(Vec<String>),
    /// Sends the watched data to a URL as JSON.
    Http {
        /// The request.
        request: HttpProbe,
        /// The request timeout.
        within: Duration,
    },
}

/// A watch in a configuration file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WatchDefinition {
    /// What is watched.
    pub watched: Watched,
    /// The handler to call on a change.
    pub handler: Handler,
    /// Empty for the agent's default token.
    pub token: Secret,
}

impl WatchDefinition {
    /// Parses one entry of the `watches` setting. `shell` runs a `handler` script.
    ///
    /// # Errors
    /// A field is missing or invalid. Messages match Consul's where it has an equivalent error.
    pub fn read(mut from: Loose, shell: &str) -> Result<Self, DefinitionError> {
        let token = from.text("token")?.as_str().into();
        let watched = Watched {
            kind: from.text("type")?,
            key: from.text("key")?,
            prefix: from.text("prefix")?,
            service: from.text("service")?,
            tags: from.texts("tag")?,
            passing_only: from.flag("passingonly")?,
            state: from.text("state")?,
            name: from.text("name")?,
            filter: from.text("filter")?,
            is_stale: from.flag("stale")?,
            datacenter: from.text("datacenter")?,
        };
        watched.question().map_err(DefinitionError::Invalid)?;
        let handler = handler(&mut from, shell)?;
        reject_unknown_fields(&from)?;
        Ok(Self {
            watched,
            handler,
            token,
        })
    }
}

fn handler(from: &mut Loose, shell: &str) -> Result<Handler, DefinitionError> {
    let kind = from.text("handler_type")?;
    let script = from.text("handler")?;
    let args = from.texts("args")?;
    let http = from.object("http_handler_config")?;
    match (kind.as_str(), script.is_empty(), args.is_empty(), http) {
        ("http", true, true, Some(http)) => http_handler(http),
        ("http", true, true, None) => Err(DefinitionError::invalid(
            "Handler type 'http' requires 'http_handler_config' to be set",
        )),
        ("" | "script", true, false, _) => Ok(Handler::Program(args)),
        ("" | "script", false, true, _) => {
            let shell = [shell, "-c", &script].map(str::to_owned);
            Ok(Handler::Program(shell.into()))
        }
        ("" | "script", true, true, _) => {
            Err(DefinitionError::invalid("Must define a watch handler"))
        }
        ("" | "script" | "http", ..) => {
            Err(DefinitionError::invalid("Only one watch handler allowed"))
        }
        (other, ..) => Err(DefinitionError::Invalid(format!(
            "Handler type '{other}' not recognized"
        ))),
    }
}

fn http_handler(mut from: Loose) -> Result<Handler, DefinitionError> {
    let url = from.text("path")?;
    if url.is_empty() {
        return Err(DefinitionError::invalid("Requires 'path' to be set"));
    }
    let method = from.text("method")?;
    let handler = Handler::Http {
        request: HttpProbe {
            url,
            method: if method.is_empty() {
                "POST".to_owned()
            } else {
                method
            },
            headers: headers(from.take("header"))?,
            tls: ProbeTls {
                skips_verify: from.flag("tls_skip_verify")?,
                ..ProbeTls::default()
            },
            ..HttpProbe::default()
        },
        within: from.duration("timeout")?.unwrap_or(HANDLER_TIMEOUT),
    };
    reject_unknown_fields(&from)?;
    Ok(handler)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(block: Value) -> Result<WatchDefinition, String> {
        let read = Loose::new(block).map_err(DefinitionError::from);
        read.and_then(|block| WatchDefinition::read(block, "/bin/sh"))
            .map_err(|error| error.to_string())
    }

    #[test]
    fn watch_parses_target_and_handler() {
        let watch = read(json!({
            "type": "service", "service": "web", "tag": "a", "passingonly": true,
            "args": ["/bin/reload", "web"]
        }))
        .unwrap();
        let question = watch.watched.question().unwrap();
        assert_eq!(
            (question.path, &*question.rest),
            ("/v1/health/service/", "web")
        );
        let params = [("passing", "1".to_owned()), ("tag", "a".to_owned())];
        assert_eq!(question.params, params);
        let program = ["/bin/reload", "web"].map(str::to_owned);
        assert_eq!(watch.handler, Handler::Program(program.into()));
        let watch = read(json!({
            "type": "key", "key": "a", "handler_type": "http",
            "http_handler_config": {"path": "http://127.0.0.1/", "timeout": "1s"}
        }))
        .unwrap();
        let Handler::Http { request, within } = watch.handler else {
            panic!("{watch:?}")
        };
        assert_eq!((&*request.method, within.as_secs()), ("POST", 1));
    }

    #[test]
    fn invalid_watch_gives_consul_error_text() {
        for (block, why) in [
            (json!({}), "Watch type must be specified"),
            (json!({"type": "key"}), "Must specify a single key to watch"),
            (json!({"type": "nodes"}), "Must define a watch handler"),
            (
                json!({"type": "x", "args": ["a"]}),
                "Unsupported watch type: x",
            ),
            (
                json!({"type": "nodes", "args": ["a"], "handler": "b"}),
                "Only one watch handler allowed",
            ),
            (
                json!({"type": "nodes", "args": ["a"], "handler_type": "x"}),
                "Handler type 'x' not recognized",
            ),
            (
                json!({"type": "nodes", "args": ["a"], "kye": "x"}),
                "json: unknown field \"kye\"",
            ),
        ] {
            assert_eq!(read(block), Err(why.to_owned()));
        }
    }

    #[test]
    fn key_watch_drops_a_leading_slash_and_delivers_go_s_json() {
        let block = json!({"type": "keyprefix", "prefix": "/", "handler": "true"});
        let watch = WatchDefinition::read(Loose::new(block).unwrap(), "bash").unwrap();
        let program = ["bash", "-c", "true"].map(str::to_owned);
        assert_eq!(watch.handler, Handler::Program(program.into()));
        assert_eq!(watch.watched.question().unwrap().rest, "");
        let mut seen = Seen::default();
        assert_eq!(seen.news(&watch.watched, 1, Value::Null), Some(Value::Null));
        let keys = seen.news(&watch.watched, 2, json!([{"Key": "a"}, {"Session": "s"}]));
        let expected = json!([{"Key": "a", "Session": ""}, {"Session": "s"}]);
        assert_eq!(keys, Some(expected));
        let watch = read(json!({"type": "key", "key": "/app/k", "args": ["true"]})).unwrap();
        assert_eq!(watch.watched.question().unwrap().rest, "app/k");
    }

    #[test]
    fn only_changed_results_are_delivered() {
        let nodes = Watched {
            kind: "nodes".to_owned(),
            ..Watched::default()
        };
        let mut seen = Seen::default();
        assert_eq!(seen.news(&nodes, 5, json!([1])), Some(json!([1])));
        assert_eq!(seen.news(&nodes, 5, json!([2])), None);
        assert_eq!(seen.news(&nodes, 6, json!([1])), None);
        assert_eq!(seen.news(&nodes, 7, json!([2])), Some(json!([2])));
        assert_eq!(seen.news(&nodes, 3, json!([3])), Some(json!([3])));
        assert_eq!(seen.index(), 0);
    }

    #[test]
    fn query_that_returns_early_without_progress_is_followed_by_a_pause() {
        let mut seen = Seen::default();
        let took = Duration::from_millis(100);
        let mut pause_after = |index, took| {
            let asked = seen.index();
            seen.news(&Watched::default(), index, json!([]));
            seen.pause(asked, took).as_millis()
        };
        assert_eq!(
            [5, 5, 6, 3, 0].map(|index| pause_after(index, took)),
            [0, 900, 0, 900, 900]
        );
        assert_eq!(pause_after(0, Duration::from_mins(5)), 0);
    }

    #[test]
    fn only_new_events_are_delivered() {
        let events = Watched {
            kind: "event".to_owned(),
            ..Watched::default()
        };
        let event =
            |last: u8| json!({"ID": format!("00000000-0000-0000-0000-0000000000{last:02x}")});
        let mut seen = Seen::default();
        assert!(seen.news(&events, 1, json!([event(1)])).is_some());
        let told = seen.news(&events, 3, json!([event(1), event(2), event(3)]));
        assert_eq!(told, Some(json!([event(2), event(3)])));
    }
}
