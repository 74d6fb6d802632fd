//! Whom the servers admit: the rules in this server's files, followed by the groups in the cluster's state.

use std::sync::{Arc, Mutex};

use arc_swap::ArcSwap;
use quorate_base::host::lock;
use quorate_base::log::error;
use quorate_base::types::{NodeName, Warning};
use quorate_config::{Config, EnrolmentConfig, JoinRule};
use quorate_raft::Raft;
use quorate_state::State;
use quorate_state::enrolment::{Digest, Groups};

use super::Rules;
use super::decide::{Holder, Lists, RuleSet, Situation};
use super::groups::rule_of;

#[derive(Debug, Clone)]
pub struct Policy {
    pub(super) config: Arc<Config>,
    /// Those of `config`, with the rules of the groups added.
    pub(super) settings: EnrolmentConfig,
    pub(super) rule_set: RuleSet,
    pub(super) rules: Rules,
    groups: Groups,
}

impl Policy {
    /// The policy of the files alone, from which `rules` were made.
    pub fn new(config: Arc<Config>, rules: Rules) -> Self {
        Self {
            settings: config.enrolment.clone(),
            rule_set: RuleSet::new(&config.enrolment),
            config,
            rules,
            groups: Groups::default(),
        }
    }

    /// Adds the groups. One that clashes with an earlier rule is left out, so a file always wins.
    fn with_groups(&self, groups: &Groups, earlier: &Rules) -> Self {
        let mut all = Self {
            groups: groups.clone(),
            ..self.clone()
        };
        for (name, group) in groups.iter() {
            let added = rule_of(name, group, &self.config).and_then(|rule| {
                if let Some(other) = all.clash(&rule) {
                    return Err(format!("it clashes with the rule `{}`", other.describe()));
                }
                // Its nodes keep their grants even if this server cannot verify new ones.
                all.settings.secure_join.rules.push(rule.clone());
                all.rules.add(&rule, &self.config, Some(earlier))
            });
            if let Err(error) = added {
                error!(target: "agent.server", group = name, error, "a group admits nobody at this server");
            }
        }
        all.rule_set = RuleSet::new(&all.settings);
        all
    }

    /// Whether the files let this server enrol clients. With a secret file it always does, because the
    /// cluster may have groups even if the files admit nobody.
    pub(super) fn enrols(&self) -> bool {
        self.settings.admits_nodes() || self.config.secret.is_set()
    }

    /// A rule to which a machine of `rule` could belong too.
    pub(super) fn clash(&self, rule: &JoinRule) -> Option<&JoinRule> {
        let mut rules = self.settings.secure_join.rules.iter();
        rules.find(|other| other.clashes_with(rule))
    }

    pub(super) fn situation<'a>(
        &'a self,
        state: &'a State,
        lists: &'a Lists,
        holder: &'a dyn Fn(&NodeName) -> Holder,
    ) -> Situation<'a> {
        Situation {
            records: state.enrolment(),
            rules: &self.rule_set,
            lists,
            holder,
        }
    }

    /// The warning that this server lacks the plug-in of a rule.
    pub(super) fn plugin_warning(&self) -> Option<Warning> {
        self.rules.token_groups.iter().find_map(|inventory| {
            let Warning { line, advice } = lock(&inventory.plugin_fault).clone()?;
            let group = &inventory.rule.group;
            let line = format!("this server cannot list the machines of the group {group}: {line}");
            Some(Warning::new(line, advice))
        })
    }

    /// The group that has the lasting token with this digest.
    pub(super) fn group_of(&self, digest: &Digest) -> Option<&str> {
        self.rule_set.of_token(digest)?.method.group()
    }
}

/// Keeps the policy in step with the files and with the state.
#[derive(Debug)]
pub(super) struct Policies {
    raft: Raft,
    files: ArcSwap<Policy>,
    last: Mutex<Arc<Policy>>,
}

impl Policies {
    pub(super) fn new(files: Policy, raft: Raft) -> Self {
        let files = Arc::new(files);
        Self {
            raft,
            last: Mutex::new(Arc::clone(&files)),
            files: files.into(),
        }
    }

    /// What all servers must have alike.
    pub(super) fn of_files(&self) -> Arc<Policy> {
        self.files.load_full()
    }

    /// The policy for the state as it is now, so that a new leader never judges by outdated groups. It
    /// stays the same allocation until something changes.
    pub(super) fn current(&self) -> Arc<Policy> {
        let mut last = lock(&self.last);
        let state = self.raft.shared_state();
        if last.groups != *state.groups() {
            *last = Arc::new(self.files.load().with_groups(state.groups(), &last.rules));
        }
        Arc::clone(&last)
    }

    pub(super) fn reload(&self, files: Policy) {
        let mut last = lock(&self.last);
        *last = Arc::new(files.with_groups(&last.groups, &last.rules));
        self.files.store(Arc::new(files));
    }
}
