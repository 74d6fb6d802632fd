//! A write to the catalog that ACLs refused, and the repair that fits its cause.

use std::collections::{BTreeMap, HashSet};

use quorate_base::acl::{Resource, Rule, Secret, TokenSetting};
use quorate_base::types::ErrorKind;
use quorate_state::NodeInfo;

use super::Services;
use super::batch::{Batch, Mark, Queue};
use super::table::{Origin, Table};

/// How many rejected writes a message names.
const SHOWN: usize = 3;

/// The token that a write was sent with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Token {
    /// The one that came with the registration.
    Own,
    /// The one in this setting.
    Of(TokenSetting),
    /// None, because this setting is empty.
    Unset(TokenSetting),
}

/// Why ACLs refused a write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Denied {
    kind: ErrorKind,
    token: Token,
    rule: Rule,
    /// Whether the agent wrote on its own behalf.
    is_for_agent: bool,
    /// Whether a service in a file lacks a right, and has no token of its own.
    is_of_files: bool,
}

impl Denied {
    /// `None` if `kind` is no refusal.
    pub(super) fn new(kind: ErrorKind, batch: &Batch, table: &Table) -> Option<Self> {
        let (caller, tokens) = (&batch.caller, &table.tokens);
        let token = match tokens.token_of(caller) {
            _ if caller.token.is_some() => Token::Own,
            None => Token::Unset(caller.setting),
            used if used == tokens.default.as_ref() => Token::Of(TokenSetting::Default),
            Some(_) => Token::Of(caller.setting),
        };
        let rule = table.rule_for(batch.marks.first()?);
        let is_for_agent = batch.queue == Queue::Removals
            || token != Token::Own && caller.setting == TokenSetting::Agent;
        let is_of_files = kind == ErrorKind::Denied
            && token != Token::Own
            && caller.setting.is_for_files()
            && rule.resource == Resource::Service;
        kind.is_refusal().then_some(Self {
            kind,
            token,
            rule,
            is_for_agent,
            is_of_files,
        })
    }

    /// Names the token, and what is wrong with it.
    pub(super) fn cause(&self) -> String {
        let rule = &self.rule;
        let token = match self.token {
            Token::Own => "the token that registered it".to_owned(),
            Token::Unset(TokenSetting::Default) => {
                "it was registered without a token, and".to_owned()
            }
            Token::Of(setting) | Token::Unset(setting) => format!("acl.tokens.{}", setting.name()),
        };
        match self.kind {
            ErrorKind::NotBootstrapped => "the cluster has no tokens yet".to_owned(),
            ErrorKind::Unenforced => "no token was checked".to_owned(),
            ErrorKind::UnknownToken => format!("{token} is unknown to the servers"),
            _ => format!("{token} needs the rule {rule}"),
        }
    }

    fn advice(&self, node: &NodeInfo) -> String {
        let (rule, datacenter, node) = (&self.rule, &node.datacenter, node.name.as_str());
        let set = |setting: TokenSetting| {
            let name = setting.name();
            format!("`quorate acl set-agent-token {name}` on {node}")
        };
        match (self.kind, self.token) {
            (ErrorKind::NotBootstrapped, _) => {
                "Run `quorate acl bootstrap`, or restore the snapshot that has the tokens."
                    .to_owned()
            }
            (ErrorKind::Unenforced, _) => {
                "Make every server enforce ACLs: upgrade it, and set `acl.enabled` and \
                 `acl.default_policy`."
                    .to_owned()
            }
            (ErrorKind::UnknownToken, Token::Own) => format!(
                "Its token has expired, was deleted, or was lost in a restore. Register it again on \
                 {node}, with a token that has the rule {rule}."
            ),
            (ErrorKind::UnknownToken, Token::Of(setting)) => format!(
                "Give the SecretID of an existing token, not its AccessorID, to {}.",
                set(setting)
            ),
            (_, Token::Own) => format!(
                "Add the rule to that token, or register it again on {node} with another token."
            ),
            (_, Token::Unset(TokenSetting::Default)) => {
                format!("Register it again on {node}, with a token that has the rule.")
            }
            (_, Token::Unset(TokenSetting::Agent)) => format!(
                "Create a token with `quorate acl token create -node-identity={node}:{datacenter}`, \
                 and give it to {}.",
                set(TokenSetting::Agent)
            ),
            (_, Token::Of(TokenSetting::Agent)) => format!(
                "A node identity counts only for the node and the datacenter that it names, and this \
                 is {node} in {datacenter}. Add the rule to that token, or give one from `quorate acl \
                 token create -node-identity={node}:{datacenter}` to {}.",
                set(TokenSetting::Agent)
            ),
            (_, Token::Unset(setting)) => format!(
                "Put a `token` that has the rule into the definition, or give one to {}.",
                set(setting)
            ),
            (_, Token::Of(TokenSetting::Default)) => format!(
                "Give it a token of its own on {node}: a rule for acl.tokens.default would apply to \
                 every caller without a token."
            ),
            (_, Token::Of(setting)) => format!(
                "Add the rule to that token, or give another one to {}.",
                set(setting)
            ),
        }
    }
}

/// The refusals of one sync, each with its line for the operator.
pub(super) type Denials = Vec<(String, Denied)>;

pub(super) fn summary(refused: &[String]) -> String {
    let mut lines: Vec<String> = refused.iter().take(SHOWN).cloned().collect();
    lines.extend((refused.len() > SHOWN).then(|| format!("and {} more", refused.len() - SHOWN)));
    lines.join("; ")
}

