//! Programs that offer services and look them up.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;

use super::{FRESH_MS, Round, When, any};
use crate::checks::Check;
use crate::net::TICK_MS;
use crate::security::APPLICATION;
use crate::story;

/// The name of every application's service.
pub const SERVICE: &str = "web";
/// How often an application renews its session.
const RENEW_EVERY: Duration = Duration::from_secs(3);
/// The TTL of half of the applications' sessions, in milliseconds, as for `quorate lock`.
const SESSION_TTL_MS: u64 = 15_000;
/// The TTL of a job's check, in milliseconds. It outlasts the wait for DNS.
const CHECK_TTL_MS: u64 = 2 * FRESH_MS;

/// Registers a service and keeps a session. When that has ended, it creates a new one once the agent
/// is ready. The agent stores the service, so it is registered only once on each disk.
pub(super) async fn serve(first: Round) {
    let (ttl_ms, mut is_registered) = (any(&[0, SESSION_TTL_MS]), false);
    loop {
        first.pause(600).await;
        let (began, era) = (story::now(), first.users.history.lock().era);
        let round = Round {
            began,
            era,
            ..first.clone()
        };
        if round
            .users
            .security
            .as_ref()
            .is_some_and(|it| !it.is_set_up())
        {
            continue;
        }
        is_registered = is_registered || register(&round).await;
        if let Some(session) = round.process.session() {
            match round.renew(session, ttl_ms).await {
                Some(true) => sleep(RENEW_EVERY).await,
                Some(false) => round.process.set_session(None),
                None => {}
            }
        } else if round.agent.node.health().why().is_ready() {
            let session = round.create_session(ttl_ms, json!({})).await;
            round.process.set_session(session);
        }
    }
}

/// Returns whether the agent has the service now.
async fn register(round: &Round) -> bool {
    let (agent, history) = (&round.agent, &round.users.history);
    let path = format!("/v1/agent/service/{SERVICE}");
    let listed = agent.get(APPLICATION, &path).await;
    let was_stored = history.lock().registered.contains(&round.users.computer);
    if was_stored {
        Check::RegistrationIsKept.that(listed != Err(404), || {
            format!("the agent at {} has lost its service", round.users.ip)
        });
        return listed.is_ok();
    }
    let service = json!({"Name": SERVICE, "Port": 80});
    let registered = agent
        .put(APPLICATION, "/v1/agent/service/register", service)
        .await;
    let stored = registered.is_ok().then_some(round.users.computer);
    history.lock().registered.extend(stored);
    registered.is_ok()
}

/// The name of the jobs. Agents correct what a restore has undone only at their next catalog sync,
/// so each era has its own.
pub(super) fn job(round: &Round) -> String {
    format!("job-{}", round.era)
}

/// Runs a job that has a TTL check, and ends it in one of four ways. DNS must follow each step.
pub(super) async fn run_job(round: Round) -> Option<()> {
    let job = job(&round);
    let agent = async |action: &str, query: &str| {
        let request = format!("PUT /v1/agent/{action}/{job}?{query}");
        round.send(&request, "").await?.ok().ok()
    };
    let wait = async |ms| sleep(Duration::from_millis(ms)).await;
    let [tag, other] = any(&[["blue", "green"], ["green", "blue"]]);
    let check = json!({"CheckID": job, "TTL": format!("{CHECK_TTL_MS}ms")});
    let service = json!({"Name": job, "Tags": [tag], "Check": check}).to_string();
    round
        .send("PUT /v1/agent/service/register", service)
        .await?;
    agent("service/maintenance", "enable=false").await?;
    agent(any(&["check/pass", "check/warn"]), "").await?;
    wait(FRESH_MS).await;
    let name = any(&[job.clone(), format!("{tag}.{job}")]);
    expect_in_dns(&round, &name, true, "was reported healthy").await;
    expect_in_dns(&round, &format!("{other}.{job}"), false, "has another tag").await;
    let reported = story::now();
    agent("check/pass", "").await?;
    let end = any(&[
        "",
        "check/fail",
        "service/maintenance",
        "service/deregister",
    ]);
    if end.is_empty() {
        let until = reported + CHECK_TTL_MS - FRESH_MS / 2;
        wait(until.checked_sub(story::now())?).await;
        expect_in_dns(&round, &job, true, "has time left").await;
        wait(FRESH_MS / 2).await;
    } else {
        agent(end, "enable=true").await?;
    }
    wait(FRESH_MS).await;
    expect_in_dns(&round, &job, false, &format!("was ended by {end:?}")).await;
    Some(())
}

