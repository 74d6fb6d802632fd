//! The member list as the rest of the agent reads it (ADR 44).

use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use quorate_base::types::{Member, MemberStatus, NodeId};

/// The visible members at one moment. Cloning takes constant time, because clones share what has
/// not changed. For the same reason, comparing two rosters takes time only for what has.
#[derive(Debug, Clone, Default)]
pub struct Roster {
    by_id: OrdMap<NodeId, Member>,
    servers: Arc<[Member]>,
    /// The number of members of each status, indexed by its code.
    counts: [usize; 5],
}

/// One member before and after it changed. `None` means that it was or is not listed.
pub(super) type Change<'a> = (Option<&'a Member>, Option<&'a Member>);

impl Roster {
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    pub(crate) fn count(&self, status: MemberStatus) -> usize {
        let count = self.counts.get(usize::from(status.code()));
        count.copied().unwrap_or(0)
    }

    /// The number of members that are alive.
    pub fn alive(&self) -> usize {
        self.count(MemberStatus::Alive)
    }

    pub fn get(&self, node_id: NodeId) -> Option<&Member> {
        self.by_id.get(&node_id)
    }

    /// All members, in the order of node ids.
    pub fn iter(&self) -> impl Iterator<Item = &Member> {
        self.by_id.values()
    }

    /// The servers of any status, sorted by name. The allocation changes only if one of them does.
    pub const fn servers(&self) -> &Arc<[Member]> {
        &self.servers
    }

    /// Whether no member other than `own` is alive.
    pub fn is_alone(&self, own: NodeId) -> bool {
        let is_alive = self.get(own).map(|it| it.status) == Some(MemberStatus::Alive);
        self.alive() <= usize::from(is_alive)
    }

    /// The members that differ from `before`. A slow reader skips states, but misses no member.
    pub fn changes_since<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = Change<'a>> {
        before.by_id.diff(&self.by_id).map(|item| match item {
            DiffItem::Add(_, new) => (None, Some(new)),
            DiffItem::Update { old, new } => (Some(old.1), Some(new.1)),
            DiffItem::Remove(_, old) => (Some(old), None),
        })
    }

    /// A copy of all members, sorted by name.
    pub(crate) fn sorted(&self) -> Arc<[Member]> {
        sorted(self.iter().cloned().collect())
    }

    /// Adds, replaces or removes a member.
    pub(super) fn set(&mut self, node_id: NodeId, new: Option<&Member>) {
        if self.get(node_id) == new {
            return;
        }
        let old = match new {
            Some(new) => self.by_id.insert(node_id, new.clone()),
            None => self.by_id.remove(&node_id),
        };
        for (member, step) in [(old.as_ref(), -1), (new, 1)] {
            let index = member.map(|it| usize::from(it.status.code()));
            if let Some(count) = index.and_then(|it| self.counts.get_mut(it)) {
                *count = count.saturating_add_signed(step);
            }
        }
        let is_server = |member: &&Member| member.info.server().is_some();
        if old.iter().chain(new).any(|it| is_server(&it)) {
            let others = self
                .servers
                .iter()
                .filter(|server| server.info.node_id != node_id);
            self.servers = sorted(others.chain(new.filter(is_server)).cloned().collect());
        }
    }
}

impl Roster {
    /// A roster of these members, for tests.
    pub fn of(members: &[Member]) -> Self {
        let mut roster = Self::default();
        for member in members {
            roster.set(member.info.node_id, Some(member));
        }
        roster
    }
}

fn sorted(mut members: Vec<Member>) -> Arc<[Member]> {
    members.sort_unstable_by(|a, b| {
        (&a.info.name, a.info.node_id).cmp(&(&b.info.name, b.info.node_id))
    });
    members.into()
}
