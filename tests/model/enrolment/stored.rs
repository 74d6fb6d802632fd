//! Tries everything that two machines and a cluster can have stored about two names. No history is
//! assumed, so this covers whatever pruning, restores, images and lost disks leave behind.

use quorate_enrol::decide::proving::{Credentials, Occasion, proves};

use super::*;

/// A mistake that the search must find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Flaw {
    None,
    /// A joiner that is alive in gossip holds its name against itself.
    OwnMemberBlocks,
    RecordsNeverYield,
    IgnoresLiveNodes,
    EnrolsAnyCluster,
    /// A joiner whose credentials are refused does not prove itself again.
    TrustsStoredCredentials,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Machine {
    /// The name under which it runs, if it does.
    runs_as: Option<usize>,
    /// The name and key of the credentials on its disk.
    stored: Option<(usize, u8)>,
    /// Whether gossip lists it as alive.
    is_member: bool,
    /// Whether it still belongs to the cluster that was lost.
    is_stranded: bool,
}

/// Key, machine and revocation of the record of each name.
type Records = [Option<(u8, usize, bool)>; 2];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct World {
    machines: [Machine; 2],
    records: Records,
    /// Whether the operator lets the clients of the lost cluster follow.
    is_successor: bool,
}

fn record(name: usize, key: u8, machine: usize) -> Record {
    Record {
        public_key: vec![key],
        // Each machine has a rule of its own, and a proof that its platform caches.
        method: Method::Platform(machine.to_string()),
        instance: machine.to_string(),
        proofs: vec![[machine.try_into().unwrap(); 32]],
        ..record_of(NAMES[name], None)
    }
}

/// Decides about a machine whose verified proof leads to the record `new`.
fn admit(
    enrolment: &Table,
    new: &Record,
    origin: Origin,
    holder: &dyn Fn(&NodeName) -> Holder,
) -> Result<Admission, Refusal> {
    let situation = Situation {
        records: enrolment,
        rules: &RuleSet::default(),
        lists: &Lists::new(),
        holder,
    };
    let candidate = Candidate {
        origin,
        // `histories` covers an owner that has only failed, whose name another rule has to wait for.
        has_owner_left: true,
        ..candidate(&new.name, &new.public_key, address(0))
    };
    let claim = Claim {
        rule: Rule::of_method(new.method.clone()),
        admitted: Admitted {
            method: new.method.clone(),
            instance: new.instance.clone(),
            proof: new.proofs.first().copied(),
        },
    };
    situation.admit(&candidate, Ok(&claim)).map(admitted)
}

impl World {
    fn enrolment(&self) -> Table {
        let named = self.records.iter().enumerate();
        let records = named.filter_map(|(name, it)| {
            let (key, machine, is_revoked) = (*it)?;
            Some(Record {
                is_revoked,
                ..record(name, key, machine)
            })
        });
        Table(records.collect())
    }

    fn member(&self, name: usize) -> Option<usize> {
        let is_it = |it: &Machine| it.is_member && it.runs_as == Some(name);
        self.machines.iter().position(is_it)
    }

    /// The key of the machine's credentials, if they are for the name under which it runs.
    fn key(&self, at: usize) -> Option<u8> {
        let it = self.machines[at];
        Some(it.stored.filter(|(name, _)| it.runs_as == Some(*name))?.1)
    }

    fn is_accepted(&self, at: usize) -> bool {
        let record = self.machines[at].runs_as.and_then(|it| self.records[it]);
        record.is_some_and(|(key, _, is_revoked)| self.key(at) == Some(key) && !is_revoked)
    }

    fn new_key(&self) -> u8 {
        let stored = self.machines.iter().filter_map(|it| Some(it.stored?.1));
        let recorded = self.records.iter().flatten().map(|it| it.0);
        let used: Vec<u8> = stored.chain(recorded).collect();
        (0..5).find(|key| !used.contains(key)).unwrap()
    }

    fn wants_to_prove(&self, at: usize, flaw: Flaw) -> bool {
        let credentials = match self.key(at) {
            None => Credentials::Missing,
            _ if self.is_accepted(at) || flaw == Flaw::TrustsStoredCredentials => Credentials::Good,
            _ => Credentials::Doubtful,
        };
        let it = self.machines[at];
        let occasion = match credentials {
            Credentials::Missing => Occasion::BeforeJoin,
            _ if it.is_stranded => Occasion::Successor {
                own_has_leader: false,
            },
            _ if it.is_member => Occasion::Routine,
            _ => Occasion::BeforeJoin,
        };
        proves(credentials, occasion, it.is_member)
    }

