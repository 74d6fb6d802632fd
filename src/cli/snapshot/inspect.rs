//! `snapshot inspect`: summarizes a snapshot file. It needs no agent, and never prints KV values.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use quorate_api::archive::Archive;
use quorate_base::acl::Kind;
use quorate_base::host::run_blocking;
use quorate_base::types::encoded_len;
use quorate_http::archive::load_without_keys;
use quorate_state::{Answer, ChecksOf, PreparedRead, Query, SessionsOf, State};
use serde::Serialize;
use serde_json::json;

use crate::cli::format::Format;
use crate::cli::progress::reporting;
use crate::cli::table::columns;
use crate::cli::{Failure, World};

/// Verify a snapshot, and show how many entries of each type it has
///
/// For a snapshot of Consul, also shows what a restore imports and what it leaves out.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate snapshot inspect -kvdetails backup.snap")]
pub(in crate::cli) struct Inspect {
    /// A file, the URL of a backup, or a `backup.url` for its newest backup
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,

    #[command(flatten)]
    keys: super::stored::KeyOptions,

    #[command(flatten)]
    format: Format,

    /// Also show key-value storage usage by key prefix
    #[arg(long)]
    kvdetails: bool,

    /// Number of path segments in each key prefix [default: 2]
    #[arg(long, value_name = "N")]
    kvdepth: Option<usize>,

    /// Only count keys with this prefix in the details
    #[arg(long, value_name = "PREFIX")]
    kvfilter: Option<String>,
}

/// Counts a snapshot's entries, grouped by entry type or by key prefix. Each value is `(number of
/// entries, total encoded bytes)`.
#[derive(Debug, Default)]
struct Tally(BTreeMap<String, (usize, usize)>);

impl Inspect {
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let compressed = super::fetch(super::only(&self.files)?, None, &self.keys, world).await?;
        let invalid = |error| Failure::new(format!("Error reading snapshot: {error}"));
        // A duplicate shares the position in the file, and so shows how much was read.
        let file = compressed.get_ref().try_clone().ok();
        let progress = |time: Duration| {
            let position = file.as_ref().and_then(super::position);
            let part =
                position.map(|(read, all)| format!(": read {} of {} MiB", read >> 20, all >> 20));
            format!(
                "Verifying for {} s{}",
                time.as_secs(),
                part.unwrap_or_default()
            )
        };
        let has_details = self.kvdetails || self.kvdepth.is_some() || self.kvfilter.is_some();
        // The details count the keys that begin with `filter` by their first `depth` segments.
        let (filter, depth) = (self.kvfilter.unwrap_or_default(), self.kvdepth.unwrap_or(2));
        let (mut types, mut keys) = (Tally::default(), has_details.then(Tally::default));
        let reading = run_blocking(move || {
            let archive = load_without_keys(compressed, usize::MAX, &mut |entry| {
                types.add("KVS", [&entry]);
                if let Some(keys) = &mut keys
                    && entry.key.starts_with(&filter)
                {
                    let segments: Vec<_> = entry.key.split('/').take(depth).collect();
                    keys.add(&segments.join("/"), [&entry]);
                }
                Ok(())
            })?;
            Ok((archive, types, keys))
        });
        let read = reporting(&mut world.out, reading, progress).await;
        let read = read.unwrap_or_else(|| Err(io::Error::from(io::ErrorKind::Interrupted)));
        let (Archive { meta, state }, mut types, keys) = read.map_err(invalid)?;
        let (state, report) = state;
        add_types(&state, &mut types);
        if self.format.is_json() {
            let mut shown = json!({
                "Meta": meta, "Stats": types.json(), "TotalSize": types.total(),
                "StatsKV": keys.as_ref().map(Tally::json),
                "TotalSizeKV": keys.as_ref().map_or(0, Tally::total),
            });
            if let (Some(fields), Some(report)) = (shown.as_object_mut(), report) {
                fields.insert("Import".to_owned(), json!(report));
            }
            world.out.line(format!("{shown:#}"));
            return Ok(());
        }
        let head = [
            ("ID", meta.id),
            ("Size", meta.size.to_string()),
            ("Index", meta.index.to_string()),
            ("Term", meta.term.to_string()),
            ("Version", meta.version.to_string()),
        ];
        let mut tables = vec![
            columns(&head.map(|(name, value)| vec![name.to_owned(), value])),
            types.table("Type"),
        ];
        tables.extend(keys.map(|keys| keys.table("Key Name")));
        let tables = tables.iter().map(|lines| format!(" {}", lines.join("\n ")));
        world.out.line(tables.collect::<Vec<_>>().join("\n\n"));
        if let Some(report) = report {
            world.out.line(format!("\n{}", report.text().trim_end()));
        }
        Ok(())
    }
}

