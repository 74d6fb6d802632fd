//! Alias checks for services of other nodes.

use std::sync::Arc;
use std::time::Duration;

use quorate_state::NodeItems;
use tokio::time::sleep;

use super::{CatalogFor, Outcome, Services};
use crate::alias::state_of;

/// Backoff after a failed catalog query.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// Runs the alias check `id`, which mirrors the health that the catalog reports for `service` on
/// `node`. If `service` is empty, the check mirrors the node itself. Never returns.
#[expect(clippy::infinite_loop, reason = "it ends by being dropped")]
pub(super) async fn follow(
    services: &Services,
    run: u64,
    id: &str,
    node: &str,
    service: &str,
    catalog: &CatalogFor,
) {
    let mut seen = None;
    loop {
        let caller = services.read(|table| {
            let row = table.checks.get(id);
            row.map(|row| table.tokens.identify(&row.caller))
        });
        match catalog(caller.unwrap_or_default())
            .look(node.to_owned(), seen)
            .await
        {
            Ok((index, found)) => {
                seen = Some(index);
                services.report(run, id, &evaluate(found.as_ref(), node, service));
            }
            Err(why) => {
                seen = None;
                let why = format!("Failure checking aliased node or service: {why}");
                services.report(run, id, &Outcome::critical(why));
                sleep(RETRY_AFTER).await;
            }
        }
    }
}

fn evaluate(found: Option<&NodeItems>, node: &str, service: &str) -> Outcome {
    let Some(found) = found else {
        return Outcome::critical(format!("node {node} could not be found"));
    };
    let mut known = found.services.iter();
    let exists = known.any(|entry| entry.service.id == service);
    let checks = found.checks.iter().map(|entry| Arc::clone(&entry.check));
    let (health, output) = state_of(service, exists, node, &checks.collect::<Vec<_>>());
    Outcome { health, output }
}