    /// One enrolment; `None` if it is refused.
    fn enrolled(mut self, at: usize, flaw: Flaw) -> Option<Self> {
        let name = self.machines[at].runs_as?;
        let key = self.key(at).unwrap_or_else(|| self.new_key());
        let origin = match (self.machines[at].is_stranded, self.is_successor) {
            (true, true) => Origin::Predecessor { may_follow: true },
            (true, false) if flaw != Flaw::EnrolsAnyCluster => Origin::Elsewhere,
            _ => Origin::Here,
        };
        let holder = |name: &NodeName| match self.member(usize::from(name.as_str() == NAMES[1])) {
            Some(member) if member == at && flaw != Flaw::OwnMemberBlocks => Holder::Joiner,
            Some(_) if flaw != Flaw::IgnoresLiveNodes => Holder::Other,
            _ => Holder::Nobody,
        };
        let mut enrolment = self.enrolment();
        let mut decision = admit(&enrolment, &record(name, key, at), origin, &holder).ok()?;
        decision
            .replaced
            .retain(|_| flaw != Flaw::RecordsNeverYield);
        let is_in_use = holder(&decision.record.name) == Holder::Other;
        enrolment.write(decision, is_in_use).then_some(())?;
        self.records = NAMES.map(|name| {
            let it = enrolment.record(name)?;
            Some((
                it.public_key[0],
                it.instance.parse().unwrap(),
                it.is_revoked,
            ))
        });
        self.machines[at].stored = Some((name, key));
        Some(self)
    }

    /// What an agent does by itself: it proves itself, follows a successor, and joins gossip.
    fn stepped(self, at: usize, flaw: Flaw) -> Self {
        let proof = self
            .wants_to_prove(at, flaw)
            .then(|| self.enrolled(at, flaw));
        let mut next = proof.flatten().unwrap_or(self);
        if next.is_successor && next.is_accepted(at) {
            next.machines[at].is_stranded = false;
        }
        next.joined(at)
    }

    /// Stored gossip keys let an agent in, unless a member has its name.
    fn joined(mut self, at: usize) -> Self {
        let it = self.machines[at];
        let is_free = it.runs_as.is_some_and(|name| self.member(name).is_none());
        self.machines[at].is_member |= is_free && self.key(at).is_some() && !it.is_stranded;
        self
    }

    /// Checks what becomes of one machine, and that both come to rest.
    fn check(self, at: usize, flaw: Flaw) -> Result<(), &'static str> {
        let (it, other) = (self.machines[at], 1 - at);
        let Some(name) = it.runs_as else {
            return Ok(());
        };
        let is_revoked = self.records.iter().enumerate().any(|(of, record)| {
            let is_its = |key, machine| of == name || machine == at || Some(key) == self.key(at);
            record.is_some_and(|(key, machine, is_revoked)| is_revoked && is_its(key, machine))
        });
        let is_foreign = it.is_stranded && !self.is_successor;
        if let Some(next) = self.enrolled(at, flaw) {
            // A copy of a disk has the same key, and so is the same node.
            let is_copy = self.key(at).is_some() && self.key(at) == self.key(other);
            let own = self.machines[other].runs_as.and_then(|it| self.records[it]);
            let is_own = own.is_some_and(|(_, machine, _)| machine == other);
            let was_served = self.machines[other].is_member && self.is_accepted(other) && is_own;
            if was_served && !is_copy && !next.is_accepted(other) {
                return Err("a live node lost its name");
            }
            if is_revoked || is_foreign {
                return Err("a machine was let in that must stay out");
            }
        }
        // The other machine may use this name, or one that is recorded for this machine.
        let is_in_the_way = |of: usize| {
            let is_its = |(key, machine, _)| machine == at || Some(key) == self.key(at);
            self.member(of) == Some(other) && (of == name || self.records[of].is_some_and(is_its))
        };
        let end = (0..3).fold(self, |world, _| world.stepped(at, flaw));
        let is_in = end.is_accepted(at) && end.machines[at].is_member;
        let round = |world: Self| world.stepped(other, flaw).stepped(at, flaw);
        let settled = round(round(round(self)));
        if flaw == Flaw::None && round(settled) != settled {
            return Err("two machines keep taking a record from each other");
        }
        if is_in || is_revoked || is_foreign || (0..NAMES.len()).any(is_in_the_way) {
            return Ok(());
        }
        Err("a machine with a valid proof is refused")
    }
}

