//! Several datacenters. [`run`] puts faults between three that share a secret file, and lets the
//! operator work on them. [`run_many`] measures what twenty of them cost.
//!
//! Each datacenter is a family, so the checks see throughout that none loses a leader, a session or
//! a place in DNS without a fault of its own.

mod cost;
mod overhaul;
mod primary;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rand::RngExt as _;
use serde_json::{Value, json};

use crate::checks::Check;
use crate::computer::Role;
use crate::coverage::counted;
use crate::net::What;
use crate::operator::{self, Run};
use crate::process::Running;
use crate::security::{APPLICATION, Security};
use crate::story;
use crate::workload::Load;
use crate::world::World;
pub use cost::run_many;
use overhaul::untouched;

/// The primary and hub, a secondary that copies all tokens, and one that copies those in use.
const FAMILIES: [char; 3] = ['a', 'b', 'c'];
/// What the distance between two datacenters adds to each way, in milliseconds.
const DISTANCE_MS: u64 = 50;
/// How long after the beginning or end of a fault a request may still have any result, in
/// milliseconds.
const GRACE_MS: u64 = 20_000;
/// How long a fault or a calm is watched after that, in milliseconds.
const WATCH_MS: u64 = 8_000;
/// Outside of the grace period every request ends this soon, in milliseconds.
const ANSWER_MS: u64 = 2_000;
/// The interval between requests, in milliseconds.
const ASK_MS: u64 = 100;

/// For requests from one family to another: whether they can work, and since when.
type Paths = Arc<Mutex<BTreeMap<(char, char), (bool, u64)>>>;

#[derive(Debug, Clone, Copy)]
enum Fault {
    /// Nothing gets from the first to the second, so no connection works in either direction.
    Cut(char, char),
    /// Nothing gets into or out of a datacenter.
    Isolate(char),
    /// All servers of a datacenter lose their power.
    Lose(char),
    /// This server is cut off from its own datacenter and restarted, so it knows only itself.
    LosePeers(usize),
    /// This server is cut off from the other datacenters.
    LoseLinks(usize),
}

counted! {
    /// What the operator does after the faults. The seeds take these in turn.
    pub enum Procedure {
        /// Rotates the secret file in all datacenters.
        RotateSecretFile,
        /// Restores a backup in one.
        Restore,
        /// Recovers one from its last server.
        RecoverQuorum,
        /// Gives the backup of one to new servers.
        RecoverFromBackup,
        /// Rotates, replaces all servers and restores, while clients come and go.
        Overhaul,
    }
}

/// Three datacenters, and the requests that go between them.
#[derive(Debug)]
struct Wan {
    world: World,
    paths: Paths,
    /// A datacenter whose state the operator is putting back. It sends no requests meanwhile.
    recovering: Option<char>,
    /// A server that is cut off from its own datacenter. It sends none either.
    alone: Option<usize>,
    /// Whether the datacenters have what the requests ask for.
    is_asking: bool,
    /// During an overhaul, when the next client is replaced.
    next_churn: Option<u64>,
}

/// The names of all that these runs must reach.
pub fn counted() -> impl Iterator<Item = &'static str> {
    Procedure::names()
}

fn datacenter(family: char) -> String {
    format!("dc-{family}")
}

/// Each datacenter has a /16 network.
fn address(family: char, number: u8) -> IpAddr {
    Ipv4Addr::new(10, family as u8 - b'a' + 1, 0, number).into()
}

/// Adds a computer that finds the other datacenters through the hub's first `hub` servers.
fn add(world: &mut World, (family, number): (char, u8), expect: Option<u32>, hub: u8) -> usize {
    let mut words = vec![
        "--retry-join=servers.example".to_owned(),
        format!("--datacenter={}", datacenter(family)),
    ];
    if expect.is_some() && family != 'a' {
        words.extend((1..=hub).map(|it| format!("--retry-join-wan={}", address('a', it))));
    } else if expect.is_some() && number > 4 {
        // The spokes know only the hub's first addresses, so its replacements must find a spoke.
        words.push(format!("--retry-join-wan={}", address('b', 1)));
    }
    let role = Role {
        name: format!("{family}-{number}"),
        family,
        expect,
        reconnect: Duration::from_hours(72),
        words,
        security: None,
    };
    let at = world.add(role, address(family, number));
    world.computers[at].load = if expect.is_none() {
        Load::Everything
    } else {
        Load::None
    };
    at
}

/// Runs the faults and the procedure of a seed.
pub fn run(seed: u64) {
    if Wan::new().run(seed).is_none() && !story::has_failed() {
        story::fail("the run broke off");
    }
}

