//! The remedy for each refusal. The joiner receives it too, so it must not reveal the servers' rules.

use std::net::IpAddr;

use data_encoding::HEXLOWER;
use quorate_api::login::Failure;
use quorate_base::datadir::Reset;
use quorate_base::types::{JoinTokenText, NodeName, Warning};
use quorate_config::Platform;
use quorate_state::enrolment::{Method, NO_RECORD, refusal};

use super::Policy;
use super::decide::{Condition, Refusal};
use super::inventory::{Inventory, Turn};
use super::message::{Caller, Proof, Request, TokenFault};
use super::rules::{Denial, refused};

const RELOAD: &str = "and run `quorate reload` on each. The client keeps trying.";
pub(super) const THROTTLED: &str = "Nothing has to be repaired. The cloud limits the calls of the servers, \
    which slow down, and the client asks again. If it lasts, look for other programs that use up that quota.";
const NEXT_LIST: &str = "Nothing is needed. The leader pauses between two lookups to spare the provider's \
    quota, and this agent asks again.";
const NEW_JOIN_TOKEN: &str = "a new join token from `quorate secure-join token create`";

/// Refuses a request, with the remedy for the way in which that client enrols.
pub(super) fn refuse(
    refusal: &Refusal,
    request: &Request,
    caller: &Caller,
    policy: &Policy,
) -> Denial {
    let name = &request.name;
    let Warning {
        mut line,
        mut advice,
    } = explain(refusal, name, caller.addr.ip().to_canonical());
    let mut other_name = None;
    match refusal {
        Refusal::NoToken => {
            let has_groups = policy.settings.secure_join.token_rules().next().is_some();
            let token = if has_groups {
                "the lasting token of its group"
            } else {
                NEW_JOIN_TOKEN
            };
            advice = format!(
                "Put {token} into the `secure_join.token_file` of {name}. It keeps trying."
            );
            match caller.token_fault {
                Some(TokenFault::Missing) => line += "; its `token_file` does not exist",
                Some(TokenFault::OtherContent) => {
                    line += "; its `token_file` holds something else, such as an ACL token";
                }
                Some(TokenFault::Unreadable) => {
                    line += "; it cannot read its `token_file`";
                    advice = format!(
                        "On {name}, let the agent's user read that file. The agent keeps trying."
                    );
                }
                None => {}
            }
        }
        Refusal::Revoked(_) if matches!(request.proof, Proof::JoinToken(secret) if JoinTokenText::is_marked(&secret)) =>
        {
            advice = format!("{advice} Then give {name} {NEW_JOIN_TOKEN}.");
        }
        Refusal::Unmet {
            condition: Condition::Name(given),
            ..
        } => {
            other_name = given.parse().ok();
            advice = rename(name.as_str(), given);
        }
        Refusal::Unmet { .. } => advice += " If you do not know the machine, replace the token.",
        _ => {}
    }
    let remedy = Some(advice).filter(|advice| !advice.is_empty());
    Denial {
        other_name,
        remedy,
        ..refused(line)
    }
}

