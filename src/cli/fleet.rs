//! The rows of `status` about all agents: their versions, and their warnings by cause.

use quorate_api::fleet::{Fleet, LEFT_SHOWN_FOR, NodeCount, WarningGroup};
use quorate_base::types::short_list;

/// A label, and the text beside it.
pub(super) type Row = (&'static str, String);

const UNKNOWN_ADVICE: &str = "To do: If this lasts for two minutes, check that they reach the server \
    port (8300).";

pub(super) fn version_rows(fleet: &Fleet) -> Vec<Row> {
    let versions = fleet.versions.iter().rev();
    let versions = short_list(versions.map(|(version, count)| format!("{count} on {version}")));
    let mut rows = Vec::new();
    if fleet.agents > 0 {
        rows.push(("Agents", format!("{} running: {versions}", fleet.agents)));
    }
    if fleet.filtered {
        rows.push((
            "Unknown",
            "ACLs hide agents from this token, which lacks node:read".to_owned(),
        ));
    }
    rows
}

/// No warning, because a scale-in looks the same as a restart that has failed.
pub(super) fn left_row(left: &NodeCount) -> Option<Row> {
    let (who, minutes) = (
        names(left.count, &left.nodes),
        LEFT_SHOWN_FOR.as_secs() / 60,
    );
    (left.count > 0).then(|| ("Left", format!("{who}, within the last {minutes} minutes")))
}

/// The warnings of the agent `own` with the codes in `shown` are on the screen already. Its last report
/// may have an older text, so texts are not compared.
pub(super) fn problem_rows(fleet: &Fleet, own: &str, shown: &[&str]) -> Vec<Row> {
    let mut rows = Vec::new();
    if fleet.unknown.count > 0 {
        let who = names(fleet.unknown.count, &fleet.unknown.nodes);
        rows.push(("Unknown", format!("no report from {who}")));
        rows.push(("", UNKNOWN_ADVICE.to_owned()));
    }
    for group in &fleet.warnings {
        let heading = heading(group);
        if author(group) != own || !shown.contains(&group.code.as_str()) {
            rows.push(("Warning", heading));
            rows.extend(quote(group));
        } else if group.count > 1 {
            rows.push(("Warning", format!("{heading} (see above)")));
        }
    }
    rows
}

pub(super) fn note_rows(notes: &[WarningGroup]) -> Vec<Row> {
    let mut rows = Vec::new();
    for group in notes {
        rows.push(("Note", heading(group)));
        rows.extend(quote(group));
    }
    rows
}

fn heading(group: &WarningGroup) -> String {
    format!("{} on {}", group.code, names(group.count, &group.nodes))
}

/// The agent whose texts a group has.
fn author(group: &WarningGroup) -> &str {
    group.nodes.first().map_or("", String::as_str)
}

/// Any node can write these texts, so each row names its author.
fn quote(group: &WarningGroup) -> Vec<Row> {
    let author = author(group);
    let mut lines = vec![format!("{author} says: {}", group.message)];
    if !group.hint.is_empty() {
        lines.push(format!("{author} advises: {}", group.hint));
    }
    if let Some(other) = group.nodes.get(1) {
        lines.push(format!(
            "The others may differ; see `quorate status -node={other}`."
        ));
    }
    lines.iter().map(|line| ("", single_spaced(line))).collect()
}

/// With padding, a text that wraps could look like a row of its own.
pub(super) fn single_spaced(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn names(count: usize, first: &[String]) -> String {
    let named = first.join(", ");
    match count {
        1 => named,
        _ if count == first.len() => format!("{count} agents: {named}"),
        _ => format!("{count} agents, such as {named}"),
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::types::{ListedWarning, Warning, WarningCode};

    use super::*;

    #[test]
    fn only_the_answering_agents_own_warning_is_not_repeated() {
        let warning = ListedWarning::new(WarningCode::DiskSlow, Warning::new("older text", ""));
        let mut fleet = Fleet::default();
        fleet.add("s1", "0.9.0", Some(&[warning]));
        assert_eq!(problem_rows(&fleet, "s1", &["disk-slow"]), []);
        for (own, shown) in [("s2", "disk-slow"), ("s1", "udp-blocked")] {
            let rows = problem_rows(&fleet, own, &[shown]);
            assert_eq!(rows[1].1, "s1 says: older text");
        }
    }
}
