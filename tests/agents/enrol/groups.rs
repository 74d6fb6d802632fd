//! Groups that an operator admits with one command, and that the cluster stores.

use super::lasting::{Hetzner, Site};
use super::*;

/// The line that `admit` has printed, as flags for an agent.
fn flags_of(output: &str) -> Vec<String> {
    let words = shlex::split(output.lines().nth(1).unwrap()).unwrap();
    let token = output.lines().find_map(|line| line.strip_prefix("Token "));
    assert!(!words.concat().contains("quorate-join-"), "{words:?}");
    let flag = |word: &String| match word.as_str() {
        "-join-token-file=-" => Some(format!("-join-token={}", token?.trim())),
        "-resolver" => None,
        _ => word.starts_with('-').then(|| word.clone()),
    };
    words.iter().filter_map(flag).collect()
}

impl Site {
    pub(super) async fn admit(&self, words: &[&str]) -> Vec<String> {
        flags_of(
            &self
                .run(&[&["secure-join", "admit"], words].concat())
                .await
                .stdout,
        )
    }

    async fn does_not_admit(&self, words: &[&str], cause: &str) {
        let output = self
            .try_run(&[&["secure-join", "admit"], words].concat())
            .await;
        assert!(
            output.code == Some(1) && output.stderr.contains(cause),
            "{output:?}"
        );
    }

    /// Starts a client with nothing but the printed flags, and these services.
    pub(super) fn invited(&self, n: u8, flags: &[String], services: &[&str]) -> Agent {
        let service = |name| format!("-hcl=services {{ name = {name:?} }}");
        let flags: Vec<_> = flags
            .iter()
            .cloned()
            .chain(services.iter().map(service))
            .collect();
        self.agent(
            n,
            &flags
                .iter()
                .map(String::as_str)
                .chain([EAGER])
                .collect::<Vec<_>>(),
        )
    }

