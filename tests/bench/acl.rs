//! `--tokens N`: measures Quorate under default deny, with N tokens and a tenth as many policies.
//! The program of `--beside` stays without ACLs.

use serde_json::json;

use crate::client::{Http, TOKENS, drive};
use crate::rows::{Program, option};
use crate::support::Agent;

/// Requests without a token of their own, such as those for the setup, may do everything.
const SETTINGS: &str = "-hcl=acl { enabled = true default_policy = \"deny\" \
    tokens { initial_management = \"root\" default = \"root\" } }";

fn count(program: &Program) -> Option<u32> {
    let count = option("--tokens").filter(|_| program.name == "Quorate");
    count.map(|text| text.parse().unwrap())
}

/// The program with the settings for `--tokens`.
pub(crate) fn configure(program: &Program) -> Program {
    TOKENS.lock().unwrap().clear();
    count(program).map_or_else(|| program.clone(), |_| program.with(program.name, SETTINGS))
}

/// Creates the tokens, which the requests of the benchmark then use in turn. With `hides`, each token
/// has a policy of its own that hides one service, so no two of them can share a list.
pub(crate) async fn create_tokens(program: &Program, leader: &Agent, hides: bool) {
    let Some(tokens) = count(program) else { return };
    let policies = if hides { tokens } else { tokens.div_ceil(10) };
    let policy = |n| {
        let rule = |kind: &str, name: &str, level: &str| {
            format!("{kind} {name:?} {{ policy = {level:?} }}\n")
        };
        let own = format!("team-{n}");
        let rules = [
            rule("key_prefix", "load/", "write"),
            rule("key_prefix", &own, "write"),
            rule("node_prefix", "", "write"),
            rule("service_prefix", "", "write"),
            rule("session_prefix", "", "write"),
            rule("service", &own, if hides { "deny" } else { "write" }),
        ];
        json!({"Name": own, "Rules": rules.concat()}).to_string()
    };
    let secret = |n| format!("11111111-0000-4000-8000-{n:012}");
    let token = |n| json!({"SecretID": secret(n), "Policies": [{"Name": format!("team-{}", n % policies)}]});
    let put_policy =
        |n, _| (n < policies).then(|| Http::request("PUT", "/v1/acl/policy", &policy(n)));
    drive::<Http>(leader.addr(), 16, put_policy).await;
    let put_token =
        |n, _| (n < tokens).then(|| Http::request("PUT", "/v1/acl/token", &token(n).to_string()));
    drive::<Http>(leader.addr(), 16, put_token).await;
    TOKENS
        .lock()
        .unwrap()
        .extend((0..tokens).map(|n| format!("X-Consul-Token: {}\r\n", secret(n))));
}
