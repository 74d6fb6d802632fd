//! `secure-join status`, and the check before a step of `secure-join rotate`. Both ask all
//! datacenters, because those may share the secret file.

use std::error::Error;

use quorate_base::tls::Stage;
use quorate_base::types::short_list;
use quorate_http::{Client, ClientError};
use quorate_server::enrol::Status;

use super::connect::AgentOptions;
use super::{Failure, World, table};

const STATUS: &str = "/v1/secure-join/status";
/// How much of a digest is shown: `sha256:` and 12 digits.
const DIGEST_CHARS: usize = 19;

/// The status of each datacenter that answers, and a line for each that does not or cannot be asked.
async fn ask(client: &Client) -> Result<(Vec<Status>, Vec<String>), ClientError> {
    let own: Status = client.get(STATUS, "", &[]).await?.json()?;
    let names = client.get("/v1/catalog/datacenters", "", &[]).await?;
    let mut names: Vec<String> = names.json()?;
    let here = own.datacenter.clone();
    names.retain(|it| *it != here);
    names.sort();
    let (mut all, mut silent) = (vec![own], Vec::new());
    for name in &names {
        let got = client.get(STATUS, "", &[("dc", name)]).await;
        match got.and_then(|it| it.json()) {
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

/// Prints the status. Fails unless all servers that share the file answer and are at one step.
pub(super) async fn show(client: &Client, world: &mut World) -> Result<(), Box<dyn Error>> {
    let (all, mut problems) = ask(client).await?;
    world.out.lines(lines(&all));
    let servers = || all.iter().flat_map(|it| &it.servers);
    if let Some(first) = servers().find(|it| it.error.is_none()) {
        let sharing = all.iter().enumerate();
        let sharing = sharing.filter(|(at, it)| *at == 0 || !it.has_other_file(&first.stage));
        for server in sharing.flat_map(|(_, it)| &it.servers) {
            let name = &server.name;
            if let Some(error) = &server.error {
                problems.push(format!("{name} does not answer: {error}"));
            } else if server.stage != first.stage {
                let has_same_cas = server.stage.cas == first.stage.cas;
                let what = if has_same_cas {
                    "a token or the gossip key"
                } else {
                    "the step or a CA"
                };
                problems.push(format!(
                    "{name} runs with another file than {}: {what} differs",
                    first.name
                ));
            }
        }
    } else {
        problems.push("no server answers".to_owned());
    }
    if problems.is_empty() {
        return Ok(());
    }
    Err(problems.join("; ").into())
}

fn lines(all: &[Status]) -> Vec<String> {
    let header = ["Server", "DC", "Step", "Signs", "AlsoTrusts"];
    let (mut rows, mut lists) = (vec![header.map(str::to_owned).to_vec()], Vec::new());
    for status in all {
        let datacenter = &status.datacenter;
        for server in &status.servers {
            let step = match server.stage.step.as_str() {
                _ if server.error.is_some() => "unknown",
                "" => "no file",
                step => step,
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

/// Refuses a step from `before` to `next` if a server that starts with the new file would not work
/// with one that runs. Without an agent that may be asked it only warns, because the file may be
/// kept on a machine outside the cluster.
pub(super) async fn check(
    agent: &AgentOptions,
    [before, next]: [&Stage; 2],
    world: &mut World,
) -> Result<(), Failure> {
    let obstacles = match ask(&agent.client(&world.env)?).await {
        Ok((mut all, mut obstacles)) => {
            all.retain(|it| !it.has_other_file(before));
            obstacles.extend(all.iter().flat_map(|it| it.obstacles(next)));
            if all.is_empty() {
                return Err(Failure::new(
                    "Error: no server runs with this file. It may be another cluster's, or a copy \
                     from before a rotation. -force skips this check.",
                ));
            }
            obstacles
        }
        Err(error @ ClientError::Status { status: 500.., .. }) => vec![error.to_string()],
        Err(error) => {
            let warning = format!("Warning: not checked whether the servers are ready: {error}");
            world.out.problem(warning);
            Vec::new()
        }
    };
    if obstacles.is_empty() {
        return Ok(());
    }
    Err(Failure::new(format!(
        "Error: this step could lock servers out: {}. All servers have to answer, and to run with \
         the file as it is now; `quorate secure-join status` shows them. -force skips this check.",
        obstacles.join("; ")
    )))
}