/// Why the node `name` at `address` is refused or does not meet a rule, and what heals that.
pub(super) fn explain(refusal: &Refusal, name: &NodeName, address: IpAddr) -> Warning {
    match refusal {
        Refusal::NoToken => Warning::new(NO_RECORD, ""),
        Refusal::NoList(group) => Warning::new(format!("the group {group} has no list"), ""),
        Refusal::Stored(reason) => Warning::new(*reason, for_stored(reason, name)),
        Refusal::Unmet { group, condition } => unmet(group, condition, name, address),
        Refusal::UnknownToken(digest) => Warning::new(
            format!(
                "its lasting token is unknown: no rule has its digest sha256:{:.8}",
                HEXLOWER.encode(digest)
            ),
            format!(
                "If its group was deleted, stop the agent on {name}. If the token was replaced, give {name} the \
                 current token of its group. To accept this token again, add `-join-token-file=FILE` to the \
                 group's `quorate secure-join admit`; for a rule in a file, give all servers its rule, and run \
                 `quorate reload` on each."
            ),
        ),
        Refusal::Revoked(record) => Warning::new(
            format!("{}, by the record {record}", refusal::REVOKED),
            if record == name {
                format!(
                    "If this is a new machine, `quorate secure-join revoke -free-name {name}` lets it have \
                     the name. Only if you trust the revoked one again, run `quorate secure-join forget {name}`."
                )
            } else {
                format!(
                    "{name} has the disk or the machine of {record}. If that disk has left this machine, run \
                     `quorate secure-join revoke -free-machine {record}`. Only if you trust the disk again, run \
                     `quorate secure-join forget {record}`."
                )
            },
        ),
        Refusal::EnrolledAs(other) => Warning::new(
            format!("{}, {other}", refusal::OTHER_NAME),
            format!(
                "Each agent needs its own identity. If the data directory of {name} is a copy, go there, \
                 {}. If the machine was renamed, stop its earlier agent {other}; \
                 once that has stopped, `quorate secure-join forget {other}` frees the machine.",
                Reset::ELSEWHERE
            ),
        ),
        Refusal::OwnerRuns { group, machine } => Warning::new(
            format!(
                "{}: the group {group} still lists its machine {machine} as running",
                refusal::NAME_IN_USE
            ),
            format!(
                "If both machines should run, set another `node_name` on the one at {address}, and restart \
                 it. If that one replaces the machine {machine}, it gets in by itself once the list no longer \
                 shows that running, or after `quorate secure-join forget {name}`."
            ),
        ),
        Refusal::OwnerMayReturn => Warning::new(
            format!(
                "{}: it ran beside this one, and may only be rebooting",
                refusal::NAME_IN_USE
            ),
            format!(
                "If both machines should run, set another `node_name` on the one at {address}, and restart \
                 it. If that one replaces the other, run `quorate secure-join forget {name}`. Otherwise it \
                 gets the name once the other has been away for 15 minutes."
            ),
        ),
        Refusal::OwnerInOtherGroup => Warning::new(
            format!(
                "{}: it belongs to another group, and has failed without leaving the cluster",
                refusal::NAME_IN_USE
            ),
            format!(
                "If both machines should run, set another `node_name` on the one at {address}, and restart \
                 it. If that one replaces the other, run `quorate secure-join forget {name}` on a server."
            ),
        ),
        Refusal::ClientsHeld => Warning::new(
            "the clients of the replaced cluster are still held back",
            format!(
                "Nothing is needed on {name}: the new servers let it in once they have restored their \
                 backup. `quorate info -why` on a server says what they wait for."
            ),
        ),
        Refusal::OtherCluster => Warning::new(
            "the node is a member of another cluster, which this one does not replace",
            format!(
                "{name} needs no new credentials for this. If it should stay in its cluster, correct its \
                 `retry_join`. To move it here, go to its machine, {}. \
                 If these servers replace that cluster, it follows within a minute of \
                 `quorate operator raft recover` on a server.",
                Reset::ELSEWHERE
            ),
        ),
    }
}

fn unmet(group: &str, condition: &Condition, name: &NodeName, address: IpAddr) -> Warning {
    let belongs = |what: &str| {
        format!(
            "If {name} belongs to the group {group}, {what} If it belongs to another group, give it that group's token."
        )
    };
    match condition {
        Condition::Networks => Warning::new(
            format!("{address} is outside the networks of the group {group}"),
            belongs(&format!(
                "run `quorate secure-join admit -network=RANGE {group}`; for a rule in a file, add its range \
                 to that rule's `networks` on all servers, and run `quorate reload` on each."
            )),
        ),
        Condition::Listed(without_address) if !without_address.is_empty() => Warning::new(
            format!(
                "no running machine of the group {group} has {address}, but the list has no address for {}",
                without_address.join(", ")
            ),
            format!(
                "If {name} is one of those, let the provider learn its address; a hypervisor needs a running \
                 guest agent for that. Otherwise give it the tag or entry that the rule's `machines` asks for."
            ),
        ),
        Condition::Listed(_) => Warning::new(
            format!("no running machine of the group {group} has {address}"),
            belongs(
                "give it the tag or entry that the rule's `machines` asks for; `quorate discover -explain` \
                 with that string shows what is listed. It must call from a listed address, without NAT.",
            ),
        ),
        Condition::OwnAddress(one, other) => Warning::new(
            format!("the machines {one} and {other} of the group {group} share {address}"),
            "Give each machine an address of its own, or correct the provider's list.",
        ),
        Condition::Name(given) => Warning::new(
            format!("the group {group} does not allow the name {name}"),
            // A restart alone changes nothing, because the node renews by its key.
            format!(
                "To rename it to {given}, run `quorate secure-join forget {name}`. It then enrols again under \
                 that name, unless its settings have a `node_name`; in that case, set that to {given} and \
                 restart it instead."
            ),
        ),
    }
}

