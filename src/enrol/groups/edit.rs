//! One change of a group. It takes away only what it names, so a forgotten flag costs no machine anything.

use std::collections::BTreeMap;

use quorate_base::tls::sha256;
use quorate_base::types::{JoinTokenText, Loose, LooseError};
use quorate_state::enrolment::{Digest, Group};

use super::show_digest;

/// Maximum number of tokens of a group. Two are needed while its image is replaced.
const TOKENS_MAX: usize = 8;
const NETWORKS_MAX: usize = 64;
/// Maximum length of a condition, in bytes.
const TEXT_BYTES_MAX: usize = 1_024;
/// How much of a digest names a token: `sha256:` and the eight digits that the tables show.
const DIGEST_CHARS_MIN: usize = 15;

/// The body of `PUT /v1/secure-join/group/NAME`.
#[derive(Default)]
pub(super) struct Edit {
    conditions: BTreeMap<String, String>,
    networks: Vec<String>,
    /// Whether the two above replace those of the group, instead of adding to them.
    pub(super) replaces_conditions: bool,
    services: ListEdit,
    policies: ListEdit,
    dns: Option<bool>,
    adds_new_token: bool,
    /// An existing token to add, or else empty.
    token: String,
    /// How the digest of a token to remove begins, or else empty.
    dropped_token: String,
}

#[derive(Default)]
struct ListEdit {
    added: Vec<String>,
    removed: Vec<String>,
}

impl ListEdit {
    /// A misspelt name must not look like a grant that was taken back.
    fn apply(self, list: &mut Vec<String>) -> Result<(), String> {
        add(list, self.added);
        if let Some(name) = self.removed.iter().find(|name| !list.contains(name)) {
            let granted = if list.is_empty() {
                "none".to_owned()
            } else {
                list.join(", ")
            };
            return Err(format!(
                "the group has no grant named {name:?}; of that kind it has {granted}"
            ));
        }
        list.retain(|name| !self.removed.contains(name));
        Ok(())
    }
}

fn add<T: PartialEq>(list: &mut Vec<T>, items: impl IntoIterator<Item = T>) {
    for item in items {
        if !list.contains(&item) {
            list.push(item);
        }
    }
}

impl Edit {
    pub(super) fn parse(json: &str) -> Result<Self, String> {
        let body = Loose::new(serde_json::from_str(json).unwrap_or_default());
        let mut body = body.map_err(|error| error.to_string())?;
        let edit = Self::take_from(&mut body).map_err(|error| error.to_string())?;
        // A misspelt condition would admit more than was meant.
        if let Some(name) = body.left().next() {
            return Err(format!("the field `{name}` is unknown"));
        }
        let mut texts = edit.conditions.values().chain(&edit.networks);
        let lists = [&edit.networks, &edit.services.added, &edit.policies.added];
        if texts.any(|text| text.len() > TEXT_BYTES_MAX)
            || lists.iter().any(|list| list.len() > NETWORKS_MAX)
        {
            return Err(
                "a condition has at most 1,024 bytes, and a list at most 64 entries; grant more services \
                 by a prefix, such as -service='app-*', or by an ACL policy"
                    .to_owned(),
            );
        }
        Ok(edit)
    }

    fn take_from(body: &mut Loose) -> Result<Self, LooseError> {
        Ok(Self {
            conditions: body.map("Conditions")?,
            networks: body.texts("Networks")?,
            replaces_conditions: body.flag("ReplaceConditions")?,
            services: ListEdit {
                added: body.texts("Services")?,
                removed: body.texts("RemoveServices")?,
            },
            policies: ListEdit {
                added: body.texts("Policies")?,
                removed: body.texts("RemovePolicies")?,
            },
            dns: body.has("DNS").then_some(body.flag("DNS")?),
            adds_new_token: body.flag("NewToken")?,
            token: body.text("Token")?,
            dropped_token: body.text("DropToken")?,
        })
    }

