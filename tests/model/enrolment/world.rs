//! Two disks, three addresses and the groups `web` and `db`, and what can happen to them.

use std::sync::{Arc, LazyLock};

use super::*;

pub(super) const GROUPS: [&str; 2] = ["web", "db"];
pub(super) const SLOTS: usize = 3;

/// Without and with a list for `web`.
static RULES: LazyLock<[RuleSet; 2]> = LazyLock::new(|| [false, true].map(rules));

/// A rule of an earlier version, which the search must find to be wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OldRule {
    /// A node that shows another group's token is judged by that group, even for a renewal.
    TokenJudgesRenewal,
    /// A name passes on as soon as its owner's agent has stopped.
    NameIgnoresList,
    /// A node is compared with its rule only if it asks for that, which needs a token.
    OnlyClientAsksForReview,
    /// Every record expires four days after its last renewal, and only a record can be revoked.
    EveryRecordExpires,
    /// A revoked disk under a new name is refused only if the rule has no list.
    FormerKeyOnlyWithoutList,
    /// A renamed machine keeps its earlier name until it has its new one.
    WaitingMachineKeepsName,
    /// Without a list, a name passes on as soon as its owner's agent has stopped.
    NamesakeForgetsOwner,
    /// A failed node's name passes to another group as it does within its own.
    NameIgnoresGroup,
}

/// What the rule of `web` demands. That of `db` always has a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Demand {
    /// The first two addresses.
    Networks,
    List,
}

/// The machine at one address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Slot {
    /// The group whose list has it.
    pub(super) group: Option<usize>,
    pub(super) is_running: bool,
    /// Whether it has replaced the first machine at this address.
    pub(super) is_second: bool,
}

