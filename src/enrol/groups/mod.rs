//! The groups that an operator admits with a command, and that the cluster stores (ADR 77).
//!
//! `edit` changes a group, `rule` turns it into a rule like those in the files, `members` shuts out the nodes
//! that no longer belong to it, and `invitation` tells a new machine how to join. `lists` reads
//! the providers' lists of machines, and `review` compares running nodes with them. This file carries out the
//! operator's requests at the leader.

mod edit;
mod invitation;
mod lists;
mod members;
mod review;
mod rule;
#[cfg(test)]
mod testing;

use std::collections::BTreeMap;
use std::sync::Arc;

use data_encoding::HEXLOWER;
use quorate_api::NodeError;
use quorate_base::acl::Secret;
use quorate_base::log::info;
use quorate_base::tls::{Tls, sha256};
use quorate_base::types::{JoinTokenText, MemberStatus};
use quorate_config::JoinRule;
use quorate_directory::Directory;
use quorate_gossip::Gossip;
use quorate_pki::HasSecret as _;
use quorate_raft::Raft;
use quorate_state::enrolment::{Change, Digest, Group, Record};

use crate::admin::invalid;
use crate::answer::{
    AdmittedGroup, DeletedGroup, GroupOrigin, GroupRule, ListedGroup, RuleDetails,
};
use crate::policy::Policies;
use crate::trust::{pin, server_cas};
use crate::{Nodes, Server};
use edit::Edit;

pub use review::Reviews;
pub(super) use rule::rule_of;

/// Maximum number of stored groups. The leader visits all records for each group.
const GROUPS_MAX: usize = 256;

/// How many records each rule has, and how many of those nodes run, by the rule's id.
struct Counts {
    enrolled: BTreeMap<String, usize>,
    running: BTreeMap<String, usize>,
}

/// Stores and deletes groups.
#[derive(Debug)]
pub struct Groups {
    policy: Arc<Policies>,
    raft: Raft,
    gossip: Gossip,
    tls: Tls,
    directory: Directory,
    nodes: Arc<Nodes>,
    /// Held while a group is changed, so that no change overwrites another.
    turn: tokio::sync::Mutex<()>,
}

impl Groups {
    pub(crate) fn new(
        policy: Arc<Policies>,
        raft: Raft,
        gossip: Gossip,
        tls: Tls,
        directory: Directory,
        nodes: Arc<Nodes>,
    ) -> Self {
        Self {
            policy,
            raft,
            gossip,
            tls,
            directory,
            nodes,
            turn: tokio::sync::Mutex::default(),
        }
    }

    /// Creates or changes a group, and returns it with what a new machine needs.
    pub(super) async fn admit(
        &self,
        server: &impl Server,
        name: &str,
        edit: &Secret,
    ) -> Result<AdmittedGroup, NodeError> {
        let _turn = self.turn.lock().await;
        let state = self.raft.shared_state();
        let files = self.policy.of_files();
        if !files.settings.secure_join.admits_nodes() && !files.config.secret.is_set() {
            return Err(invalid(
                "the servers enrol no clients; give them a secret file, or with your own certificates set \
                 secure_join.allow_tokens",
            ));
        }
        let old = state.groups().get(name);
        if old.is_none() && state.groups().iter().len() >= GROUPS_MAX {
            return Err(invalid("a cluster stores at most 256 groups"));
        }
        self.check_not_in_files(name)?;
        let edit = Edit::parse(edit.expose()).map_err(NodeError::Invalid)?;
        if edit.pin().is_some_and(|pin| !self.has_had_ca(&pin)) {
            return Err(invalid(
                "that token was made for another cluster, whose machines it would admit",
            ));
        }
        let replaces_conditions = edit.replaces_conditions;
        let group = edit.apply(old, rand::random).map_err(NodeError::Invalid)?;
        let rule = self.check_group(name, &group)?;
        let pin = pin(&self.tls)?;
        let is_changed = old != Some(&group);
        let mut shut_out = match old {
            None => self.shut_out_earlier_members(server, name, &group).await?,
            Some(_) => Vec::new(),
        };
        if is_changed {
            let change = Change::SetGroup(name.to_owned(), Some(group.clone()));
            self.nodes.write(server, change).await?;
            info!(target: "agent.server", group = name, "stored a group");
        }
        // Even if nothing has changed, so that repeating an interrupted command finishes it.
        if replaces_conditions || old.is_none() {
            let before = self.rule_id(name, old);
            let after = rule.id();
            let ids = [before.as_str(), after.as_str()];
            shut_out.extend(self.shut_out_excluded(server, name, &ids).await?);
        }

        let members = self.gossip.servers();
        let present = members
            .iter()
            .filter(|member| member.status != MemberStatus::Left);
        let servers: Vec<_> = present.map(|member| member.info.gossip_addr).collect();
        let token = group
            .secrets
            .last()
            .map(|&secret| JoinTokenText { secret, pin });
        Ok(AdmittedGroup {
            name: name.to_owned(),
            rule: show(GroupOrigin::Cluster, &rule, &self.counts()),
            changed: is_changed || !shut_out.is_empty(),
            shut_out,
            token: token.as_ref().map(JoinTokenText::reveal),
            flags: invitation::flags(&files.config, &servers, &rule, &pin),
        })
    }