    /// The digest of the CA that the given token was made for.
    pub(super) fn pin(&self) -> Option<Digest> {
        Some(self.token.parse::<JoinTokenText>().ok()?.pin)
    }

    /// The group after this change. `old` is `None` for a new one.
    pub(super) fn apply(
        self,
        old: Option<&Group>,
        new_secret: impl FnOnce() -> [u8; 32],
    ) -> Result<Group, String> {
        let mut group = old.cloned().unwrap_or_default();
        self.change_conditions(&mut group, old.is_none())?;
        let is_platform = |group: &Group| group.conditions.contains_key("platform");
        if old.is_some_and(|old| is_platform(old) != is_platform(&group)) {
            return Err(
                "a group cannot change between a token and a cloud identity; admit a new group, \
                        and delete this one once its machines are gone"
                    .to_owned(),
            );
        }
        if !is_platform(&group) {
            self.change_tokens(&mut group.secrets, new_secret)?;
        } else if self.adds_new_token || !self.token.is_empty() || !self.dropped_token.is_empty() {
            return Err("a group with a cloud identity has no tokens".to_owned());
        }
        group.rights.dns = self
            .dns
            .unwrap_or_else(|| old.is_none() || group.rights.dns);
        self.services.apply(&mut group.rights.services)?;
        self.policies.apply(&mut group.rights.policies)?;
        Ok(group)
    }

    fn change_conditions(&self, group: &mut Group, is_new: bool) -> Result<(), String> {
        if is_new || self.replaces_conditions {
            if self.conditions.is_empty() && self.networks.is_empty() {
                let what = if is_new {
                    "no group has this name yet"
                } else {
                    "no conditions are given"
                };
                return Err(format!(
                    "{what}; say which machines belong to it with -network, -machines or -platform"
                ));
            }
            (group.conditions, group.networks) = (self.conditions.clone(), Vec::new());
        } else if let Some(field) = self.narrowed(group) {
            return Err(format!(
                "the group has another `{field}` or none, so this could shut out its machines. To change it, \
                 state all of the group's conditions with -replace-conditions"
            ));
        }
        add(&mut group.networks, self.networks.iter().cloned());
        if group.networks.len() > NETWORKS_MAX {
            return Err("a group has at most 64 networks".to_owned());
        }
        Ok(())
    }

    /// A condition that a machine of the group might not meet. A first network is one, but no further one.
    fn narrowed(&self, group: &Group) -> Option<&str> {
        let mut given = self.conditions.iter();
        let other = given.find(|(field, value)| group.conditions.get(*field) != Some(value));
        let is_first = group.networks.is_empty() && !self.networks.is_empty();
        other
            .map(|(field, _)| field.as_str())
            .or_else(|| is_first.then_some("network"))
    }