/// The states of a machine that runs under `name`, and may have one of `keys` for it.
fn running(name: usize, keys: &[u8]) -> Vec<Machine> {
    let new = Machine {
        runs_as: Some(name),
        ..Machine::default()
    };
    let enrolled = keys.iter().flat_map(|key| {
        [false, true].map(|is_member| Machine {
            stored: Some((name, *key)),
            is_member,
            ..new
        })
    });
    enrolled.chain([new]).collect()
}

/// All states, up to the numbering of machines, names and keys: the first machine runs under the
/// first name.
fn worlds() -> Vec<World> {
    let mut firsts = Vec::new();
    for it in running(0, &[0]) {
        firsts.push((it, false));
        let stranded = Machine {
            is_stranded: true,
            ..it
        };
        if !it.is_member {
            firsts.extend([(stranded, false), (stranded, true)]);
        }
    }
    let seconds = [
        running(0, &[0, 1]),
        running(1, &[0, 1]),
        vec![Machine::default()],
    ]
    .concat();
    let mut entries = vec![None];
    for (key, machine) in (0..3).flat_map(|key| [(key, 0), (key, 1)]) {
        entries.extend([false, true].map(|is_revoked| Some((key, machine, is_revoked))));
    }
    let pairs = entries
        .iter()
        .flat_map(|a| entries.iter().map(move |b| [*a, *b]));
    let mut all = Vec::new();
    for records in pairs {
        for (first, is_successor) in firsts.iter().copied() {
            // Gossip has one live member for a name.
            let can_be =
                |it: &&Machine| !(first.is_member && it.is_member && it.runs_as == Some(0));
            all.extend(seconds.iter().filter(can_be).map(|second| World {
                machines: [first, *second],
                records,
                is_successor,
            }));
        }
    }
    all
}

/// A broken rule, and the state that breaks it.
type Violation = (&'static str, Box<World>);

/// Returns the first broken rule.
fn search(flaw: Flaw) -> Result<(), Violation> {
    let check = |world: World| world.check(0, flaw).map_err(|rule| (rule, Box::new(world)));
    worlds().into_iter().try_for_each(check)
}

#[test]
fn valid_proof_gets_in_whatever_is_stored_and_displaces_no_live_node() {
    assert_eq!(worlds().len(), 12_675);
    search(Flaw::None).unwrap();
}

#[test]
fn search_finds_each_flaw() {
    for (flaw, words) in [
        (Flaw::OwnMemberBlocks, "is refused"),
        (Flaw::RecordsNeverYield, "is refused"),
        (Flaw::TrustsStoredCredentials, "is refused"),
        (Flaw::IgnoresLiveNodes, "lost its name"),
        (Flaw::EnrolsAnyCluster, "must stay out"),
    ] {
        let (rule, world) = search(flaw).unwrap_err();
        assert!(rule.ends_with(words), "{flaw:?}: {rule} in {world:?}");
    }
}

#[test]
fn record_that_is_its_nodes_only_way_in_does_not_yield_to_a_spent_or_weak_proof() {
    let with = |method, name, key| Record {
        method,
        ..record(name, key, 0)
    };
    let enrolment = Table(vec![with(Method::AutoConfig, 0, 1)]);
    for (new, is_admitted) in [
        (with(Method::AutoConfig, 0, 2), false),
        (with(Method::AutoConfig, 1, 2), false),
        (with(Method::AutoEncrypt, 0, 2), false),
        (with(Method::AutoEncrypt, 0, 1), true),
        (record(0, 2, 1), true),
    ] {
        let nobody = |_: &NodeName| Holder::Nobody;
        let verdict = admit(&enrolment, &new, Origin::Here, &nobody);
        assert_eq!(verdict.is_ok(), is_admitted, "{new:?}");
    }
}

#[test]
fn client_that_is_served_asks_no_other_cluster() {
    let successor = Occasion::Successor {
        own_has_leader: true,
    };
    for occasion in [Occasion::BeforeJoin, Occasion::KeyMismatch, successor] {
        assert!(!proves(Credentials::Doubtful, occasion, true));
    }
}