    /// The id by which records name a group's rule. Without a cloud identity, that is the group's name.
    fn rule_id(&self, name: &str, group: Option<&Group>) -> String {
        let config = &self.policy.of_files().config;
        let rule = group.and_then(|group| rule_of(name, group, config).ok());
        rule.map_or_else(|| name.to_owned(), |rule| rule.id())
    }

    fn has_had_ca(&self, pin: &Digest) -> bool {
        let state = self.raft.shared_state();
        let secret = self.tls.secret();
        let in_file = secret.iter().flat_map(|secret| secret.chain());
        let mut earlier = in_file.chain(state.server_chain().iter().cloned());
        server_cas(&self.tls).contains(pin) || earlier.any(|ca| sha256(&ca) == *pin)
    }

    fn check_not_in_files(&self, name: &str) -> Result<(), NodeError> {
        if self.policy.of_files().rules.token_group(name).is_some() {
            return Err(NodeError::Invalid(format!(
                "the group {name} is in `secure_join.rules` of the servers' files; change it there on all \
                 servers, and run `quorate reload` on each"
            )));
        }
        Ok(())
    }

    /// Returns the group's rule, if it can admit machines and takes none from another rule.
    fn check_group(&self, name: &str, group: &Group) -> Result<JoinRule, NodeError> {
        let state = self.raft.shared_state();
        let files = self.policy.of_files();
        let rule = rule_of(name, group, &files.config).map_err(NodeError::Invalid)?;
        rule::check(&rule).map_err(NodeError::Invalid)?;
        files
            .rules
            .clone()
            .add(&rule, &files.config, None)
            .map_err(NodeError::Invalid)?;
        if let Some(other) = files.clash(&rule) {
            return Err(NodeError::Invalid(format!(
                "the rule `{}` in the servers' files has the same identity or token; change that one on all \
                 servers, and run `quorate reload` on each",
                other.describe()
            )));
        }
        for (other, stored) in state.groups().iter().filter(|(other, _)| *other != name) {
            if rule_of(other, stored, &files.config).is_ok_and(|other| other.clashes_with(&rule)) {
                return Err(NodeError::Invalid(format!(
                    "the group {other} has the same identity or token; change that group instead"
                )));
            }
        }
        Ok(rule)
    }