async fn expect_in_dns(round: &Round, name: &str, is_healthy: bool, why: &str) {
    let (name, own) = (format!("{name}.service.consul."), round.users.ip);
    let found = round.agent.resolve(&name).await;
    let fits = found.as_ref().map(|it| it.contains(&own)) == Some(is_healthy);
    if !fits && !is_healthy && shares_address(round).await == Some(true) {
        return;
    }
    let check = if is_healthy {
        Check::HealthyJobIsInDns
    } else {
        Check::EndedJobLeavesDns
    };
    round.expect(When::Quiet, check, fits, || {
        format!("the job at {own} {why}, but {name} gave {found:?}")
    });
}

/// Whether another node has a healthy job at this address, so that an answer may mean that one.
/// After a restart of all agents, that of a vanished machine stays until the leader removes it.
async fn shares_address(round: &Round) -> Option<bool> {
    let path = format!("/v1/health/service/{}?passing", job(round));
    let (instances, own) = (
        round.agent.get(APPLICATION, &path).await.ok()?,
        round.users.ip.to_string(),
    );
    let here = instances
        .as_array()?
        .iter()
        .filter(|it| it["Node"]["Address"] == own);
    let checks = round
        .agent
        .get(APPLICATION, "/v1/agent/checks")
        .await
        .ok()?;
    let name = &checks.as_object()?.values().next()?["Node"];
    Some(here.filter(|it| it["Node"]["Node"] != *name).count() > 0)
}

/// Asks for the healthy instances of the service by one of the ways that there are, and compares
/// them with the servers' state.
pub(super) async fn look_up(round: Round) -> Option<()> {
    let way = any(&["dns", "dns", "query", "", "stale", "cached"]);
    let found = match way {
        "dns" => {
            round
                .agent
                .resolve(&format!("{SERVICE}.service.consul."))
                .await
        }
        "query" => round.agent.resolve(&prepared_query(&round).await?).await,
        mode => {
            let request = format!("GET /v1/health/service/{SERVICE}?passing&{mode}");
            let instances = round.send(&request, "").await?.json();
            let instances = instances.as_array()?.iter();
            instances
                .map(|it| it["Node"]["Address"].as_str()?.parse().ok())
                .collect()
        }
    };
    // The checks see a state one tick after the server that has applied it.
    sleep(Duration::from_millis(2 * TICK_MS)).await;
    let [always, ever] = healthy_since(&round, round.began.saturating_sub(FRESH_MS))?;
    let found: Option<BTreeSet<IpAddr>> = found.map(BTreeSet::from_iter);
    let fits = found
        .as_ref()
        .is_some_and(|it| it.is_superset(&always) && it.is_subset(&ever));
    round.expect(When::Quiet, Check::LookupIsTrue, fits, || {
        format!("{way:?} gave {found:?}; always healthy: {always:?}, ever: {ever:?}")
    });
    Some(())
}

/// The instances that were healthy all the time since `from`, and those that were at any time.
fn healthy_since(round: &Round, from: u64) -> Option<[BTreeSet<IpAddr>; 2]> {
    let log = round.log()?;
    let first = log
        .healthy
        .partition_point(|(at, _)| *at < from)
        .checked_sub(1)?;
    let sets = || log.healthy[first..].iter().map(|(_, set)| set.clone());
    Some([
        sets().reduce(|a, b| &a & &b)?,
        sets().reduce(|a, b| &a | &b)?,
    ])
}

/// The DNS name of a prepared query for the service, once all servers can know it.
async fn prepared_query(round: &Round) -> Option<String> {
    let name = format!("{SERVICE}-{}", round.era);
    let since = round.log()?.query_since;
    if let Some(since) = since {
        return (since + FRESH_MS < round.began).then(|| format!("{name}.query.consul."));
    }
    // Another program may have created it, so only its existence counts.
    let query = json!({"Name": name, "Service": {"Service": SERVICE}}).to_string();
    round.agent.send(APPLICATION, "POST /v1/query", query).await;
    let path = format!("/v1/query/{name}/explain");
    round.agent.get(APPLICATION, &path).await.ok()?;
    round.log()?.query_since.get_or_insert(story::now());
    None
}