impl Wan {
    /// Three servers and an enrolled client in each datacenter.
    fn new() -> Self {
        let (mut world, shared) = (World::new(), Security::new(0));
        world.net.set_distance(DISTANCE_MS);
        for family in FAMILIES {
            let security = shared.for_another_cluster(1);
            for number in 1..=4 {
                add_secured(
                    &mut world,
                    (family, number),
                    (number < 4).then_some(3),
                    &security,
                );
            }
        }
        world.update_views();
        Self {
            world,
            paths: Paths::default(),
            recovering: None,
            alone: None,
            is_asking: false,
            next_churn: None,
        }
    }

    fn run(&mut self, seed: u64) -> Option<()> {
        let is_hub_and_spoke = seed.is_multiple_of(3);
        if is_hub_and_spoke {
            cut(&self.world, 'b', 'c');
        }
        (0..self.world.computers.len()).for_each(|at| self.world.start(at));
        self.world.settle();
        for family in FAMILIES {
            self.at_client(
                family,
                APPLICATION,
                "PUT /v1/kv/app/name",
                json!(datacenter(family)),
            )?;
        }
        // Stale reads of these keys must find them on the followers too.
        self.pass(1_000);
        self.is_asking = true;
        if is_hub_and_spoke {
            self.watch(Some(Fault::Cut('b', 'c')));
            let listed = self.at_client('b', "", "GET /v1/catalog/datacenters", Value::Null)?;
            Check::RemoteRequestNeedsOnlyItsPath.that(listed == json!(["dc-b", "dc-a"]), || {
                format!("a spoke lists {listed}")
            });
            self.world.net.heal();
        }
        let first = self.world.rng.random_range(0..3);
        let (one, other) = (FAMILIES[first], FAMILIES[(first + 1) % 3]);
        let faults = [
            Fault::Cut(one, other),
            Fault::Isolate(one),
            Fault::Lose(one),
        ];
        self.watch(None);
        self.check_global_token()?;
        self.endure(faults[(seed % 3) as usize]);
        let server = self.world.choose(&self.world.server_numbers(other))?;
        let faults = [Fault::LosePeers(server), Fault::LoseLinks(server)];
        self.endure(faults[(seed % 2) as usize]);
        let procedure = Procedure::ALL[seed as usize % Procedure::ALL.len()];
        let family = self.world.choose(&FAMILIES)?;
        self.carry_out(procedure, family)?;
        self.check_global_token()?;
        for family in FAMILIES {
            let request = "GET /v1/kv/app/for/?keys&separator=/";
            let keys = self.at_client(family, APPLICATION, request, Value::Null)?;
            let dc = datacenter(family);
            Check::RightDatacenterAnswers.that(keys == json!([format!("app/for/{dc}/")]), || {
                format!("{dc} holds {keys}")
            });
        }
        if !seed.is_multiple_of(2) {
            self.is_asking = false;
            self.pass(ANSWER_MS);
            self.lead_with_wrong_primary(one)?;
            self.change_primary()?;
        }
        self.world.ask_all();
        Some(())
    }

    /// Causes a fault, ends it, and watches both.
    fn endure(&mut self, fault: Fault) {
        let (world, mut lost) = (&mut self.world, Vec::new());
        world.tell(&format!("{fault:?}"));
        match fault {
            Fault::Cut(from, to) => cut(world, from, to),
            Fault::Isolate(one) => {
                for other in FAMILIES.into_iter().filter(|it| *it != one) {
                    cut(world, one, other);
                    cut(world, other, one);
                }
            }
            Fault::LosePeers(at) | Fault::LoseLinks(at) => {
                let (server, is_inward) =
                    (&world.computers[at], matches!(fault, Fault::LosePeers(_)));
                let others = world.computers.iter().filter(|it| it.ip != server.ip);
                for other in others.filter(|it| (it.role.family == server.role.family) == is_inward)
                {
                    world.net.cut(server.ip, other.ip, What::All);
                    world.net.cut(other.ip, server.ip, What::All);
                }
                if is_inward {
                    world.computers[at].kill();
                    world.start(at);
                    self.alone = Some(at);
                }
            }
            Fault::Lose(family) => {
                lost = world.server_numbers(family);
                lost.iter()
                    .for_each(|at| world.computers[*at].cut_power(&world.net));
            }
        }
        self.watch(Some(fault));
        self.world.net.heal();
        lost.into_iter().for_each(|at| self.world.start(at));
        self.paths.lock().unwrap().retain(|_, (works, _)| *works);
        self.world.settle();
        self.alone = None;
        self.watch(None);
    }

