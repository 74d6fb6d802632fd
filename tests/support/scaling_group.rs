//! A model of an EC2 Auto Scaling group, after
//! <https://docs.aws.amazon.com/autoscaling/ec2/userguide/ec2-auto-scaling-lifecycle.html>.
//!
//! The model only decides what happens to which instance, and when. The simulation, which includes
//! this file by its path, and a test with real agents carry that out. Times are in milliseconds.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IteratorRandom as _;

const ZONES: [char; 3] = ['a', 'b', 'c'];

/// How a group is set up, and how fast its cloud is.
#[derive(Debug, Clone)]
pub(crate) struct Policy {
    /// Whether a replacement is launched before the old instance has ended.
    pub(crate) launches_first: bool,
    /// How long the termination hook holds an instance. Without a hook, it gets only SIGTERM.
    pub(crate) hook_ms: Option<u64>,
    pub(crate) spot_notice_ms: u64,
    /// The time from the launch until the user data runs.
    pub(crate) boot_ms: RangeInclusive<u64>,
    /// How long the launch hook waits for a broken instance before it abandons that.
    pub(crate) abandon_ms: u64,
    /// The time from SIGTERM until the instance is terminated.
    pub(crate) shutdown_ms: u64,
}

/// What an operator or the cloud does to the group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operation {
    Resize(usize),
    /// An instance refresh.
    Deploy,
    /// An instance refresh to an image whose agent does not start. After the first failed launch,
    /// the operator goes back to the previous image, which AWS would not do by itself.
    DeployBroken,
    /// This many instances are terminated through the group.
    Terminate(usize),
    /// This many instances get a spot notice.
    Interrupt(usize),
    /// This many instances end without warning.
    Lose(usize),
    LoseZone,
    /// This many instances hang, and EC2 still lists them as running. The group finds them
    /// unhealthy. As in a refresh, it replaces one at a time, and waits until that replacement is ready.
    Hang(usize),
}

/// What happens to one instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Event {
    /// EC2 lists the instance from now on.
    Launch {
        zone: char,
    },
    Boot {
        is_broken: bool,
    },
    /// Its target lifecycle state becomes `Terminated`.
    ScaleInNotice,
    SpotNotice {
        lead_ms: u64,
    },
    Hang,
    Sigterm,
    Terminated,
}

/// The lifecycle states of the guide. Each time says when the state ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Pending(u64),
    PendingWait(u64),
    InService,
    TerminatingWait(u64),
    ShuttingDown(u64),
}

#[derive(Debug)]
struct Instance {
    state: State,
    zone: char,
    is_broken: bool,
    is_hung: bool,
    /// Whether a refresh has yet to replace it.
    is_outdated: bool,
}

/// The group. Its instances are numbered from 1.
#[derive(Debug)]
pub(crate) struct Group {
    policy: Policy,
    rng: StdRng,
    desired: usize,
    is_image_broken: bool,
    lost_zone: Option<char>,
    instances: BTreeMap<u8, Instance>,
    launched: u8,
    events: Vec<(u8, Event)>,
}

impl Group {
    /// A group of size 0.
    pub(crate) const fn new(policy: Policy, rng: StdRng) -> Self {
        Self {
            policy,
            rng,
            desired: 0,
            is_image_broken: false,
            lost_zone: None,
            instances: BTreeMap::new(),
            launched: 0,
            events: Vec::new(),
        }
    }

    /// Begins an operation, and returns how many instances it takes away at once.
    pub(crate) fn begin(&mut self, operation: Operation, now: u64) -> usize {
        self.lost_zone = None;
        let all = self.instances.keys().copied();
        let victims = match operation {
            Operation::Resize(size) => {
                self.desired = size;
                // The default termination policy prefers old instances.
                all.rev().skip(size).collect()
            }
            Operation::Deploy | Operation::DeployBroken => {
                self.is_image_broken = operation == Operation::DeployBroken;
                self.set_outdated(true);
                Vec::new()
            }
            Operation::Terminate(count)
            | Operation::Interrupt(count)
            | Operation::Lose(count)
            | Operation::Hang(count) => all.sample(&mut self.rng, count),
            Operation::LoseZone => {
                self.lost_zone = ZONES.into_iter().choose(&mut self.rng);
                all.filter(|id| Some(self.instances[id].zone) == self.lost_zone)
                    .collect()
            }
        };
        for &id in &victims {
            match operation {
                Operation::Lose(_) | Operation::LoseZone => self.lose(id, now),
                Operation::Hang(_) => {
                    self.events.push((id, Event::Hang));
                    self.instances.get_mut(&id).unwrap().is_hung = true;
                }
                Operation::Interrupt(_) => {
                    let lead_ms = self.policy.spot_notice_ms;
                    self.events.push((id, Event::SpotNotice { lead_ms }));
                    self.enter(id, State::TerminatingWait(now + lead_ms));
                }
                _ => self.terminate(id, now),
            }
        }
        victims.len()
    }