/// The remedy for one of the reasons that the state gives; empty if none is known.
fn for_stored(reason: &str, name: &NodeName) -> String {
    match reason {
        refusal::TOKEN_UNKNOWN | refusal::TOKEN_EXPIRED => format!(
            "Give {name} {NEW_JOIN_TOKEN}, with the grants that it needs. A token for several machines needs \
             `-uses`. Nothing has to be deleted."
        ),
        refusal::TOKENS_OFF => switch_on("secure_join.allow_tokens"),
        refusal::TOKEN_FOR_OTHER_NAME => format!(
            "Give {name} a token from `quorate secure-join token create -node={name}`, or correct its \
             `node_name`."
        ),
        refusal::NAME_IN_USE => format!(
            "If both machines should run, set another `node_name` on one of them, and restart it. \
             If the new one replaces the other {name}, stop that, and run `quorate secure-join forget {name}` \
             unless the new one gets in by itself. If the other is \
             an external node, or comes from Consul's snapshot, remove it with `PUT /v1/catalog/deregister`. \
             A client of Consul can also keep its `data_dir` instead."
        ),
        refusal::OTHER_METHOD => format!(
            "Set another `node_name`. Or, if the earlier {name} is gone for good, run `quorate \
             secure-join forget {name}`."
        ),
        refusal::PROOF_USED => format!(
            "Give {name} a new token, as by recreating its pod, and keep its data directory across \
             restarts."
        ),
        refusal::TOO_MANY => "Run `quorate secure-join forget -gone`. Stopped nodes that came by a join token then need a new one.".to_owned(),
        _ => String::new(),
    }
}

/// For a renamed machine whose join token is spent.
pub(super) fn keep_name(name: &NodeName, former: &NodeName) -> String {
    format!(
        "{name} has enrolled as {former}. Set its `node_name` back to that, or give it {NEW_JOIN_TOKEN}."
    )
}

/// Tells a joiner why the list that decides about it is missing.
pub(super) fn no_list(inventory: &Inventory, turn: &Turn) -> Denial {
    let group = &inventory.rule.group;
    let denial = if let Some(trouble) = inventory.trouble().filter(|_| turn.list.is_some()) {
        let Warning { line, advice } = unlisted(group, &trouble.warning);
        let failure = if trouble.is_throttled {
            Failure::Throttled(line)
        } else {
            Failure::Unavailable(line)
        };
        Denial::from(failure).with_remedy(advice)
    } else {
        let line = format!("the leader waits for its next list of the group {group}");
        Denial {
            is_waiting: true,
            ..Denial::from(Failure::Unavailable(line)).with_remedy(NEXT_LIST)
        }
    };
    Denial {
        retry_after: Some(turn.next_in),
        ..denial
    }
}

pub(super) fn unlisted(group: &str, trouble: &Warning) -> Warning {
    let line = format!(
        "the leader cannot list the machines of the group {group}: {}",
        trouble.line
    );
    Warning::new(line, &trouble.advice)
}

/// See [`super::Joiner::grant_advice`].
pub(super) fn add_grant(
    name: &NodeName,
    method: &Method,
    field: &str,
    flag: &str,
) -> Option<String> {
    let (group, rule) = match method {
        Method::AutoConfig | Method::AutoEncrypt => return None,
        Method::JoinToken => {
            return Some(format!(
                "Put a token from `quorate secure-join token create` with `{flag}` into the `token_file` of {name}. Repeat \
                 its other grants, which `quorate secure-join list` shows; it marks a policy that does not exist."
            ));
        }
        _ if let Some(group) = method.group() => (group, format!("the rule of the group {group}")),
        Method::Platform(_) => ("GROUP", format!("the rule for `{}`", method.describe())),
    };
    Some(format!(
        "Run `quorate secure-join admit {flag} {group}`. If `quorate secure-join groups` shows the rule in \
         a file, add `{field}` to {rule} in `secure_join.rules` on all servers, and run `quorate reload` on each."
    ))
}

fn switch_on(setting: &str) -> String {
    format!("To admit such clients, set `{setting} = true` on all servers, {RELOAD}")
}

/// Refuses a method of enrolment that is switched off.
pub(super) fn not_enabled(setting: &str) -> Denial {
    refused(format!("{setting} is not set")).with_remedy(switch_on(setting))
}

