//! `secure-join status`. It asks all datacenters, because those may share the secret file.

use std::error::Error;

use quorate_base::types::short_list;
use quorate_enrol::{PendingStep, Status};
use quorate_http::{Client, ClientError};
use quorate_pki::Step;

use super::{Out, table};

const STATUS: &str = "/v1/secure-join/status";
/// How much of a digest is shown: `sha256:` and 12 digits.
const DIGEST_CHARS: usize = 19;

/// The status of each datacenter that answers, and a line for each that does not or cannot be asked.
async fn ask(client: &Client) -> Result<(Vec<Status>, Vec<String>), ClientError> {
    let own: Status = client.get_json(STATUS, &[]).await?;
    let mut names: Vec<String> = client.get_json("/v1/catalog/datacenters", &[]).await?;
    let here = own.datacenter.clone();
    names.retain(|it| *it != here);
    names.sort();
    let (mut all, mut silent) = (vec![own], Vec::new());
    for name in &names {
        match client.get_json(STATUS, &[("dc", name)]).await {
            Ok(status) => all.push(status),
            Err(error) => silent.push(format!("{name} does not answer: {error}")),
        }
    }
    names.push(here);
    for status in all.iter().skip(1) {
        let hub = &status.datacenter;
        let beyond = status.linked.iter().filter(|it| !names.contains(it));
        silent.extend(beyond.map(|name| {
            format!(
                "{name} is linked to {hub} and not to this datacenter, so run the command in {hub}"
            )
        }));
    }
    Ok((all, silent))
}

/// Prints the status. Fails unless all servers that share the file answer, and have finished with it.
pub(super) async fn show(client: &Client, out: &mut Out) -> Result<(), Box<dyn Error>> {
    let (all, mut problems) = ask(client).await?;
    out.lines(lines(&all));
    let own_servers = all.iter().take(1).flat_map(|status| &status.servers);
    let answers = own_servers.filter(|server| server.error.is_none());
    // A server in the middle of a rotation has the newest file.
    let newest = answers
        .map(|server| &server.stage)
        .min_by_key(|stage| stage.step.next().is_none());
    let mut goal = newest.cloned().unwrap_or_default();
    if goal.step.next().is_some() {
        goal.step = Step::Done;
    }
    for (at, status) in all.iter().enumerate() {
        if at == 0 || !status.has_other_file(&goal) {
            problems.extend(status.awaited(&goal));
            problems.extend(
                status
                    .next
                    .map(|step| format!("{} {}", status.datacenter, describe(step))),
            );
        }
    }
    if goal.step == Step::Added {
        problems.push(
            "version 0.8 has begun a rotation; run `quorate secure-join rotate FILE`".to_owned(),
        );
    }
    if !problems.is_empty() {
        return Err(problems.join("; ").into());
    }
    if goal.step == Step::Done {
        out.line("All servers use the same secret file, and no rotation is under way.");
    }
    Ok(())
}

const fn describe(step: PendingStep) -> &'static str {
    match step {
        PendingStep::ReplaceTokens => "is replacing the tokens of its groups",
        PendingStep::AwaitReview => {
            "keeps its gossip key until you have reviewed its members, and run `quorate secure-join confirm-review` there"
        }
        PendingStep::AwaitNodes => "waits for the nodes that lag",
        PendingStep::ReplaceKeys => {
            "is replacing its gossip key and node CA; `quorate status` names any obstacle"
        }
    }
}

fn lines(all: &[Status]) -> Vec<String> {
    let header = ["Server", "DC", "Step", "Signs", "AlsoTrusts"];
    let (mut rows, mut lists) = (vec![header.map(str::to_owned).to_vec()], Vec::new());
    for status in all {
        let datacenter = &status.datacenter;
        for server in &status.servers {
            let step = match server.stage.step {
                _ if server.error.is_some() => "unknown",
                Step::NoFile => "no file",
                Step::Added => "add",
                Step::Received => "received",
                Step::Switched => "switch",
                Step::Done => "none",
            };
            let mut row = vec![server.name.clone(), datacenter.clone(), step.to_owned()];
            let cas = server.stage.cas.iter();
            row.extend(cas.map(|it| it.chars().take(DIGEST_CHARS).collect::<String>()));
            rows.push(row);
        }
        // Only the absent nodes are cut short: they may be thousands, and need no review.
        for (what, names) in [
            ("Running nodes that lag", status.lagging.join(", ")),
            ("Members without a record", status.unenrolled.join(", ")),
            ("Absent nodes", short_list(&status.absent)),
        ] {
            let names = if names.is_empty() { "none" } else { &names };
            lists.push(format!("{what} in {datacenter}: {names}"));
        }
    }
    [table::columns(&rows), vec![String::new()], lists].concat()
}
