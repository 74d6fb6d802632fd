//! Boots the module's user data on the instances of a modelled scaling group, with shortened times.
//! Nobody runs a command. The simulation tries other orders of events, and checks the times.

use std::collections::BTreeMap;

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use tokio::time::Instant;

use super::machine::{Machine, instance_id};
use super::*;
use crate::agents::recovery::backups::verified;
use crate::agents::serving::dns;
use crate::support::ec2::{Instance, StandIn};
use crate::support::scaling_group::{Event, Group, Operation, Policy};
use crate::support::within;

const OPERATIONS: [Operation; 13] = [
    Operation::Resize(3),
    Operation::Deploy,
    Operation::DeployBroken,
    Operation::Resize(5),
    Operation::Resize(3),
    Operation::Interrupt(1),
    Operation::Terminate(3),
    Operation::LoseZone,
    Operation::Lose(1),
    Operation::Hang(2),
    Operation::Lose(3),
    Operation::Resize(0),
    Operation::Resize(3),
];
const OPERATION_TIMEOUT: Duration = Duration::from_mins(5);
/// The number of the client's instance.
const CLIENT: u8 = 200;

struct Region<'a> {
    account: &'a Account,
    ec2: StandIn,
    instances: BTreeMap<u8, Instance>,
    zones: BTreeMap<u8, char>,
    machines: BTreeMap<u8, Machine>,
    server_script: String,
    server_variables: Env,
}

pub(super) async fn run(account: &Account, server_variables: Env) {
    let policy = Policy {
        launches_first: true,
        hook_ms: Some(8_000),
        spot_notice_ms: 8_000,
        boot_ms: 0..=2_000,
        abandon_ms: 3_000,
        // The test waits for the agent's end, as systemd does.
        shutdown_ms: 0,
    };
    let mut group = Group::new(policy, StdRng::seed_from_u64(1));
    let mut region = Region {
        account,
        ec2: StandIn::start(Vec::new()).await.unwrap(),
        instances: BTreeMap::new(),
        zones: [(CLIENT, 'a')].into(),
        machines: BTreeMap::new(),
        server_script: account.user_data("server").await,
        server_variables,
    };
    let role = account
        .assume_role("client", &instance_id(CLIENT), "")
        .await;
    let machine = region
        .boot(CLIENT, &account.user_data("client").await, role)
        .await;
    let client = &machine.agent;
    let token = account
        .run("quorate secure-join show management-token cluster.secret")
        .await;
    let mut keys = Vec::new();
    for operation in OPERATIONS {
        if operation == Operation::Lose(3) {
            // Only what a backup has can outlast this. The last loss has left a young cluster.
            has_backup_of_keys(client, &token).await;
        }
        region.operate(&mut group, operation).await;
        if operation != Operation::Resize(0) {
            keys.push(format!("{:02}", keys.len()));
            has_keys_and_dns(client, &token, &keys).await;
        }
    }
    assert!(machine.has_completed_hook());
    let server = region.machines.values().next().unwrap();
    account.creates_first_token(server).await;
}

async fn has_backup_of_keys(client: &Agent, token: &str) {
    let index = client
        .header(&format!("/v1/kv/?keys&token={token}"), "x-consul-index")
        .await;
    verified(client, token, index.parse().unwrap()).await;
}

/// Writes the last of the keys, and checks that the cluster has the earlier ones.
async fn has_keys_and_dns(client: &Agent, token: &str, keys: &[String]) {
    let last = format!("/v1/kv/{}?token={token}", keys.last().unwrap());
    let found = within(OPERATION_TIMEOUT, "the client is served", || async {
        (client.try_put(&last, "").await? == 200).then_some(())?;
        let web = dns::ask(client.addr(), "web.service.consul").await?;
        let (_, found) = client
            .try_get(&format!("/v1/kv/?keys&token={token}"))
            .await?;
        serde_json::from_str::<Vec<String>>(&found)
            .ok()
            .filter(|_| web.answers.len() == 1)
    })
    .await;
    assert_eq!(found, keys);
}

impl Region<'_> {
    async fn operate(&mut self, group: &mut Group, operation: Operation) {
        let began = Instant::now();
        let mut tick = tokio::time::interval(Duration::from_millis(250));
        group.begin(operation, 0);
        while !group.is_settled() {
            tick.tick().await;
            let logs = || {
                self.machines
                    .values()
                    .map(|machine| machine.console() + &machine.agent.log_text())
                    .collect::<Vec<_>>()
                    .join("\n\n")
            };
            assert!(
                began.elapsed() < OPERATION_TIMEOUT,
                "{operation:?}: {group:?}\n{}",
                logs()
            );
            let now = began.elapsed().as_millis().try_into().unwrap();
            for (number, machine) in &self.machines {
                if machine.is_terminated_by_another() {
                    group.lose(*number, now);
                }
            }
            for (number, event) in group.advance(now, |number| self.has_completed_hook(number)) {
                let is_sudden = matches!(
                    operation,
                    Operation::Lose(_) | Operation::LoseZone | Operation::Hang(_)
                );
                self.carry_out(number, event, is_sudden).await;
                self.ec2
                    .set_instances(self.instances.values().cloned().collect());
            }
        }
        println!("{operation:?} took {} s", began.elapsed().as_secs());
    }

    fn has_completed_hook(&self, number: u8) -> bool {
        self.machines
            .get(&number)
            .is_some_and(Machine::has_completed_hook)
    }

    async fn carry_out(&mut self, number: u8, event: Event, is_sudden: bool) {
        match event {
            Event::Launch { zone } => {
                let instance =
                    Instance::running(&instance_id(number), self.account.world.addr(number));
                self.instances
                    .insert(number, instance.tag("quorate-server", "quorate"));
                self.zones.insert(number, zone);
            }
            Event::Boot { is_broken } => {
                let mut script = self.server_script.clone();
                if is_broken {
                    script = script.replace("bootstrap_expect = 3", "bootstrap_expect = {");
                }
                let machine = self
                    .boot(number, &script, self.server_variables.clone())
                    .await;
                self.machines.insert(number, machine);
            }
            Event::ScaleInNotice => self.machines[&number].imds.set_target_state("Terminated"),
            Event::SpotNotice { lead_ms } => {
                self.machines[&number]
                    .imds
                    .set_spot_notice(Some(Duration::from_millis(lead_ms)));
            }
            Event::Hang => self.machines[&number].hang().await,
            Event::Sigterm => self.machines[&number].agent.signal("TERM").await,
            Event::Terminated => {
                let mut machine = self.machines.remove(&number).unwrap();
                if is_sudden {
                    machine.agent.kill().await;
                } else {
                    machine.agent.ended().await;
                }
                "terminated".clone_into(&mut self.instances.get_mut(&number).unwrap().state);
            }
        }
    }

    async fn boot(&self, number: u8, script: &str, credentials: Env) -> Machine {
        let ec2 = env("AWS_ENDPOINT_URL_EC2", &self.ec2.url());
        let variables = [ec2, credentials].concat();
        Machine::boot(self.account, number, self.zones[&number], script, variables).await
    }
}