impl Services {
    /// What ACLs have kept out of the catalog in the last sync, and the advice for it.
    ///
    /// `grant_advice` says how the agent's enrolment could grant services, if it can. `ungranted` are those
    /// that the next write would be refused for.
    pub fn denied(
        &self,
        ungranted: &[Rule],
        grant_advice: impl Fn(&[&str]) -> Option<String>,
    ) -> Option<(String, String)> {
        self.read(|table| {
            let of_files = table.denied.iter().filter(|(_, denied)| denied.is_of_files);
            let rules = of_files.map(|(_, denied)| &denied.rule).chain(ungranted);
            let rules: BTreeMap<_, _> = rules.map(|rule| (rule.name.as_str(), rule)).collect();
            let names: Vec<_> = rules.keys().copied().collect();
            let (mut lines, mut advice) = (Vec::new(), Vec::new());
            let by_grant = grant_advice(&names).filter(|_| !names.is_empty());
            if let Some(by_grant) = &by_grant {
                // The servers' error names a token that the operator has never set.
                lines.extend(
                    rules
                        .values()
                        .map(|rule| format!("this node's enrolment does not grant {rule}")),
                );
                advice.push(by_grant.clone());
            }
            let others = table
                .denied
                .iter()
                .filter(|(_, denied)| !denied.is_of_files || by_grant.is_none());
            for (line, denied) in others {
                let next = denied.advice(&table.node);
                lines.push(line.clone());
                if lines.len() <= SHOWN && !advice.contains(&next) {
                    advice.push(next);
                }
            }
            (!lines.is_empty()).then(|| (summary(&lines), advice.join(" ")))
        })
    }

    /// The ids of the files' services whose present definition has not reached the catalog.
    pub fn unregistered(&self) -> Vec<String> {
        self.read(|table| {
            let of_files = table
                .services
                .iter()
                .filter(|(_, row)| row.origin == Origin::File);
            let missing = of_files.filter(|(_, row)| !row.sync.is_accepted());
            missing.map(|(id, _)| id.clone()).collect()
        })
    }

    /// What the servers have kept out of the catalog for another reason than ACLs.
    pub fn refused(&self) -> Option<String> {
        let line = self.read(|table| summary(&table.refused_otherwise));
        (!line.is_empty()).then_some(line)
    }

    /// The distinct tokens of checks and services, each with a description for the operator.
    pub fn tokens_in_use(&self) -> Vec<(String, Secret)> {
        self.read(|table| {
            let mut seen = HashSet::new();
            let mut tokens = Vec::new();
            for (id, row) in &table.checks {
                // Maintenance has no definition, and its state never changes.
                if row.definition.is_some()
                    && let Some(token) = &row.caller.token
                    && seen.insert(token)
                {
                    tokens.push((format!("the token of the check {id}"), token.clone()));
                }
            }
            for (id, row) in &table.services {
                if let Some(token) = &row.caller.token
                    && seen.insert(token)
                {
                    tokens.push((format!("the token of the service {id}"), token.clone()));
                }
            }
            tokens
        })
    }

    /// Whether the catalog cannot learn that a service has failed: the agent may neither write its
    /// checks nor remove it.
    pub fn is_locked_out(&self) -> bool {
        self.is_agent_token_refused()
            && self.read(|table| {
                let is_withheld = |id| {
                    table
                        .services
                        .get(id)
                        .is_some_and(|row| row.withheld_for.is_some())
                };
                let mut removals = table.refused_removals.iter();
                let mut rows = table.services.values().peekable();
                removals.any(|mark| matches!(mark, Mark::GoneService(id) if is_withheld(id)))
                    || rows.peek().is_some() && rows.all(|row| row.sync.was_postponed())
            })
    }

    /// Whether the last sync needed another `acl.tokens.agent`.
    pub fn is_agent_token_refused(&self) -> bool {
        self.read(|table| table.denied.iter().any(|(_, denied)| denied.is_for_agent))
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::acl::Level;

    use super::*;

    #[test]
    fn advice_fits_the_error_and_the_token() {
        use ErrorKind::{NotBootstrapped, Unenforced, UnknownToken};
        use TokenSetting::{Agent, ConfigFile};
        let node = crate::testing::node("n1");
        let (lacks, default) = (ErrorKind::Denied, TokenSetting::Default);
        for (kind, token, has, has_not) in [
            (lacks, Token::Of(Agent), "Add the rule", "AccessorID"),
            (lacks, Token::Of(Agent), "n1 in dc1", "DATACENTER"),
            (UnknownToken, Token::Of(Agent), "not its AccessorID", "rule"),
            (UnknownToken, Token::Own, "Register it again", "set-agent"),
            (
                lacks,
                Token::Unset(default),
                "without a token",
                "acl.tokens",
            ),
            (
                lacks,
                Token::Of(default),
                "token of its own",
                "Add the rule",
            ),
            (
                lacks,
                Token::Unset(Agent),
                "-node-identity=n1:dc1",
                "Add the rule",
            ),
            (
                lacks,
                Token::Unset(ConfigFile),
                "definition",
                "Add the rule",
            ),
            (NotBootstrapped, Token::Own, "acl bootstrap", "rule"),
            (Unenforced, Token::Own, "every server", "rule"),
        ] {
            let rule = Rule::new(Resource::Service, "web", Level::Write);
            let denied = Denied {
                kind,
                token,
                rule,
                is_for_agent: false,
                is_of_files: false,
            };
            let text = format!("{} {}", denied.cause(), denied.advice(&node));
            assert!(text.contains(has) && !text.contains(has_not), "{text}");
        }
    }
}