    /// Ends an instance behind the group's back, as EC2's `TerminateInstances` does.
    pub(crate) fn lose(&mut self, id: u8, now: u64) {
        self.enter(id, State::ShuttingDown(now));
    }

    /// Returns what happens up to `now`. `is_ready` says whether an instance has completed its
    /// launch hook.
    pub(crate) fn advance(&mut self, now: u64, is_ready: impl Fn(u8) -> bool) -> Vec<(u8, Event)> {
        for id in self.instances.keys().copied().collect::<Vec<_>>() {
            let Instance {
                state, is_broken, ..
            } = self.instances[&id];
            match state {
                State::Pending(end) if now >= end => {
                    self.events.push((id, Event::Boot { is_broken }));
                    self.enter(id, State::PendingWait(now + self.policy.abandon_ms));
                }
                State::PendingWait(_) if is_ready(id) => self.enter(id, State::InService),
                State::PendingWait(end) if is_broken && now >= end => {
                    self.is_image_broken = false;
                    self.set_outdated(false);
                    self.enter(id, State::ShuttingDown(now));
                }
                State::TerminatingWait(end) if now >= end => {
                    self.events.push((id, Event::Sigterm));
                    self.enter(id, State::ShuttingDown(now + self.policy.shutdown_ms));
                }
                State::ShuttingDown(end) if now >= end => {
                    self.events.push((id, Event::Terminated));
                    self.instances.remove(&id);
                }
                _ => {}
            }
        }
        while self.capacity() < self.desired {
            self.launch(now);
        }
        if let Some(old) = self.next_to_replace().filter(|_| self.are_all_in_service()) {
            if self.policy.launches_first && self.instances.len() == self.desired {
                self.launch(now);
            } else {
                self.terminate(old, now);
            }
        }
        std::mem::take(&mut self.events)
    }

    /// Whether the last operation is complete.
    pub(crate) fn is_settled(&self) -> bool {
        self.instances.len() == self.desired
            && self.are_all_in_service()
            && self.next_to_replace().is_none()
    }

    fn are_all_in_service(&self) -> bool {
        let mut all = self.instances.values();
        all.all(|instance| instance.state == State::InService)
    }

    fn next_to_replace(&self) -> Option<u8> {
        let mut all = self.instances.iter();
        all.find_map(|(id, instance)| (instance.is_outdated || instance.is_hung).then_some(*id))
    }

    fn set_outdated(&mut self, is_outdated: bool) {
        for instance in self.instances.values_mut() {
            instance.is_outdated = is_outdated;
        }
    }

    /// How many instances count towards the desired size.
    fn capacity(&self) -> usize {
        let counts = |instance: &&Instance| match instance.state {
            State::TerminatingWait(_) | State::ShuttingDown(_) => !self.policy.launches_first,
            _ => true,
        };
        self.instances.values().filter(counts).count()
    }

    fn launch(&mut self, now: u64) {
        let size_of_zone = |zone: &char| {
            let all = self.instances.values();
            all.filter(|instance| instance.zone == *zone).count()
        };
        let zones = ZONES
            .into_iter()
            .filter(|zone| Some(*zone) != self.lost_zone);
        let zone = zones.min_by_key(size_of_zone).unwrap();
        let instance = Instance {
            state: State::Pending(now + self.rng.random_range(self.policy.boot_ms.clone())),
            zone,
            is_broken: self.is_image_broken,
            is_hung: false,
            is_outdated: false,
        };
        self.launched += 1;
        self.instances.insert(self.launched, instance);
        self.events.push((self.launched, Event::Launch { zone }));
    }

    fn terminate(&mut self, id: u8, now: u64) {
        if self.policy.hook_ms.is_some() {
            self.events.push((id, Event::ScaleInNotice));
        }
        // Instances that are terminated together get their signals at once, or seconds apart.
        let delay = [0, 0, 1_000, 5_000][self.rng.random_range(0..4)];
        let end = now + self.policy.hook_ms.unwrap_or(0) + delay;
        self.enter(id, State::TerminatingWait(end));
    }

    fn enter(&mut self, id: u8, state: State) {
        self.instances.get_mut(&id).unwrap().state = state;
    }
}
