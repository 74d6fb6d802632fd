//! Describes for the operator what the catalog has rejected in one sync.

use quorate_base::types::{ErrorKind, short_list};

use super::batch::{Batch, Mark};
use super::denied::{Denials, Denied};
use super::table::Table;

/// The rejected writes of one sync.
#[derive(Debug, Default)]
pub(super) struct Rejections {
    /// One for each write.
    pub(super) lines: Vec<String>,
    /// Those that ACLs have denied.
    pub(super) denied: Denials,
}

impl Rejections {
    /// Adds a batch with the servers' error. `waiting` more changes were postponed with it.
    pub(super) fn add(
        &mut self,
        table: &Table,
        batch: &Batch,
        (why, kind): (&str, Option<ErrorKind>),
        waiting: usize,
    ) {
        let denied = kind.and_then(|kind| Denied::new(kind, batch, table));
        let cause = denied.as_ref().map(|it| format!(" ({})", it.cause()));
        let mut line = format!(
            "{}: {why}{}",
            named(table, batch),
            cause.unwrap_or_default()
        );
        if let Some(service) = withheld_service(table, batch) {
            line = format!("{line}; {service} has failed, so it is kept out of the catalog");
        }
        let failure = table.refused_node_failure().map(|row| &row.check.id);
        if (batch.marks.iter())
            .any(|mark| matches!(mark, Mark::Check(id, _) if Some(id) == failure))
        {
            line = format!(
                "{line}; it is critical, so the node's services are kept out of the catalog"
            );
        }
        let mut at = (self.lines.len(), self.denied.len());
        if waiting > 0 {
            // Only the first lines are shown, and this one stands for many.
            (line, at) = (format!("{line} ({waiting} more changes wait)"), (0, 0));
        }
        if let Some(denied) = denied {
            self.denied.insert(at.1, (line.clone(), denied));
        }
        self.lines.insert(at.0, line);
    }
}

/// Leaves out a service that was sent with its check's token, because its own is not at fault.
fn named(table: &Table, batch: &Batch) -> String {
    let names = batch.marks.iter().filter_map(|mark| match mark {
        Mark::Node(_) => Some("node".to_owned()),
        Mark::Service(id, _) | Mark::GoneService(id) => {
            let row = table.services.get(id);
            let is_own = row.is_none_or(|it| table.has_token_of(&it.caller, &batch.caller));
            is_own.then(|| format!("service {id}"))
        }
        Mark::Check(id, _) | Mark::GoneCheck(id) => Some(format!("check {id}")),
    });
    short_list(names)
}

fn withheld_service<'a>(table: &'a Table, batch: &Batch) -> Option<&'a str> {
    batch.marks.iter().find_map(|mark| {
        let Mark::Check(id, _) = mark else {
            return None;
        };
        let service = &table.checks.get(id)?.check.service_id;
        table.withholding_check(table.services.get(service)?)?;
        Some(service.as_str())
    })
}