    /// Carries out a procedure. Meanwhile no other datacenter may notice, and afterwards all must
    /// reach each other without a further command.
    fn carry_out(&mut self, procedure: Procedure, family: char) -> Option<()> {
        self.world
            .tell(&format!("{procedure:?} in {}", datacenter(family)));
        let is_everywhere = matches!(procedure, Procedure::RotateSecretFile | Procedure::Overhaul);
        let is_spared = |(from, to): (char, char)| !is_everywhere && from != family && to != family;
        self.paths
            .lock()
            .unwrap()
            .retain(|path, _| is_spared(*path));
        self.recovering = (!is_everywhere).then_some(family);
        match procedure {
            Procedure::RotateSecretFile => operator::rotate_secret_file(self, &FAMILIES),
            Procedure::Restore => operator::restore(self, family),
            Procedure::RecoverQuorum => operator::recover_quorum(self, family),
            Procedure::RecoverFromBackup => operator::recover_from_backup(self, family),
            Procedure::Overhaul => self.overhaul(family),
        }?;
        procedure.count();
        self.recovering = None;
        FAMILIES
            .into_iter()
            .for_each(|family| self.reload_servers(family));
        self.calm()?;
        self.watch(None);
        Some(())
    }

    /// Sends random requests while there is this fault, or none.
    fn watch(&mut self, fault: Option<Fault>) {
        let mut all = self.paths.lock().unwrap();
        let hits_one_server = matches!(fault, Some(Fault::LosePeers(_) | Fault::LoseLinks(_)));
        for path in FAMILIES
            .into_iter()
            .flat_map(|it| FAMILIES.map(|to| (it, to)))
        {
            let touches = |family| path.0 == family || path.1 == family;
            let works = match fault {
                None | Some(Fault::LosePeers(_) | Fault::LoseLinks(_)) => true,
                Some(Fault::Cut(one, other)) => !(touches(one) && touches(other)),
                Some(Fault::Isolate(one)) => path.0 == path.1 || !touches(one),
                Some(Fault::Lose(one)) => !touches(one),
            };
            if matches!(fault, Some(Fault::Lose(one)) if path.0 == one) {
                // A client without servers holds a request as long as it does in any cluster.
                all.remove(&path);
            } else if all
                .get(&path)
                .is_none_or(|it| it.0 != works || hits_one_server)
            {
                all.insert(path, (works, self.world.now));
            }
        }
        drop(all);
        self.pass(GRACE_MS + WATCH_MS);
    }

    /// Checks that a global token which is created anywhere works everywhere at its first use, and
    /// nowhere a second after it was deleted.
    fn check_global_token(&mut self) -> Option<()> {
        let (home, operator) = (
            self.world.choose(&FAMILIES)?,
            self.security('a')?.management_token(),
        );
        let token = json!({"Policies": [{"Name": "application"}]});
        let created = self.at_client(home, &operator, "PUT /v1/acl/token", token)?;
        let (secret, accessor) = (
            created["SecretID"].as_str()?,
            created["AccessorID"].as_str()?,
        );
        for status in [200, 403] {
            if status == 403 {
                let (place, request) = (
                    self.world.choose(&FAMILIES)?,
                    format!("DELETE /v1/acl/token/{accessor}"),
                );
                self.at_client(place, &operator, &request, Value::Null)?;
                self.pass(1_000);
            }
            for family in FAMILIES.into_iter().rev() {
                let response = self.send(family, secret, "GET /v1/kv/app/name", "")?;
                Check::GlobalTokenFollowsThePrimary.that(response.status == status, || {
                    format!("{} gave {response}, not {status}", datacenter(family))
                });
            }
        }
        Some(())
    }

    /// Sends a request at a family's client, and fails the run if it does not succeed.
    fn at_client(
        &mut self,
        family: char,
        token: &str,
        request: &str,
        body: Value,
    ) -> Option<Value> {
        let at = untouched(&self.world, family);
        let (token, sent) = (token.to_owned(), request.to_owned());
        let response = self.act(at, |agent| async move {
            agent.send(&token, &sent, body.to_string()).await
        })?;
        let fail = |_: &u16| {
            story::fail(&format!(
                "{request} in {} gave {response}",
                datacenter(family)
            ))
        };
        response.ok().inspect_err(fail).ok()
    }
}

impl Run for Wan {
    fn world(&self) -> &World {
        &self.world
    }

    fn world_mut(&mut self) -> &mut World {
        &mut self.world
    }

