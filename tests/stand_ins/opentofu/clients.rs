//! When a client completes its launch hook, and what its console says until then. The clients have a
//! join token, so that no cloud is needed.

use super::machine::Machine;
use super::*;
use crate::agents::tls::flag;

async fn boot(account: &Account, number: u8, settings: &str) -> Machine {
    let values = json!({
        "settings": format!("data_dir = \"/opt/consul\"\n{settings}"),
        "is_server": false,
        "waits_for_services": true,
        "package": null,
        "secret_program": "",
        "group": "quorate-client",
        "region": "eu-west-1",
    });
    let start = format!("templatefile(\"{REPOSITORY}/{MODULE}/user-data.tftpl\", {values})");
    let values = format!("merge({values}, {{ start = {start} }})");
    let call =
        format!("base64encode(templatefile(\"{REPOSITORY}/{MODULE}/agent/boot.tftpl\", {values}))");
    account.world.write("call", &call);
    let script = account
        .run("tofu console <call | tr -d '\"' | base64 -d")
        .await;
    Machine::boot(account, number, 'a', &script, Env::new()).await
}

async fn waits_and_reports(machine: &Machine, words: &str) {
    eventually(&format!("the console says: {words}"), || async {
        assert!(!machine.has_completed_hook(), "{}", machine.console());
        machine.console().contains(words).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "needs OpenTofu"]
async fn client_counts_once_its_services_work_and_its_console_says_why_not() {
    let account = Account::new();
    let world = &account.world;
    account.run("quorate secure-join init cluster.secret").await;
    account.run("quorate secure-join lasting-token -group=web -network=127.0.0.0/8 -service=web cluster.secret >web.hcl").await;
    let token = world.path("web.token").display().to_string();
    let join = format!(
        "retry_join = [\"{}\"]\nretry_interval = \"1s\"\nsecure_join {{ token_file = {token:?} }}",
        world.addr(1)
    );
    let address = format!("{}:8080", world.addr(2));
    let check = format!("check {{ tcp = {address:?}, interval = \"1s\" }}");

    let web = boot(
        &account,
        2,
        &format!("{join}\nservices {{ name = \"web\", {check} }}"),
    )
    .await;
    waits_and_reports(&web, &world.addr(1).to_string()).await;
    let secret = format!("-secret-file={}", world.path("cluster.secret").display());
    let _server = world.agent(
        1,
        &[
            "-server",
            "-bootstrap",
            &secret,
            &flag(&world.path("web.hcl")),
        ],
    );
    waits_and_reports(&web, "the check \"service:web\" is critical").await;
    until_reported(&web.agent, "ready", "").await;
    assert_eq!(web.agent.get("/v1/status/ready").await.0, 200);
    let without_token = web.agent.get("/v1/status/ready?services").await;
    assert_eq!(without_token, (503, "services-unavailable\n".to_owned()));

    let forbidden = boot(
        &account,
        3,
        &format!("{join}\nservices {{ name = \"db\" }}"),
    )
    .await;
    waits_and_reports(&forbidden, "enrolment does not grant service \"db\"").await;

    let _program = std::net::TcpListener::bind(&address).unwrap();
    eventually("the client counts", || async {
        web.has_completed_hook().then_some(())
    })
    .await;
    assert!(!forbidden.has_completed_hook());
}
