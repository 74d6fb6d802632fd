//! Resolves each join source, and looks for this server in the answers.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use futures_util::future::join_all;
use quorate_autojoin::join::Cost;
use quorate_autojoin::why::unbound_warning;
use quorate_base::types::short_list;
use quorate_discovery::Kind;
use quorate_formation::join::lookup::{Listed, Lookup, Source};

use super::{Check, CheckResult, Outcome, Subject, patiently};

#[derive(Clone, Default)]
pub(super) struct Found {
    pub(super) findings: Vec<CheckResult>,
    /// The gossip addresses of other machines.
    pub(super) others: BTreeSet<SocketAddr>,
    /// Whether a cloud lists them as running, and no mistake here would explain their silence.
    pub(super) should_answer: bool,
}

pub(super) async fn resolve(subject: &Subject) -> Found {
    let config = &subject.config;
    let lookup = Lookup::new(
        subject.directory.clone(),
        config.mode,
        config.ports.serf_lan,
    )
    .advertising(config.advertise_addr);
    let sources: Vec<&Source> = subject.sources.configured().collect();
    let lookups: Vec<_> = sources
        .iter()
        .map(|source| look_up(&lookup, source))
        .collect();
    let answers = join_all(lookups).await;
    let mut found = Found::default();
    let mut is_listed = false;
    for listed in answers.iter().flatten() {
        let own = own_addresses(subject, listed);
        is_listed |= !own.is_empty();
        found
            .others
            .extend(listed.addresses.iter().filter(|addr| !own.contains(addr)));
    }
    // A source that has failed may be the one that lists this server.
    let must_be_listed = subject.is_server() && answers.iter().all(Result::is_ok);
    let is_missing = must_be_listed && !is_listed;
    // A cloud may know the address on which this server listens, and list another.
    let mut addresses = answers
        .iter()
        .flatten()
        .flat_map(|listed| &listed.addresses);
    let may_be_unbound = must_be_listed && !addresses.any(|addr| *addr == config.gossip_bind());
    found.should_answer = !is_missing && sources.iter().all(|source| source.cost() == Cost::Call);
    for (source, answer) in sources.into_iter().zip(answers) {
        found.findings.push(match answer {
            Ok(listed) if may_be_unbound => {
                blame_bind_addr(subject, &listed, judge(source, &listed, is_missing))
            }
            Ok(listed) => judge(source, &listed, false),
            Err(finding) => finding,
        });
    }
    if found.findings.is_empty() {
        let is_alone = config.bootstrap || config.dev || config.bootstrap_expect == Some(1);
        let outcome = if is_alone {
            Outcome::Skipped
        } else {
            Outcome::Warning
        };
        found
            .findings
            .push(Check::Join.found(outcome, "retry_join is not set"));
    }
    found
}

async fn look_up(lookup: &Lookup, source: &Source) -> Result<Listed, CheckResult> {
    let name = source.to_string();
    let answer = patiently(Check::Join, &name, Box::pin(lookup.source(source, 1))).await?;
    answer.map_err(|error| {
        // Orchestrators create the name of a peer only when that peer starts.
        let outcome = if error.is_absent() {
            Outcome::Unknown
        } else {
            Outcome::of(error.kind)
        };
        Check::Join
            .found(outcome, format!("{name}: {}", error.reason))
            .advising(error.remedy.as_deref())
    })
}

/// The addresses in an answer that lead to this agent, such as the public one of its instance.
fn own_addresses(subject: &Subject, listed: &Listed) -> BTreeSet<SocketAddr> {
    let config = &subject.config;
    let mut ips = vec![config.advertise_addr, config.gossip_bind().ip()];
    if config.gossip_bind().ip().is_unspecified() {
        ips.extend(subject.host.addresses());
    }
    let is_own =
        |addr: &SocketAddr| addr.port() == config.ports.serf_lan && ips.contains(&addr.ip());
    let machines = listed
        .machines
        .iter()
        .filter(|machine| machine.iter().any(is_own));
    listed
        .addresses
        .iter()
        .copied()
        .filter(is_own)
        .chain(machines.flatten().copied())
        .collect()
}

/// Replaces `finding` if the answer lacks this server only because it listens on another address.
fn blame_bind_addr(subject: &Subject, listed: &Listed, finding: CheckResult) -> CheckResult {
    let all = listed
        .addresses
        .iter()
        .chain(listed.machines.iter().flatten());
    let local = subject.host.addresses();
    let bound = subject.config.gossip_bind();
    let warning = unbound_warning(bound, listed.addresses.iter().copied(), &local)
        .or_else(|| unbound_warning(bound, all.copied(), &local));
    let Some(warning) = warning.filter(|_| listed.gaps.is_empty()) else {
        return finding;
    };
    // In a list that a person has written, the address may be that of a second agent.
    let outcome = match finding.outcome {
        Outcome::Failed => Outcome::Failed,
        _ => Outcome::Warning,
    };
    Check::Join.of_warning(outcome, warning)
}

/// `is_missing` says that this agent is a server which no source lists.
fn judge(source: &Source, listed: &Listed, is_missing: bool) -> CheckResult {
    let remedy = listed.remedy.as_deref();
    if let Some(gap) = listed.gaps.first() {
        let outcome = if listed.is_partial && gap.kind != Kind::Throttled.as_str() {
            Outcome::Failed
        } else {
            Outcome::Unknown
        };
        return Check::Join
            .found(outcome, format!("{source}: {}: {}", gap.part, gap.error))
            .advising(remedy);
    }
    let detail = listed.why_empty.as_ref().map_or_else(
        || format!("{source} finds {}", short_list(&listed.addresses)),
        |why| format!("{source}: {why}"),
    );
    match source {
        // A list that a person has written may leave out the machine itself, and a registry of
        // services lists it only once it runs.
        Source::Query(query)
            if is_missing
                && source.cost() == Cost::Call
                && !["consul", "nomad"].contains(&query.provider()) =>
        {
            let key = query.value("tag_key").or_else(|| query.value("tag_name"));
            let mark = key.zip(query.value("tag_value")).map_or_else(
                || "the tag or label that the join string asks for".to_owned(),
                |(key, value)| format!("the tag `{key}={value}`"),
            );
            let mut general = format!(
                "Correct the join string, or if it is this cluster's, give this machine {mark}."
            );
            if query.provider() == "azure" {
                general.push_str(" Azure also leaves out what the agent's identity may not read.");
            }
            Check::Join
                .failed(format!(
                    "{detail}; this server is not listed, so others cannot find it"
                ))
                .advising(remedy.unwrap_or(&general))
        }
        _ if listed.addresses.is_empty() => Check::Join.unknown(detail).advising(remedy),
        _ => Check::Join.passed(detail),
    }
}