    fn pass(&mut self, ms: u64) {
        let end = story::now() + ms;
        while self.world.now < end && !story::has_failed() {
            self.churn();
            let world = &mut self.world;
            let at = world.rng.random_range(0..world.computers.len());
            let (to, kind) = (
                FAMILIES[world.rng.random_range(0..3)],
                world.rng.random_range(0..6),
            );
            let computer = &world.computers[at];
            let path = (computer.role.family, to);
            let is_lasting = computer.is_server() || at == untouched(world, path.0);
            let is_wanted = is_lasting && self.recovering != Some(path.0) && self.alone != Some(at);
            if let Some(agent) = computer.agent().filter(|_| is_wanted && self.is_asking) {
                computer.spawn(ask(agent, path, kind, Arc::clone(&self.paths)));
            }
            world.run_until(end.min(world.now + ASK_MS));
        }
    }

    fn end_faults(&mut self) {
        self.world.net.heal();
    }

    fn launch_server(&mut self, family: char) -> usize {
        let (security, number) = (
            self.security(family).unwrap(),
            self.world.computers.len() as u8,
        );
        let at = add_secured(&mut self.world, (family, number), Some(3), &security);
        self.world.update_views();
        self.world.start(at);
        at
    }
}

fn add_secured(
    world: &mut World,
    place: (char, u8),
    expect: Option<u32>,
    security: &Arc<Security>,
) -> usize {
    let at = add(world, place, expect, 3);
    let role = &mut world.computers[at].role;
    role.security = Some(Arc::clone(security));
    role.words.push(primary::flag('a'));
    if place.0 == 'c' && expect.is_some() {
        role.words
            .push("--hcl=acl { enable_token_replication = false }".to_owned());
    }
    at
}

fn cut(world: &World, from: char, to: char) {
    for (one, other) in world.members(from).flat_map(|one| {
        let others = world.members(to);
        others.map(move |other| (one.ip, other.ip))
    }) {
        world.net.cut(one, other, What::All);
    }
}

/// Sends one request, and checks who has answered and how soon.
async fn ask(agent: Running, (from, to): (char, char), kind: u8, paths: Paths) {
    let (dc, began) = (datacenter(to), story::now());
    let url = match kind {
        0 => format!("/v1/kv/app/name?raw&dc={dc}"),
        1 => format!("/v1/kv/app/name?raw&stale&dc={dc}"),
        2 => format!("/v1/catalog/nodes?dc={dc}"),
        3 => format!("/v1/health/service/web?cached&dc={dc}"),
        4 => format!("web.service.{dc}.consul."),
        _ => format!("/v1/kv/app/for/{dc}/{from}?dc={dc}"),
    };
    let answer = match kind {
        0..4 => agent.get(APPLICATION, &url).await,
        4 => agent
            .resolve(&url)
            .await
            .map(|found| json!({"Addresses": found}))
            .ok_or(500),
        _ => agent.put(APPLICATION, &url, json!(began)).await,
    };
    let is_there = |node: &Value| {
        let name = node["Node"].as_str().or(node["Node"]["Node"].as_str());
        name.is_some_and(|name| name.starts_with(to))
    };
    let is_right = match &answer {
        Ok(Value::String(name)) => *name == dc,
        Ok(Value::Array(nodes)) => nodes.iter().all(is_there),
        Ok(Value::Object(found)) => {
            let network = address(to, 0).to_string();
            let is_there = |it: &Value| {
                it.as_str()
                    .is_some_and(|it| it.starts_with(&network[..network.len() - 1]))
            };
            found["Addresses"]
                .as_array()
                .is_some_and(|all| all.iter().all(is_there))
        }
        Ok(other) => *other == json!(true),
        Err(status) => *status >= 500,
    };
    let what = format!("{url} in {} gave {answer:?}", datacenter(from));
    Check::RightDatacenterAnswers.that(is_right, || what.clone());
    let path = paths.lock().unwrap().get(&(from, to)).copied();
    let Some((works, _)) = path.filter(|(_, since)| since + GRACE_MS <= began) else {
        return;
    };
    let took = story::now() - began;
    // A cache and the last answer of DNS need no path, and DNS denies that an unknown datacenter exists.
    let has_answer = answer
        .as_ref()
        .is_ok_and(|it| *it != json!({"Addresses": []}));
    let fits = has_answer == works || has_answer && matches!(kind, 3 | 4);
    Check::RemoteRequestNeedsOnlyItsPath.that(fits && took <= ANSWER_MS, || {
        format!("{what} after {took} ms; there is a path: {works}")
    });
}
