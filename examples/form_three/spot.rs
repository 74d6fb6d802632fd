//! With `--spot`: a client runs on a spot instance whose end is announced. It takes its service out
//! of DNS, and leaves before the end.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate::agent::Agent;
use quorate::config::{self, AgentConfig};
use quorate::host::Real;
use quorate_providers::{Environment, Io, RealHttp, SystemDns};

use super::imds::Imds;
use super::secure::{look_up, until};
use super::{
    Agents, FORMATION_TIMEOUT, Failure, HAS_AWS, IP, configure, describe, log, watch_it_form,
};

/// AWS gives two minutes. The agent leaves 15 s before the end.
const LEAD: Duration = Duration::from_secs(24);
const SERVICE: &str = "web.service.consul.";

pub(super) async fn run(
    port: impl Fn(u16) -> u16 + Copy,
    ec2: &str,
    dir: &Path,
) -> Result<(), Failure> {
    if !HAS_AWS {
        return Err("--spot needs the feature aws".into());
    }
    let (imds, started, mut agents) = (
        Imds::start("i-4", "eu-west-1a").await?,
        Instant::now(),
        Agents::new(),
    );
    for n in 1..=4 {
        let (name, mut flags) = describe(n, port, ec2, dir);
        flags.retain(|it| !it.starts_with("--dns-port"));
        flags.push("--dns-port=auto".to_owned());
        let agent = if n < 4 {
            Agent::start(configure(flags)?).await?
        } else {
            start_client(flags, &imds).await?
        };
        agents.insert(name, agent);
    }
    watch_it_form(&agents, started).await?;
    let (started, mut client) = (Some(started), agents.remove("client").ok_or("no client")?);
    let dns = agents
        .values()
        .find_map(Agent::dns_addr)
        .ok_or("no DNS port")?;
    until(async || look_up(dns, SERVICE).await).await?;
    log(
        started,
        &format!("{SERVICE} resolves to the client, at {IP}"),
    );

    imds.set_spot_notice(Some(LEAD));
    let announced = Instant::now();
    log(
        started,
        &format!("AWS announces that the client's instance ends in {LEAD:?}"),
    );
    until(async || match look_up(dns, SERVICE).await {
        Ok(_) => Err("the service is still in DNS".into()),
        Err(error) => Ok(error.to_string()),
    })
    .await?;
    log(
        started,
        &format!("{SERVICE} no longer resolves to the client"),
    );
    let end = tokio::time::timeout(FORMATION_TIMEOUT, client.ended()).await?;
    let left = LEAD.saturating_sub(announced.elapsed()).as_secs();
    log(
        started,
        &format!("the client's agent has ended ({end:?}), {left} s before its instance"),
    );
    for agent in agents.into_values().chain([client]) {
        agent.stop().await;
    }
    Ok(())
}

async fn start_client(mut flags: Vec<String>, imds: &Imds) -> Result<Agent, Failure> {
    flags.insert(0, "agent".to_owned());
    flags.push(
        r#"--hcl=cloud { enabled = true provider = "aws" } service { name = "web" }"#.to_owned(),
    );
    let (config, _warnings) =
        AgentConfig::load(&config::command().try_get_matches_from(flags)?, |_| Ok(()))?;
    let io =
        Io::new(Environment::fixed([imds.variable()]), SystemDns).with_http(RealHttp::default());
    Ok(Agent::start_with(Arc::new(Real), io, config).await?)
}