    pub(super) async fn lists_services(&self, wanted: &[&str]) {
        eventually(&format!("the services are {wanted:?}"), || async {
            let services = self.get("catalog/services").await;
            services.as_object()?.keys().eq(wanted).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn printed_line_admits_a_client_whose_grants_follow_later_commands() {
    let mut site = Site::new().await;
    let without_join_tokens = "-hcl=secure_join { allow_tokens = false }";
    site.start(&["-datacenter=fra", "-domain=corp", without_join_tokens])
        .await;
    let flags = site
        .admit(&[&site.network(), "-service=app-*", "web"])
        .await;
    let _client = site.invited(2, &flags, &["app-a", "db"]);
    site.lists_services(&["app-a", "consul"]).await;

    // Neither the network nor the first grant is repeated.
    assert_eq!(site.admit(&["-service=db", "web"]).await, flags);
    site.lists_services(&["app-a", "consul", "db"]).await;
    site.admit(&["-remove-service=app-*", "web"]).await;
    site.lists_services(&["consul", "db"]).await;

    let table = site.run(&["secure-join", "groups"]).await.stdout;
    let row: Vec<_> = table.lines().nth(1).unwrap().split_whitespace().collect();
    assert_eq!(row[..5], ["web", "cluster", "1", "1", "service:db,dns"]);
    assert!(
        !site
            .get("secure-join/groups")
            .await
            .to_string()
            .contains("quorate-join")
    );

    let newer = site
        .admit(&["-new-token", "-drop-token", row[5], "web"])
        .await;
    let _late = site.invited(3, &flags, &[]);
    site.warning("enrolment-refused", "lasting token is unknown")
        .await;
    until_reported(&site.invited(4, &newer, &[]), "ready", "").await;

    site.run(&["secure-join", "admit", "-delete", "web"]).await;
    site.lists_services(&["consul"]).await;
    site.does_not_admit(&["-delete", "web"], "no group has this name")
        .await;
}

#[tokio::test]
async fn command_that_would_admit_too_much_or_have_no_effect_is_refused() {
    let mut site = Site::new().await;
    let network = site.network();
    let token = site.group("filed", &network).await;
    let token = site
        .world
        .write("token", token.strip_prefix("-join-token=").unwrap());
    let (secret, pin) = ([1; 32], [2; 32]);
    let foreign = quorate_base::types::JoinTokenText { secret, pin };
    let foreign = site.world.write("foreign", &foreign.reveal());
    site.start(&[]).await;
    for (words, cause) in [
        (&["-service=web", "web"][..], "say which machines"),
        (&[&network, "-service=*", "web"], "any service"),
        (&["-network=10.0.0.0/33", "web"], "no address or range"),
        (
            &["-machines=provider=exec command=id", "web"],
            "cannot have `command`",
        ),
        (
            &["-platform=aws", "-account=123456789012", "web"],
            "would admit strangers",
        ),
        (&["-service=db", "filed"], "servers' files"),
        (
            &[
                &network,
                "-join-token-file",
                foreign.to_str().unwrap(),
                "web",
            ],
            "another cluster",
        ),
        (
            &[&network, "-join-token-file", token.to_str().unwrap(), "web"],
            "same identity or token",
        ),
    ] {
        site.does_not_admit(words, cause).await;
    }
    let groups = site.get("secure-join/groups").await;
    assert_eq!(
        (groups[0]["Origin"].as_str(), groups.get(1)),
        (Some("file"), None)
    );
}

#[tokio::test]
async fn list_of_a_group_is_read_with_the_servers_credentials_which_no_output_shows() {
    let mut site = Site::new().await;
    let (api, query) = Hetzner::start().await;
    api.lock().unwrap().set(&site.world, 1, "server", "running");
    api.lock().unwrap().set(&site.world, 2, "web", "running");
    site.start(&[&format!("-retry-join={query}server")]).await;
    let words = [
        "secure-join",
        "admit",
        "-machines=provider=hetzner label_selector=web",
        "web",
    ];
    let output = site.run(&words).await.stdout;
    assert!(!output.contains("never-shown"), "{output}");
    until_reported(&site.invited(2, &flags_of(&output), &[]), "ready", "").await;
    assert_eq!(site.get("secure-join/nodes").await[0]["Machine"], "2");
}

#[tokio::test]
async fn line_for_a_cloud_identity_has_no_secret() {
    let (url, mut site) = (aws::aws().await, Site::new().await);
    site.start(&[]).await;
    let sts = format!("-sts-endpoint={url}");
    let identity = [
        "-platform=aws",
        "-account=123456789012",
        "-role=host",
        "-aws-partition=aws-eusc",
        &sts,
    ];
    let flags = site
        .admit(&[&identity[..], &["-service=db", "db"]].concat())
        .await;
    assert!(!flags.concat().contains("token"), "{flags:?}");
    site.does_not_admit(
        &[&identity[..], &["other"]].concat(),
        "the group db has the same",
    )
    .await;

    site.env
        .extend(env("AWS_EC2_METADATA_SERVICE_ENDPOINT", &url));
    let _client = site.invited(2, &flags, &["db"]);
    site.lists_services(&["consul", "db"]).await;
}

#[tokio::test]
async fn groups_outlast_a_restore_and_a_later_one_takes_its_token_again() {
    let mut site = Site::new().await;
    site.start(&[]).await;
    let (network, file) = (site.network(), site.world.path("backup.snap"));
    let file = file.to_str().unwrap();
    let saved = site.admit(&[&network, "saved"]).await;
    site.admit(&[&network, "deleted"]).await;
    site.run(&["snapshot", "save", file]).await;
    site.run(&["secure-join", "admit", "-delete", "deleted"])
        .await;
    let later = site.admit(&[&network, "later"]).await;
    let names = async |site: &Site| {
        let groups = site.get("secure-join/groups").await;
        let groups = groups.as_array().unwrap().iter();
        groups
            .map(|group| group["Name"].clone())
            .collect::<Vec<_>>()
    };
    site.run(&["snapshot", "restore", file]).await;
    assert_eq!(names(&site).await, ["later", "saved"]);
    site.run(&["snapshot", "restore", "-acls", file]).await;
    assert_eq!(names(&site).await, ["deleted", "saved"]);

    site.lose_server().await;
    site.start(&[]).await;
    site.run(&["snapshot", "restore", file]).await;
    assert_eq!(names(&site).await, ["deleted", "saved"]);
    until_reported(&site.invited(2, &saved, &[]), "ready", "").await;
    let token = site
        .world
        .write("token", later[0].strip_prefix("-join-token=").unwrap());
    let again = [
        "-join-token-file",
        token.to_str().unwrap(),
        &network,
        "later",
    ];
    assert_eq!(site.admit(&again).await, later);
}

#[tokio::test]
async fn server_names_the_setting_in_which_a_client_differs() {
    let mut site = Site::new().await;
    site.start(&[]).await;
    let token = site.admit(&[&site.network(), "web"]).await.remove(0);
    let _client = site.client(2, &[&token, "-domain=consul.corp"]);
    site.warning("machines-cannot-join", "differ in `domain`")
        .await;
}

#[tokio::test]
async fn first_client_of_a_stored_group_and_the_leader_report_a_throttled_list() {
    let error = json!({"error": {"code": "rate_limit_exceeded", "message": "limit reached"}});
    let status = axum::http::StatusCode::TOO_MANY_REQUESTS;
    let throttle = move || async move { (status, error.to_string()) };
    let url = serve(axum::Router::new().fallback(throttle)).await;
    let mut site = Site::new().await;
    let own = format!("-retry-join=provider=hetzner endpoint={url} api_token=t name=server");
    // A new server would wait for this source before it forms a cluster.
    site.start(&[]).await;
    site.restart_server_with(&[&own]).await;
    let flags = site
        .admit(&["-machines=provider=hetzner label_selector=web", "web"])
        .await;
    until_reported(
        &site.invited(2, &flags, &[]),
        "throttled",
        "of the group web",
    )
    .await;
    site.warning("machine-list-failed", "Nothing has to be repaired")
        .await;
    let lookup = site
        .warning("join-lookup-failed", "No action is needed")
        .await;
    assert!(!lookup.contains("repair"), "{lookup}");
}
