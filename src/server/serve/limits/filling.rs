//! Warns of a state that is nearly full, and says who has filled it.

use quorate_api::limits::{Report, Scope};
use quorate_api::warnings::Warnings;
use quorate_base::types::bytes;
use quorate_base::types::{Warning, WarningCode};
use quorate_state::limits::callers::Addition;
use quorate_state::limits::quota::{TOP_WRITER_PERCENT, Thresholds, WARNING_PERCENT};

use super::is_shared;
use crate::serve::local::Local;

/// How much of a prefix a warning shows.
const PREFIX_CHARS_MAX: usize = 200;
/// How many callers a warning names.
const NAMED_MAX: usize = 3;

/// Paces the reports, each of which visits all keys. While the state's size stays about the same, the
/// time between them doubles.
#[derive(Default)]
pub(super) struct Filling {
    /// The state's size at its last notable change.
    bytes: usize,
    polls_since: usize,
}

impl Filling {
    /// Sets both warnings.
    pub(super) async fn poll(&mut self, local: &Local, warnings: &Warnings) {
        let (bytes, quota) = local.size_and_quota();
        let thresholds = Thresholds::new(quota);
        if bytes <= thresholds.percent(WARNING_PERCENT) {
            *self = Self::default();
            warnings.set(WarningCode::StateNearlyFull, None);
            warnings.set(WarningCode::StateFilledBy, None);
            return;
        }
        warnings.set(
            WarningCode::StateNearlyFull,
            Some(nearly_full(bytes, thresholds)),
        );
        if self.bytes.abs_diff(bytes) > thresholds.percent(1) {
            *self = Self {
                bytes,
                polls_since: 0,
            };
        }
        self.polls_since += 1;
        if self.polls_since.is_power_of_two()
            && let Ok(report) = local.limits(Scope::Cluster).await
        {
            warnings.set(WarningCode::StateFilledBy, filled_by(&report));
        }
    }
}

fn nearly_full(bytes: usize, thresholds: Thresholds) -> Warning {
    let percent = bytes / thresholds.percent(1).max(1);
    let quota = bytes::format(thresholds.quota);
    let effect = match thresholds.refused_at(bytes) {
        Some(refused) => format!(", so {refused}"),
        None => format!("; refusals begin at {TOP_WRITER_PERCENT} %"),
    };
    Warning::new(
        format!("the state takes {percent} % of the quota of {quota}{effect}"),
        "Run `quorate operator limits show` to see what takes the room. If that data is needed, raise the \
         quota with `quorate operator limits set -quota=SIZE`, or give the servers more memory.",
    )
}

/// Names the top writers, and the prefix that holds most of the state.
fn filled_by(report: &Report) -> Option<Warning> {
    let least = Thresholds::new(report.quota).top_writer_bytes();
    let top_writers = report
        .additions
        .iter()
        .filter(|addition| addition.bytes >= least);
    let mut found: Vec<String> = top_writers.take(NAMED_MAX).map(describe).collect();
    let mut advice =
        "If a program has run away, stop it, or slow it down with `quorate operator limits set \
        -write-rate=1` and `-accessor-id=ID` or `-node=NAME`."
            .to_owned();
    if let Some(prefix) = report
        .prefixes
        .first()
        .filter(|prefix| prefix.bytes > report.bytes / 2)
    {
        let name = prefix.name.escape_debug().to_string();
        let is_cut = name.chars().nth(PREFIX_CHARS_MAX).is_some();
        let rest = if is_cut { " (shortened)" } else { "" };
        found.push(format!(
            "most of the state is under the prefix {name:.PREFIX_CHARS_MAX$}{rest}"
        ));
        advice += " If nobody needs those keys, `quorate kv delete -recurse PREFIX` deletes them for good.";
        advice.extend(prefix.slash_note().map(|note| format!(" {note}")));
    }
    (!found.is_empty()).then(|| Warning::new(found.join("; "), advice))
}

fn describe(addition: &Addition) -> String {
    let Addition {
        accessor,
        node,
        part,
        bytes,
    } = addition;
    let added = format!(
        "has lately added {} of {}",
        bytes::format(*bytes),
        part.as_str()
    );
    if is_shared(accessor) {
        format!("the node {node} {added}")
    } else {
        format!("the token {accessor} at the node {node} {added}")
    }
}
