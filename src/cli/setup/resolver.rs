//! `setup -resolver`: lets the machine's programs resolve the cluster's names, through systemd-resolved.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use quorate_config::Config;
use tokio::process::Command;

use super::change::{File, Kind};
use super::plan::{HEADER, Plan, below, file, is_own, unit_word};
use super::service::systemctl;
use crate::cli::Out;

pub(super) const NAME: &str = "quorate-dns.service";
pub(super) const PATH: &str = "/etc/systemd/system/quorate-dns.service";

/// Where the agent answers, and for which domain.
pub(super) struct Route {
    domain: String,
    agent: SocketAddr,
    has_resolved: bool,
}

impl Route {
    /// A route stays once it is installed, so that a forgotten flag takes no names from the programs.
    pub(super) fn wanted(
        is_asked: bool,
        config: &Config,
        root: &Path,
    ) -> Result<Option<Self>, String> {
        if !is_asked && !is_own(&below(root, PATH)) {
            return Ok(None);
        }
        let addrs = &config.dns.addrs;
        let ip = addrs
            .iter()
            .min_by_key(|ip| !(ip.is_loopback() || ip.is_unspecified()));
        let (Some(ip), Some(port @ 1..)) = (ip, config.dns.port) else {
            return Err(format!(
                "-resolver needs a fixed DNS port. To do without it, run `systemctl disable --now {NAME}` \
                 and delete {PATH}"
            ));
        };
        let ip = if ip.is_unspecified() {
            Ipv4Addr::LOCALHOST.into()
        } else {
            *ip
        };
        Ok(Some(Self {
            domain: config.dns.domain.trim_end_matches('.').to_owned(),
            agent: SocketAddr::new(ip, port),
            has_resolved: below(root, "/run/systemd/resolve").exists(),
        }))
    }

    pub(super) fn unit(&self, root: &Path) -> Option<File> {
        let (domain, agent) = (unit_word(&format!("~{}", self.domain)), self.agent);
        let text = format!(
            "{HEADER}
[Unit]
Description=Send the cluster's names to the Quorate agent
After=systemd-resolved.service
Before=quorate.service

[Service]
Type=oneshot
RemainAfterExit=yes
# The agent gets a link of its own, because systemd-resolved sends all names to a global server.
ExecStart=ip link add consul0 up type veth peer name consul1
ExecStart=ip link set consul1 up
# systemd-resolved ignores a link without an address. Nothing is sent to this one.
ExecStart=ip address add 169.254.86.0/32 dev consul0
ExecStart=resolvectl domain consul0 {domain}
ExecStart=resolvectl dnssec consul0 no
ExecStart=resolvectl dns consul0 {agent}
ExecStopPost=-ip link delete consul0

[Install]
WantedBy=multi-user.target
"
        );
        self.has_resolved
            .then(|| file(below(root, PATH), text.into(), Kind::Resolver))
    }

    /// Starts the unit, and tries a lookup if the agent is ready. A failure only prints what to do,
    /// because the agent works without the route.
    pub(super) async fn start(&self, plan: &Plan, is_ready: bool, out: &mut Out) {
        let (Self { domain, agent, .. }, name) = (self, format!("consul.service.{}", self.domain));
        let started = if self.has_resolved {
            start_unit(plan.touches(Path::new(PATH))).await
        } else {
            Err(format!(
                "systemd-resolved does not run. Let this machine's resolver forward the domain; for \
                 dnsmasq, the line is server=/{domain}/{}#{}",
                agent.ip(),
                agent.port()
            ))
        };
        out.line(match started {
            Err(why) => format!("to do    programs cannot resolve names in {domain}: {why}"),
            Ok(()) if !is_ready => format!("Names in {domain} will resolve once the agent is ready."),
            Ok(()) if resolves(&name).await => format!("Programs resolve names in {domain}."),
            Ok(()) => format!(
                "to do    programs cannot resolve {name}. If `resolvectl query {name}` can, they pass \
                 systemd-resolved by: run `ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf`. \
                 Otherwise `quorate info -why` shows whether the agent may answer DNS."
            ),
        });
    }
}

async fn start_unit(has_changed: bool) -> Result<(), String> {
    if has_changed {
        systemctl(&["daemon-reload"]).await?;
    }
    systemctl(&["enable", NAME]).await?;
    // Without dependencies, so that this does not wait behind the start of other units.
    let verb = if has_changed { "restart" } else { "start" };
    systemctl(&[verb, "--job-mode=ignore-dependencies", NAME]).await?;
    Ok(())
}

/// `getent` asks as other programs do. This program is linked statically, and would skip `nsswitch.conf`.
async fn resolves(name: &str) -> bool {
    let output = Command::new("getent").args(["hosts", name]).output().await;
    output.is_ok_and(|output| output.status.success())
}
