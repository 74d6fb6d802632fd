//! A group decides which machines belong to it, also after they have enrolled.

use super::lasting::Site;
use super::*;

async fn started() -> Site {
    let mut site = Site::new().await;
    site.start(&[]).await;
    site
}

impl Site {
    /// The condition that admits only the n-th address.
    fn only(&self, n: u8) -> String {
        format!("-network={}/32", self.world.addr(n))
    }

    async fn enrolled(&self) -> Vec<Value> {
        let nodes = self.get("secure-join/nodes").await;
        let nodes = nodes.as_array().unwrap().iter();
        nodes.map(|node| node["Node"].clone()).collect()
    }
}

#[tokio::test]
async fn machines_of_a_deleted_group_stay_out_when_its_name_is_used_again() {
    let site = started().await;
    let flags = site.admit(&[&site.only(2), "-service=web", "web"]).await;
    let mut old = site.invited(2, &flags, &["web", "pay"]);
    site.lists_services(&["consul", "web"]).await;

    let deleted = site.run(&["secure-join", "admit", "-delete", "web"]).await;
    assert!(deleted.stdout.contains("Shut out n2"), "{deleted:?}");
    site.admit(&[&site.only(3), "-service=pay", "web"]).await;
    old.kill().await;
    old.restart();
    site.warning("enrolment-refused", "lasting token is unknown")
        .await;
    site.lists_services(&["consul"]).await;
    assert_eq!(site.enrolled().await, [""; 0]);
}

#[tokio::test]
async fn narrowed_group_shuts_out_and_names_the_machines_that_no_longer_match() {
    let site = started().await;
    let flags = site
        .admit(&[&site.network(), "-service=web-*", "web"])
        .await;
    let _clients =
        [(2, "web-in"), (3, "web-out")].map(|(n, name)| site.invited(n, &flags, &[name]));
    site.lists_services(&["consul", "web-in", "web-out"]).await;

    let only = site.only(2);
    let narrow = ["secure-join", "admit", "-replace-conditions", &only, "web"];
    let printed = site.run(&narrow).await.stdout;
    assert!(
        printed.lines().any(|line| line == "Shut out n3"),
        "{printed}"
    );
    site.warning("enrolment-refused", &site.world.addr(3).to_string())
        .await;
    site.lists_services(&["consul", "web-in"]).await;
    assert_eq!(site.enrolled().await, ["n2"]);
}

#[tokio::test]
async fn name_passes_to_another_group_only_after_its_owner_is_forgotten() {
    let site = started().await;
    let db = site.admit(&[&site.network(), "-service=db", "db"]).await;
    let mut web = site.admit(&[&site.network(), "-service=web", "web"]).await;
    let mut owner = site.invited(2, &db, &["db"]);
    site.lists_services(&["consul", "db"]).await;
    owner.kill().await;

    web.push("-node=n2".to_owned());
    let _other = site.invited(3, &web, &["web"]);
    site.warning("enrolment-refused", "another group").await;
    site.run(&["secure-join", "forget", "n2"]).await;
    site.lists_services(&["consul", "web"]).await;
}

#[tokio::test]
async fn revoke_fails_with_the_command_that_ends_the_token_of_the_machine() {
    let site = started().await;
    let flags = site.admit(&[&site.network(), "-service=web", "web"]).await;
    let _client = site.invited(2, &flags, &["web"]);
    site.lists_services(&["consul", "web"]).await;

    let revoked = site.try_run(&["secure-join", "revoke", "n2"]).await;
    assert_eq!(revoked.code, Some(1), "{revoked:?}");
    let remedy = revoked.stderr.split('`').nth(1).unwrap();
    site.run(&remedy.split(' ').skip(1).collect::<Vec<_>>())
        .await;
    let _again = site.invited(3, &flags, &["web"]);
    site.warning("enrolment-refused", "lasting token is unknown")
        .await;
    site.run(&["secure-join", "revoke", "n2"]).await;
}