    fn change_tokens(
        &self,
        secrets: &mut Vec<[u8; 32]>,
        new_secret: impl FnOnce() -> [u8; 32],
    ) -> Result<(), String> {
        if !self.token.is_empty() {
            let token = self.token.parse::<JoinTokenText>().ok();
            let token = token.filter(|token| !JoinTokenText::is_marked(&token.secret));
            add(
                secrets,
                [token.ok_or("the given token is no lasting token")?.secret],
            );
        }
        if self.adds_new_token || secrets.is_empty() {
            secrets.push(new_secret());
        }
        if !self.dropped_token.is_empty() {
            let count = secrets.len();
            let is_named =
                |secret: &[u8; 32]| show_digest(&sha256(secret)).starts_with(&self.dropped_token);
            secrets
                .retain(|secret| self.dropped_token.len() < DIGEST_CHARS_MIN || !is_named(secret));
            if secrets.len() == count {
                return Err("the group has no such token; name one as `quorate secure-join groups` shows it".to_owned());
            }
        }
        match secrets.len() {
            0 => Err(
                "that is the group's only token; add -new-token, or delete the group".to_owned(),
            ),
            1..=TOKENS_MAX => Ok(()),
            _ => Err("a group has at most 8 tokens; remove one with -drop-token".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn edited(old: Option<&Group>, body: &Value) -> Result<Group, String> {
        Edit::parse(&body.to_string())?.apply(old, rand::random)
    }

    fn web() -> Group {
        let body = json!({"Networks": ["10.0.0.0/24"], "Services": ["web"], "Policies": ["shop"]});
        edited(None, &body).unwrap()
    }

    #[test]
    fn repeated_change_only_adds_and_keeps_the_token() {
        let web = web();
        assert!(web.rights.dns && web.secrets.len() == 1);
        assert_eq!(edited(Some(&web), &json!({})), Ok(web.clone()));

        let more = json!({"Networks": ["10.0.1.0/24"], "Services": ["api", "web"], "DNS": false});
        let more = edited(Some(&web), &more).unwrap();
        assert_eq!(more.networks, ["10.0.0.0/24", "10.0.1.0/24"]);
        assert_eq!(more.rights.services, ["web", "api"]);
        assert_eq!(
            (&more.rights.policies, &more.secrets),
            (&web.rights.policies, &web.secrets)
        );

        let less = edited(Some(&more), &json!({"RemoveServices": ["web"]})).unwrap();
        assert_eq!(
            (less.rights.services, less.rights.dns),
            (vec!["api".to_owned()], false)
        );
    }

    #[test]
    fn conditions_narrow_only_when_they_are_replaced() {
        let (web, machines) = (web(), json!({"machines": "provider=hetzner name=a"}));
        let error = edited(Some(&web), &json!({"Conditions": machines})).unwrap_err();
        assert!(error.contains("-replace-conditions"), "{error}");

        let listed = json!({"Conditions": machines, "ReplaceConditions": true});
        let listed = edited(Some(&web), &listed).unwrap();
        assert!(listed.networks.is_empty() && listed.secrets == web.secrets);
        edited(Some(&listed), &json!({"Networks": ["10.0.0.0/24"]})).unwrap_err();
    }

    #[test]
    fn tokens_are_added_given_again_and_dropped_by_their_digest() {
        let web = web();
        let first = show_digest(&sha256(&web.secrets[0]));
        let both = edited(Some(&web), &json!({"NewToken": true})).unwrap();
        let second = edited(Some(&both), &json!({"DropToken": format!("{first:.15}")})).unwrap();
        assert_eq!(second.secrets, both.secrets[1..]);

        let (secret, pin) = (web.secrets[0], [0; 32]);
        let again = json!({"Networks": ["::1"], "Token": JoinTokenText { secret, pin }.reveal()});
        assert_eq!(edited(None, &again).unwrap().secrets, web.secrets);
    }

    #[test]
    fn change_that_cannot_be_meant_is_refused() {
        let web = web();
        let own = show_digest(&sha256(&web.secrets[0]));
        let once = JoinTokenText {
            secret: JoinTokenText::mark([0; 32]),
            pin: [0; 32],
        };
        let aws = json!({"Conditions": {"platform": "aws"}, "ReplaceConditions": true});
        for (body, words) in [
            (json!({"Network": ["::1"]}), "unknown"),
            (json!({"ReplaceConditions": true}), "no conditions"),
            (json!({"RemoveServices": ["wbe"]}), "it has web"),
            (json!({"DropToken": own}), "only token"),
            (
                json!({"DropToken": "sha256:", "NewToken": true}),
                "no such token",
            ),
            (json!({"Token": once.reveal()}), "no lasting token"),
            (json!({"Networks": vec!["::1"; 65]}), "at most 64"),
            (aws, "cannot change"),
        ] {
            let error = edited(Some(&web), &body).unwrap_err();
            assert!(error.contains(words), "{body}: {error}");
        }
        let misspelt = edited(None, &json!({"Services": ["web"]})).unwrap_err();
        assert!(misspelt.contains("no group has this name"), "{misspelt}");
    }
}
