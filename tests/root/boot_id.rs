//! A machine gets another boot id through a mount.

use serde_json::json;

use crate::agents::enrol::lasting::{CLOUD, Hetzner, Site};
use crate::support::{Agent, our_program};

#[tokio::test]
#[ignore = "needs root to give the agent another boot id"]
async fn record_follows_a_disk_to_a_new_machine_at_the_same_address() {
    let mut site = Site::new().await;
    let (api, query) = Hetzner::start().await;
    api.lock().unwrap().set(&site.world, 2, "web", "running");
    let token = site.group("web", &format!("-machines={query}web")).await;
    site.start(&[]).await;
    let mut client = site.client(2, &[&token, CLOUD]);
    site.places("n2", "2", "fsn2").await;
    client.kill().await;

    api.lock().unwrap().servers[0].1["id"] = json!(77);
    let boot_id = site.world.write("boot_id", "another");
    let script = r#"mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@""#;
    let words = [
        "unshare",
        "-m",
        "sh",
        "-c",
        script,
        boot_id.to_str().unwrap(),
        our_program(),
    ];
    let flags = [
        site.world.flags(2),
        site.world.list([1]),
        vec![token, CLOUD.to_owned()],
    ]
    .concat();
    let _client = Agent::launch(
        words.map(String::from).into(),
        site.world.addr(2),
        flags,
        site.env.clone(),
    );
    site.places("n2", "77", "fsn2").await;
}