    /// Returns the group as it was. Without a group, it shuts out the nodes that still name it: those of a rule
    /// that was removed from the files, or of a deletion that was interrupted.
    pub(super) async fn delete(
        &self,
        server: &impl Server,
        name: &str,
    ) -> Result<DeletedGroup, NodeError> {
        let _turn = self.turn.lock().await;
        let state = self.raft.shared_state();
        let group = state.groups().get(name);
        let rule = if let Some(group) = group {
            let shown = self.show_stored(name, group, &self.counts());
            self.nodes
                .write(server, Change::SetGroup(name.to_owned(), None))
                .await?;
            info!(target: "agent.server", group = name, "deleted a group");
            Some(shown)
        } else {
            self.check_not_in_files(name)?;
            None
        };
        // A rule in the files that has hidden the group keeps its nodes.
        let id = self.rule_id(name, group);
        let shut_out = match self.policy.current().rule_set.with_id(&id) {
            Some(_) => Vec::new(),
            None => self.shut_out_excluded(server, name, &[&id]).await?,
        };
        if group.is_none() && shut_out.is_empty() {
            return Err(invalid(
                "no group has this name; `quorate secure-join groups` lists them",
            ));
        }
        Ok(DeletedGroup {
            name: name.to_owned(),
            rule,
            shut_out,
        })
    }

    /// Gives each stored group one new token in place of all that it has.
    pub(super) async fn replace_tokens(&self, server: &impl Server) -> Result<(), NodeError> {
        let _turn = self.turn.lock().await;
        let state = self.raft.shared_state();
        for (name, group) in state.groups().iter() {
            if !group.secrets.is_empty() {
                let group = Group {
                    secrets: vec![rand::random()],
                    ..group.clone()
                };
                self.nodes
                    .write(server, Change::SetGroup(name.clone(), Some(group)))
                    .await?;
            }
        }
        Ok(())
    }

    /// All rules, in the order in which they are tried.
    pub(super) fn list(&self) -> Vec<ListedGroup> {
        let state = self.raft.shared_state();
        let files = self.policy.of_files();
        let counts = self.counts();
        let of_file = |rule: &JoinRule| {
            let name = rule.of_token().map_or("", |rule| &rule.group);
            ListedGroup {
                name: name.to_owned(),
                rule: show(GroupOrigin::File, rule, &counts),
            }
        };
        let stored = state.groups().iter();
        let stored = stored.map(|(name, group)| ListedGroup {
            name: name.clone(),
            rule: self.show_stored(name, group, &counts),
        });
        let in_files = files.settings.secure_join.rules.iter().map(of_file);
        in_files.chain(stored).collect()
    }

    fn show_stored(&self, name: &str, group: &Group, counts: &Counts) -> GroupRule {
        let files = self.policy.of_files();
        match rule_of(name, group, &files.config) {
            Ok(rule) if files.clash(&rule).is_some() => {
                show(GroupOrigin::HiddenByFile, &rule, counts)
            }
            Ok(rule) => show(GroupOrigin::Cluster, &rule, counts),
            Err(why) => GroupRule {
                origin: GroupOrigin::Cluster,
                admits: format!("nobody: {why}"),
                details: None,
            },
        }
    }

    fn counts(&self) -> Counts {
        let state = self.raft.shared_state();
        let count = |records: Vec<&Record>| {
            let mut counts = BTreeMap::<String, usize>::new();
            for id in records.iter().filter_map(|record| record.method.rule()?.1) {
                *counts.entry(id.to_owned()).or_default() += 1;
            }
            counts
        };
        let records = state.enrolment().records();
        Counts {
            enrolled: count(records.filter(|record| !record.is_revoked).collect()),
            running: count(self.nodes.running(&state, |_| true)),
        }
    }
}

fn show(origin: GroupOrigin, rule: &JoinRule, counts: &Counts) -> GroupRule {
    let id = rule.id();
    let digests = rule.of_token().into_iter().flat_map(|rule| &rule.digests);
    let details = RuleDetails {
        grants: rule.rights().clone().into(),
        token_digests: digests.map(show_digest).collect(),
        nodes: counts.enrolled.get(&id).copied().unwrap_or_default(),
        running: counts.running.get(&id).copied().unwrap_or_default(),
    };
    GroupRule {
        origin,
        admits: rule.demands(),
        details: Some(details),
    }
}

pub(super) fn show_digest(digest: &Digest) -> String {
    format!("sha256:{}", HEXLOWER.encode(digest))
}