/// Advises the group that admits an identity. `value_of` returns what its proof has shown for a
/// field, or else an empty text.
pub(super) fn add_rule(platform: Platform, value_of: impl Fn(&str) -> String) -> String {
    let mut fields = vec![format!("platform = {:?}", platform.as_str())];
    let mut flags = vec![format!("-platform={}", platform.as_str())];
    let optional = ["audience", "partition", "sts_endpoint", "issuer"];
    for &field in platform.claims().iter().chain(&optional) {
        let value = match (platform, field, value_of(field).as_str()) {
            (_, "partition", "" | "aws")
            | (_, "sts_endpoint" | "issuer", "")
            | (Platform::Aws | Platform::Gce, "audience", "") => {
                continue;
            }
            (Platform::Azure, "audience", "") => "api://APPLICATION_ID".to_owned(),
            (_, _, "") => field.to_uppercase(),
            (_, _, value) => value.to_owned(),
        };
        fields.push(format!("{field} = {value:?}"));
        let quoted = shlex::try_quote(&value).unwrap_or_default();
        // Consul Enterprise has given `-namespace` and `-partition` another meaning.
        let flag = match field {
            "namespace" | "partition" => format!("{}-{field}", platform.as_str()),
            _ => field.replace('_', "-"),
        };
        flags.push(format!("-{flag}={quoted}"));
    }
    format!(
        "If every machine with this identity may join, run `quorate secure-join admit {} GROUP`, with \
         -service for each service that it registers. Or give all servers the rule `secure_join {{ rules \
         {{ {}, services = [], dns = true }} }}`, {RELOAD} Copy any URL or file from the platform's other \
         rules. If the machine has the wrong role, change that instead.",
        flags.join(" "),
        fields.join(", ")
    )
}

/// Advises the name under which a rule admits the joiner.
pub(super) fn rename(name: &str, admitted: &str) -> String {
    format!(
        "Remove `node_name` from the settings of {name}, or set it to {admitted}, and restart it."
    )
}

/// Refuses an identity because its platform does not answer.
pub(super) fn unverified(platform: Platform, failure: Failure) -> Denial {
    if matches!(failure, Failure::Throttled(_)) {
        return Denial::from(failure).with_remedy(THROTTLED);
    }
    let verifier = match platform {
        Platform::Aws => {
            "AWS STS, for which a network without IPv4 needs `AWS_USE_DUALSTACK_ENDPOINT=true`"
        }
        Platform::Azure => "Microsoft Entra ID",
        Platform::Gce => "Google's token issuer",
        Platform::Kubernetes => {
            "the TokenReview API of Kubernetes, where their account needs `create` on `tokenreviews`"
        }
    };
    Denial::from(failure).with_remedy(format!(
        "The servers get no usable answer from {verifier}. Let them reach it, or correct its address \
         in the group, or in `secure_join.rules`. Nothing is needed on the client."
    ))
}

#[cfg(test)]
mod tests {
    use quorate_config::check_files;
    use quorate_config::testing::smallest_rule;

    use super::*;

    #[test]
    fn advised_rule_is_valid_and_has_all_that_the_proof_has_shown() {
        for (name, extra) in [
            ("aws", None),
            ("aws", Some(("partition", "aws-cn"))),
            ("aws", Some(("sts_endpoint", "https://sts.example.org"))),
            ("azure", None),
            ("gce", None),
            ("gce", Some(("issuer", "https://issuer.example.org"))),
            ("gce", Some(("audience", "prod"))),
            ("k8s", None),
        ] {
            let mut shown = smallest_rule(name);
            shown.remove("platform");
            shown.extend(extra);
            let advice = add_rule(Platform::parse(name).unwrap(), |field| {
                shown.get(field).copied().unwrap_or_default().to_owned()
            });
            let rule = advice.split('`').nth(3).unwrap();
            let server =
                r#"server = true data_dir = "/none" secure_join { secret_file = "/none" }"#;
            let dir = tempfile::tempdir().unwrap();
            std::fs::write(dir.path().join("a.hcl"), server).unwrap();
            std::fs::write(dir.path().join("b.hcl"), rule).unwrap();
            let (config, _) = check_files(&[dir.path().to_owned()], None, |_| Ok(())).expect(rule);
            let parsed = config.enrolment.secure_join.rules[0].of_platform().unwrap();
            for (field, value) in shown {
                assert_eq!(parsed.get(field), Some(value), "{rule}");
            }
        }
    }
}