/// How the lists name a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ids {
    Unique,
    /// A replacement has the same id, and another serial number.
    Reused,
    Addresses,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Disk {
    pub(super) slot: usize,
    pub(super) name: usize,
    /// The group whose token is in its file.
    pub(super) token: Option<usize>,
    /// The name and key of its credentials.
    pub(super) stored: Option<(usize, u8)>,
    /// The key of the running owner of its name, whom it has lately met.
    pub(super) has_met: Option<u8>,
    /// Whether its agent is a member.
    pub(super) is_member: bool,
    /// Whether an operator has revoked it.
    pub(super) is_barred: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct World {
    pub(super) disks: [Disk; 2],
    pub(super) slots: [Slot; SLOTS],
    pub(super) ids: Ids,
    pub(super) demand: Demand,
    pub(super) are_lists_down: bool,
    /// A record has `renewed_ms` 0 once it is old enough to expire.
    pub(super) enrolment: Table,
    pub(super) old_rule: Option<OldRule>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Event {
    /// The agent starts or renews.
    Run(usize),
    Stop(usize),
    Rename(usize),
    Wipe(usize),
    Move(usize, usize),
    /// The second disk becomes a copy of the first.
    Copy,
    Token(usize, Option<usize>),
    Tag(usize, Option<usize>),
    PowerOff(usize),
    Replace(usize),
    ChangeRule,
    Outage,
    MonthsPass,
    Review,
    Revoke(usize),
}

impl World {
    fn rules(&self) -> &'static RuleSet {
        &RULES[usize::from(self.demand == Demand::List)]
    }

    pub(super) fn machine(&self, slot: usize) -> RunningMachine {
        let generation = u8::from(self.slots[slot].is_second).to_string();
        match self.ids {
            Ids::Unique => running(&format!("{slot}-{generation}"), None),
            Ids::Reused => running(&slot.to_string(), Some(&generation)),
            Ids::Addresses => running(&address(slot).to_string(), None),
        }
    }

    pub(super) fn lists(&self) -> Lists {
        let list_of = |group| {
            let mut list = MachineList {
                is_complete: !self.are_lists_down,
                ..MachineList::default()
            };
            for slot in (0..SLOTS)
                .filter(|slot| !self.are_lists_down && self.slots[*slot].group == Some(group))
            {
                let machine = self.machine(slot);
                let is_running = self.slots[slot].is_running;
                if is_running {
                    list.add_address(address(slot), &machine);
                }
                list.machines
                    .insert(machine.machine.id.clone(), is_running.then_some(machine));
            }
            (GROUPS[group].to_owned(), Arc::new(list))
        };
        Lists::from([list_of(0), list_of(1)])
    }

    /// Calls the product's decision as the leader does for the agent on a disk.
    fn with_situation<T>(
        &self,
        disk: usize,
        lists: &Lists,
        call: impl FnOnce(&Situation<'_, Table>) -> T,
    ) -> T {
        let holder = |name: &NodeName| {
            let has_name = |it: &Disk| it.is_member && NAMES[it.name] == name.as_str();
            match self.disks.iter().position(has_name) {
                Some(member) if member == disk => Holder::Joiner,
                Some(_) => Holder::Other,
                None => Holder::Nobody,
            }
        };
        call(&Situation {
            records: &self.enrolment,
            rules: self.rules(),
            lists,
            holder: &holder,
        })
    }

    /// The disk's record, if the servers accept its credentials.
    pub(super) fn accepted(&self, disk: usize) -> Option<&Record> {
        let it = self.disks[disk];
        let (name, key) = it.stored.filter(|(name, _)| *name == it.name)?;
        let record = self.enrolment.record(NAMES[name])?;
        (record.public_key == [key] && !record.is_revoked).then_some(record)
    }

    pub(super) fn serves(&self, disk: usize) -> bool {
        self.disks[disk].is_member && self.accepted(disk).is_some()
    }

    fn unused_key(&self) -> u8 {
        let is_stored = |key: &u8| {
            self.disks
                .iter()
                .any(|disk| disk.stored.is_some_and(|it| it.1 == *key))
        };
        (0..9)
            .find(|key| !is_stored(key) && self.enrolment.of_key(&[*key]).count() == 0)
            .unwrap()
    }

    /// What the leader decides if the agent on a disk calls now.
    pub(super) fn decide(&self, disk: usize) -> Result<Step, Refusal> {
        let it = self.disks[disk];
        let own = it.stored.filter(|(name, _)| *name == it.name);
        let mut former = it
            .stored
            .filter(|_| own.is_none())
            .map(|(old, key)| (name(old), [key]));
        if self.old_rule == Some(OldRule::FormerKeyOnlyWithoutList) && self.demand == Demand::List {
            former = None;
        }
        let (name, key) = (
            name(it.name),
            [own.map_or_else(|| self.unused_key(), |(_, key)| key)],
        );
        let candidate = Candidate {
            former_key: former.as_ref().map(|(_, key)| key.as_slice()),
            former_name: former.as_ref().map(|(name, _)| name),
            has_met_owner: self.has_met_owner(disk)
                && self.old_rule != Some(OldRule::NamesakeForgetsOwner),
            has_owner_left: self.has_owner_left(disk)
                || self.old_rule == Some(OldRule::NameIgnoresGroup),
            now_ms: 1,
            ..candidate(&name, &key, address(it.slot))
        };
        let shown = it.token.map(|group| GROUPS[group]);
        let claim = shown.map(|group| token_of(self.rules(), group));
        let decided = self.with_situation(disk, &self.lists(), |situation| {
            let other = shown.filter(|group| {
                self.accepted(disk)
                    .is_some_and(|own| own.method.group() != Some(group))
            });
            match other.filter(|_| self.old_rule == Some(OldRule::TokenJudgesRenewal)) {
                Some(group) if let Err(refusal) = situation.review(&candidate, group) => {
                    Err(refusal)
                }
                _ => situation.admit(&candidate, claim.as_ref().ok_or(&Refusal::NoToken)),
            }
        });
        match (self.old_rule, decided) {
            (Some(OldRule::NameIgnoresList), Err(Refusal::OwnerRuns { .. })) => {
                let mut forgotten = self.clone();
                forgotten.enrolment.0.retain(|record| record.name != name);
                let mut change = admitted(forgotten.decide(disk)?);
                change.replaced.extend(self.enrolment.named(&name).cloned());
                Ok(Step::Admit(change))
            }
            (Some(OldRule::WaitingMachineKeepsName), Ok(Step::FreeName(freeing)))
                if freeing.replaced[0].name != name =>
            {
                Err(Refusal::OwnerMayReturn)
            }
            (_, decided) => decided,
        }
    }

    /// An agent that stops here has failed. The cluster has removed its node once months have passed.
    pub(super) fn has_owner_left(&self, disk: usize) -> bool {
        let name = name(self.disks[disk].name);
        self.absent().any(|record| record.name == name)
    }

    fn owner_key(&self, disk: usize) -> Option<u8> {
        Some(
            self.enrolment
                .record(NAMES[self.disks[disk].name])?
                .public_key[0],
        )
    }

    pub(super) fn has_met_owner(&self, disk: usize) -> bool {
        self.disks[disk]
            .has_met
            .is_some_and(|key| self.owner_key(disk) == Some(key))
    }

    fn run(&mut self, disk: usize) {
        let (it, other) = (self.disks[disk], self.disks[1 - disk]);
        self.slots[it.slot].is_running = true;
        let is_name_in_use = other.is_member && other.name == it.name;
        // Gossip refuses a copy while its original runs, so the copy learns of no server.
        if is_name_in_use && it.stored.is_some_and(|(name, _)| name == it.name) {
            return;
        }
        let decided = loop {
            match self.decide(disk) {
                Ok(Step::FreeName(freeing)) => assert!(self.enrolment.write(freeing, false)),
                decided => break decided.map(admitted),
            }
        };
        if is_name_in_use && matches!(decided, Err(Refusal::Stored(_))) {
            self.disks[disk].has_met = self.owner_key(disk);
        }
        // Nobody waits for the earlier name of a renamed machine.
        if decided.as_ref().err().is_none_or(Refusal::awaits_name)
            && let Some((_, former_key)) = it.stored.filter(|(name, _)| *name != it.name)
        {
            let has_met = &mut self.disks[1 - disk].has_met;
            has_met.take_if(|key| *key == former_key);
        }
        let Ok(change) = decided else {
            self.disks[disk].is_member = false;
            return;
        };
        let key = change.record.public_key[0];
        assert!(self.enrolment.write(change, is_name_in_use), "{self:?}");
        (self.disks[disk].stored, self.disks[disk].is_member) = (Some((it.name, key)), true);
        self.disks[disk].has_met = None;
    }

    /// Reviews every group once, and returns the disks that do not meet a rule.
    pub(super) fn review(&mut self) -> Vec<usize> {
        let (lists, mut reported) = (self.lists(), Vec::new());
        for (number, group) in GROUPS.into_iter().enumerate() {
            for disk in 0..2 {
                let it = self.disks[disk];
                let is_asked =
                    it.token.is_some() || self.old_rule != Some(OldRule::OnlyClientAsksForReview);
                let own = self
                    .accepted(disk)
                    .filter(|_| it.is_member && is_asked)
                    .cloned();
                let Some(own) =
                    own.filter(|own| own.method.group() == Some(group) || it.token == Some(number))
                else {
                    continue;
                };
                let node = Candidate {
                    now_ms: own.renewed_ms,
                    ..candidate(&own.name, &own.public_key, address(it.slot))
                };
                let review =
                    self.with_situation(disk, &lists, |situation| situation.review(&node, group));
                match review {
                    Ok(change) => assert!(self.enrolment.write(change, true), "{self:?}"),
                    Err(Refusal::NoList(_)) => {}
                    Err(_) => reported.push(disk),
                }
            }
            let absent: Vec<_> = self
                .absent()
                .filter(|record| record.method.group() == Some(group))
                .collect();
            let expired = match self.old_rule {
                Some(OldRule::EveryRecordExpires) => absent,
                _ => self.with_situation(0, &lists, |situation| situation.expired(group, &absent)),
            };
            let expired: Vec<_> = expired.into_iter().cloned().collect();
            self.enrolment.0.retain(|record| !expired.contains(record));
        }
        reported
    }

    /// The records that are old enough to expire.
    pub(super) fn absent(&self) -> impl Iterator<Item = &Record> {
        let is_member = |record: &Record| {
            self.disks
                .iter()
                .any(|it| it.is_member && name(it.name) == record.name)
        };
        self.enrolment.0.iter().filter(move |record| {
            record.renewed_ms == 0 && !record.is_revoked && !is_member(record)
        })
    }

    /// Revokes the record of a disk, or else the name with which it was last enrolled, with `-force`.
    pub(super) fn revoke(&mut self, disk: usize) -> Option<()> {
        let (name, key) = self.disks[disk].stored?;
        let own = self
            .enrolment
            .of_key(&[key])
            .next()
            .map(|record| record.name.to_string());
        let name = own.as_deref().unwrap_or(NAMES[name]);
        if self.enrolment.record(name).is_none()
            && self.old_rule != Some(OldRule::EveryRecordExpires)
        {
            let revoking = Admission::new(record_of(name, None), Basis::Verified);
            self.enrolment.write(revoking, false);
        }
        let mut records = self.enrolment.0.iter_mut();
        records
            .find(|record| record.name.as_str() == name)?
            .is_revoked = true;
        self.disks[disk].is_barred = true;
        for member in self.disks.iter_mut().filter(|it| NAMES[it.name] == name) {
            member.is_member = false;
        }
        Some(())
    }

    /// `None` if the event cannot happen now.
    pub(super) fn after(&self, event: Event) -> Option<Self> {
        let mut next = self.clone();
        let is_off = |disk: usize| (!self.disks[disk].is_member).then_some(());
        let is_idle = |slot| {
            self.disks
                .iter()
                .all(|it| !it.is_member || it.slot != slot)
                .then_some(())
        };
        match event {
            Event::Run(disk) => next.run(disk),
            Event::Stop(disk) => next.disks[disk].is_member = false,
            Event::Rename(disk) => {
                is_off(disk)?;
                next.disks[disk].name ^= 1;
            }
            Event::Wipe(disk) => {
                is_off(disk)?;
                (next.disks[disk].stored, next.disks[disk].is_barred) = (None, false);
            }
            Event::Move(disk, slot) => {
                is_off(disk)?;
                next.disks[disk].slot = slot;
            }
            Event::Copy => {
                is_off(1)?;
                next.disks[1] = Disk {
                    slot: self.disks[1].slot,
                    is_member: false,
                    ..self.disks[0]
                };
            }
            Event::Token(disk, token) => next.disks[disk].token = token,
            Event::Tag(slot, group) => next.slots[slot].group = group,
            Event::PowerOff(slot) => {
                is_idle(slot)?;
                next.slots[slot].is_running = false;
            }
            Event::Replace(slot) => {
                is_idle(slot)?;
                next.slots[slot].is_second = true;
            }
            Event::ChangeRule if self.demand == Demand::List => next.demand = Demand::Networks,
            Event::ChangeRule => next.demand = Demand::List,
            Event::Outage => next.are_lists_down ^= true,
            Event::MonthsPass => {
                for record in &mut next.enrolment.0 {
                    record.renewed_ms = 0;
                }
                for disk in &mut next.disks {
                    disk.has_met = None;
                }
            }
            Event::Review => drop(next.review()),
            Event::Revoke(disk) => next.revoke(disk)?,
        }
        Some(next)
    }
}
