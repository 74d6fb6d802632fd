//! The remedy for each refusal. The joiner receives it too, so it must not reveal the servers' rules.

use super::decide::{CLIENTS_HELD, OTHER_CLUSTER};
use super::rules::{Denial, refused};
use crate::config::Platform;
use crate::login::Failure;
use crate::state::enrolment::{Digest, NO_RECORD, refusal};

const RELOAD: &str = "and run `quorate reload` on each. The client keeps trying.";

pub(super) const AWAIT_LIST: &str = "Nothing is needed. The leader pauses between two lookups to spare \
    the provider's quota, and this agent asks again.";
pub(super) const SHARED_ADDRESS: &str = "Give each machine an address of its own, or correct the \
    provider's list. The client keeps trying.";

/// Refuses the node `name` for one of the reasons that the state or `decide` gives.
pub(super) fn refuse(reason: &'static str, name: &str) -> Denial {
    let remedy = match reason {
        refusal::TOKEN_UNKNOWN | refusal::TOKEN_EXPIRED | NO_RECORD => format!(
            "Create a join token with `quorate secure-join token create`, and give it to {name}. A token \
             for several machines needs `-uses`. Nothing has to be deleted. If {name} should have a token \
             already, check the path and the owner of its `token_file` first."
        ),
        refusal::TOKEN_FOR_OTHER_NAME => format!(
            "Give {name} a token from `quorate secure-join token create -node={name}`, or correct its \
             `node_name`."
        ),
        refusal::REVOKED => format!(
            "An operator has shut this machine out. Only if you trust it again, run `quorate \
             secure-join forget` with its name in `quorate secure-join list`. If it came by a join \
             token, {name} then needs a new one."
        ),
        refusal::NAME_IN_USE => format!(
            "If both machines should run, set another `node_name` on the new one, and restart it. \
             Otherwise the agent gets in by itself soon after the other {name} has stopped. If that one is \
             an external node, or comes from Consul's snapshot, remove it with `PUT /v1/catalog/deregister`. \
             A client of Consul can also keep its `data_dir` instead."
        ),
        refusal::OTHER_NAME => format!(
            "Each agent needs its own identity. If the data directory of {name} is a copy, move it \
             aside and restart the agent. If the machine was renamed, stop its earlier agent, and run \
             `quorate secure-join forget` with the old name."
        ),
        refusal::OTHER_METHOD => format!(
            "Set another `node_name`. Or, if the earlier {name} is gone for good, run `quorate \
             secure-join forget {name}`."
        ),
        refusal::PROOF_USED => format!(
            "Give {name} a new token, as by recreating its pod, and keep its data directory across \
             restarts."
        ),
        refusal::TOO_MANY => {
            "Run `quorate secure-join forget -gone`. Stopped nodes that came by a \
                              join token then need a new one."
                .to_owned()
        }
        CLIENTS_HELD => format!(
            "Nothing is needed on {name}: the new servers let it in once they have restored their \
             backup. `quorate info -why` on a server says what they wait for."
        ),
        OTHER_CLUSTER => format!(
            "{name} needs no new credentials for this. If it should stay in its cluster, correct its \
             `retry_join`. If these servers replace that cluster, it follows within a minute of \
             `quorate operator raft replace-cluster`; `quorate info -why` on the leader has the id."
        ),
        _ => return refused(reason),
    };
    refused(reason).with_remedy(remedy)
}

/// Refuses a token that is neither stored nor in a rule. Both kinds of token look the same.
pub(super) fn unknown_token(name: &str, digest: &Digest) -> Denial {
    let mut denial = refuse(refusal::TOKEN_UNKNOWN, name);
    let for_join_token = denial.remedy.take().unwrap_or_default();
    let digest = data_encoding::HEXLOWER.encode(digest);
    denial.with_remedy(format!(
        "If {name} has a lasting token, no rule has its digest sha256:{digest:.8}...: give {name} the \
         current token of its group, or give all servers the rule of this one, {RELOAD} Otherwise it \
         needs a new join token. {for_join_token}"
    ))
}

/// For a caller with a lasting token whose address is not in `networks`.
pub(super) fn add_network(group: &str) -> String {
    format!(
        "If this machine belongs to the group {group}, add its range to that rule's `networks` on all \
         servers, {RELOAD} If it belongs to another group, give it that group's token. If you do not \
         know it, replace the token."
    )
}

/// For a caller with a lasting token whose address is not in the list of `machines`.
pub(super) fn list_machine(group: &str) -> String {
    format!(
        "If this machine belongs to the group {group}, give it the tag or entry that the rule's \
         `machines` asks for; `quorate discover -explain` with that string shows what is listed. It \
         must call from a listed address, without NAT, and keeps trying. If it belongs to another group, \
         give it that group's token. If you do not know it, replace the token."
    )
}

/// Refuses a method of enrolment that is switched off.
pub(super) fn not_enabled(setting: &str) -> Denial {
    let remedy = format!("To admit such clients, set `{setting} = true` on all servers, {RELOAD}");
    refused(format!("{setting} is not set")).with_remedy(remedy)
}

/// Advises the rule that admits an identity. `value_of` returns what its proof has shown for a
/// field, or else an empty text.
pub(super) fn add_rule(platform: Platform, value_of: impl Fn(&str) -> String) -> String {
    let mut fields = vec![format!("platform = {:?}", platform.as_str())];
    for &field in platform.claims().iter().chain(&["audience", "partition"]) {
        let value = match (platform, field, value_of(field).as_str()) {
            (_, "partition", "" | "aws") | (Platform::Aws | Platform::Gce, "audience", "") => {
                continue;
            }
            (Platform::Azure, "audience", "") => "api://APPLICATION_ID".to_owned(),
            (_, _, "") => field.to_uppercase(),
            (_, _, value) => value.to_owned(),
        };
        fields.push(format!("{field} = {value:?}"));
    }
    format!(
        "If every machine with this identity may join, give all servers the rule `secure_join {{ rules \
         {{ {}, services = [], dns = true }} }}`, {RELOAD} List the services that it registers, and \
         keep `dns` if its programs look up others. Copy any URL or file from the platform's other rules. \
         If the machine has the wrong role, change that instead.",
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
    let verifier = match platform {
        Platform::Aws => "AWS STS",
        Platform::Azure => "Microsoft Entra ID",
        Platform::Gce => "Google's token issuer",
        Platform::Kubernetes => {
            "the TokenReview API of Kubernetes, where their account needs `create` on `tokenreviews`"
        }
    };
    Denial::from(failure).with_remedy(format!(
        "The servers get no usable answer from {verifier}. Let them reach it, or correct its address \
         in `secure_join.rules`. Nothing is needed on the client."
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::check_files;
    use crate::config::tests::rule_fields::smallest_rule;

    #[test]
    fn advised_rule_is_valid_and_has_all_that_the_proof_has_shown() {
        for (name, extra) in [
            ("aws", None),
            ("aws", Some(("partition", "aws-cn"))),
            ("azure", None),
            ("gce", None),
            ("gce", Some(("audience", "prod"))),
            ("k8s", None),
        ] {
            let mut shown = smallest_rule(name);
            shown.remove("platform");
            shown.extend(extra);
            let advice = add_rule(Platform::parse(name).unwrap(), |field| {
                shown.get(field).copied().unwrap_or_default().to_owned()
            });
            let rule = advice.split('`').nth(1).unwrap();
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
