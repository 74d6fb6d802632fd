//! Who gets a name that two machines ask for.

use super::lasting::{Hetzner, Site};
use super::*;

async fn stop(mut client: Agent) {
    client.signal("INT").await;
    client.ended().await;
}

async fn has_name(site: &Site, name: &str, n: u8) {
    eventually(&format!("{name} is the machine {n}"), || async {
        let node = site.get(&format!("catalog/node/{name}")).await;
        (node["Node"]["Address"] == site.world.addr(n).to_string()).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "waits for several lists"]
async fn listed_machines_swap_their_names() {
    let mut site = Site::new().await;
    let (api, query) = Hetzner::start().await;
    for n in [2, 3] {
        api.lock().unwrap().set(&site.world, n, "web", "running");
    }
    let token = site.group("web", &format!("-machines={query}web")).await;
    site.start(&[]).await;
    for names in [["a", "b"], ["b", "a"]] {
        let start = |n, name| site.client(n, &[&token, EAGER, "-node", name]);
        let clients = [start(2, names[0]), start(3, names[1])];
        has_name(&site, names[0], 2).await;
        has_name(&site, names[1], 3).await;
        assert_eq!(
            site.get("secure-join/nodes")
                .await
                .as_array()
                .unwrap()
                .len(),
            2
        );
        for client in clients {
            stop(client).await;
        }
    }
}

#[tokio::test]
async fn machines_without_a_list_swap_their_names_one_after_the_other() {
    let mut site = Site::new().await;
    let token = site.group("web", &site.network()).await;
    site.start(&[]).await;
    let start = |n, name| site.client(n, &[&token, EAGER, "-node", name]);
    let (first, second) = (start(2, "a"), start(3, "b"));
    has_name(&site, "a", 2).await;
    has_name(&site, "b", 3).await;

    stop(first).await;
    let _first = site
        .refuses(2, &[&token, EAGER, "-node=b"], "another node has this name")
        .await;
    stop(second).await;
    site.warning("enrolment-refused", "may only be rebooting")
        .await;
    let _second = start(3, "a");
    has_name(&site, "a", 3).await;
    has_name(&site, "b", 2).await;
}

#[tokio::test]
#[ignore = "waits for several lists"]
async fn advice_renames_a_node_whose_machine_was_renamed_in_the_list() {
    let mut site = Site::new().await;
    let (api, query) = Hetzner::start().await;
    api.lock().unwrap().set(&site.world, 2, "web", "running");
    let token = site.group("web", &format!("-machines={query}web")).await;
    let rule = std::fs::read_to_string(site.world.path("rules/web.hcl")).unwrap();
    let named = rule.replace("services", "name = \"${instance_name}\"\nservices");
    site.world.write("rules/web.hcl", &named);
    site.start(&[]).await;
    let mut flags = site.world.flags(2);
    flags.retain(|flag| !flag.starts_with("-node="));
    flags.extend([token, EAGER.to_owned(), site.world.list([1]).concat()]);
    let _client = Agent::start_with(site.world.addr(2), flags, site.env.clone());
    has_name(&site, "vm-2", 2).await;

    api.lock().unwrap().servers[0].1["name"] = "shop".into();
    site.run(&["reload"]).await;
    site.warning(
        "nodes-outside-rule",
        "run `quorate secure-join forget vm-2`",
    )
    .await;
    site.run(&["secure-join", "forget", "vm-2"]).await;
    has_name(&site, "shop", 2).await;
    site.warns("nodes-outside-rule", false).await;
}

#[tokio::test]
async fn machine_that_has_met_the_owner_leaves_it_the_name_until_it_is_forgotten() {
    let mut site = Site::new().await;
    let token = site.group("web", &site.network()).await;
    site.start(&[]).await;
    let flags = [token.as_str(), EAGER, "-node=web-1"];
    let owner = site.client(2, &flags);
    has_name(&site, "web-1", 2).await;
    let _namesake = site.refuses(3, &flags, "another node has this name").await;

    stop(owner).await;
    site.warning("enrolment-refused", "may only be rebooting")
        .await;
    site.restart_server().await;
    site.warning("enrolment-refused", "may only be rebooting")
        .await;
    let owner = site.client(2, &flags);
    has_name(&site, "web-1", 2).await;

    stop(owner).await;
    site.run(&["secure-join", "forget", "web-1"]).await;
    has_name(&site, "web-1", 3).await;
}