/// Counts all entries except keys by type. The type names match Consul's, so nodes, services and
/// checks all count as `Register`.
fn add_types(state: &State, tally: &mut Tally) {
    for query in [
        Query::Nodes,
        Query::Instances { service: None },
        Query::Checks(ChecksOf::State(None)),
        Query::Sessions(SessionsOf::All),
        Query::Coordinates { node: None },
        Query::Autopilot,
    ] {
        match state.query(&query).1 {
            Answer::Nodes(all) => tally.add("Register", all),
            Answer::Instances(all) => tally.add("Register", all.iter().map(|it| &it.service)),
            Answer::Checks(all) => tally.add("Register", all.iter().map(|it| &it.check)),
            Answer::Sessions(all) => tally.add("Session", all),
            Answer::Coordinates(all) => tally.add("CoordinateBatchUpdate", all),
            Answer::Autopilot(settings) => tally.add("Autopilot", settings),
            _ => {}
        }
    }
    for (kind, name) in [
        (Kind::Token, "ACLToken"),
        (Kind::Policy, "ACLPolicy"),
        (Kind::Role, "ACLRole"),
        (Kind::AuthMethod, "ACLAuthMethod"),
        (Kind::BindingRule, "ACLBindingRule"),
    ] {
        // Built-in objects that were never stored have the index 1.
        tally.add(
            name,
            state.acls().all(kind).filter(|it| it.modify_index > 1),
        );
    }
    let prepared = state.read_prepared(&PreparedRead::List);
    tally.add("PreparedQuery", prepared.unwrap_or_default().queries);
}

impl Tally {
    fn add(&mut self, name: &str, entries: impl IntoIterator<Item = impl Serialize>) {
        for entry in entries {
            let (count, bytes) = self.0.entry(name.to_owned()).or_default();
            *count += 1;
            *bytes += encoded_len(&entry);
        }
    }

    fn total(&self) -> usize {
        self.0.values().map(|(_, bytes)| bytes).sum()
    }

    fn largest_first(&self) -> impl Iterator<Item = (&String, &(usize, usize))> {
        let mut rows: Vec<_> = self.0.iter().collect();
        rows.sort_by_key(|(_, (_, bytes))| std::cmp::Reverse(*bytes));
        rows.into_iter()
    }

    fn json(&self) -> serde_json::Value {
        self.largest_first()
            .map(|(name, (count, bytes))| json!({"Name": name, "Sum": bytes, "Count": count}))
            .collect()
    }

    fn table(&self, title: &str) -> Vec<String> {
        let row = |cells: [&str; 3]| cells.map(str::to_owned).to_vec();
        let mut rows = vec![row([title, "Count", "Size"]), row(["----"; 3])];
        for (name, (count, bytes)) in self.largest_first() {
            rows.push(row([name, &count.to_string(), &size(*bytes)]));
        }
        rows.extend([row(["----"; 3]), row(["Total", "", &size(self.total())])]);
        columns(&rows)
    }
}

/// Bytes with a unit, such as `1.7KB`.
fn size(bytes: usize) -> String {
    let (unit, name) = match bytes {
        0..0x400 => return format!("{bytes}B"),
        0x400..0x10_0000 => (0x400, "KB"),
        _ => (0x10_0000, "MB"),
    };
    format!("{}.{}{name}", bytes / unit, bytes % unit * 10 / unit)
}
