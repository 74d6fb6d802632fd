//! New servers beside a machine that exists, but whose agent does not answer.

use std::sync::{Arc, Mutex};

use serde_json::{Value, json};

use crate::support::{Agent, World, eventually, quorate};

/// A Kubernetes API that lists pods. Pod `n` belongs to the n-th agent.
struct Kubernetes {
    pods: Arc<Mutex<Vec<Value>>>,
    source: String,
}

impl Kubernetes {
    async fn start(pods: Vec<Value>) -> Self {
        let pods = Arc::new(Mutex::new(pods));
        let listed = Arc::clone(&pods);
        let list = move || async move {
            json!({"metadata": {}, "items": *listed.lock().unwrap()}).to_string()
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let source = format!(
            "-retry-join=provider=k8s include_not_ready=true token=t endpoint=http://{}",
            listener.local_addr().unwrap()
        );
        tokio::spawn(async { axum::serve(listener, axum::Router::new().fallback(list)).await });
        Self { pods, source }
    }

    fn replace_first(&self, pod: Value) {
        self.pods.lock().unwrap()[0] = pod;
    }

    fn server(&self, world: &World, n: u8) -> Agent {
        world.agent(n, &["-server", "-bootstrap-expect=1", &self.source])
    }
}

fn pending(n: u8) -> Value {
    json!({"metadata": {"name": format!("pod-{n}")}, "status": {"phase": "Pending"}})
}

fn running(world: &World, n: u8) -> Value {
    let mut pod = pending(n);
    pod["status"] = json!({"phase": "Running", "podIP": world.addr(n)});
    pod
}

/// Waits until `quorate status` prints `words`, and returns all that it prints.
async fn status_with(agent: &Agent, words: &str) -> String {
    eventually(&format!("{} says {words}", agent.addr()), || async {
        let output = quorate(&["status"], Some(agent.url(""))).await;
        let all = output.stdout + &output.stderr;
        let text = all.split_whitespace().collect::<Vec<_>>().join(" ");
        text.contains(words).then_some(text)
    })
    .await
}

#[tokio::test]
async fn new_servers_wait_for_a_pending_pod_and_join_its_cluster() {
    let world = World::new();
    let api = Kubernetes::start(vec![running(&world, 1)]).await;
    let mut first = api.server(&world, 1);
    first.led().await;
    first.write("key", "kept").await;
    first.kill().await;

    *api.pods.lock().unwrap() = vec![pending(1), running(&world, 2), running(&world, 3)];
    let new = [2, 3].map(|n| api.server(&world, n));
    for server in &new {
        server.sees(2).await;
        status_with(server, "default/pod-1 is Pending").await;
    }
    // The two are a majority of the three addresses.
    api.replace_first(running(&world, 1));
    for server in &new {
        status_with(server, "default/pod-1 has started, but its agent").await;
    }

    first.restart();
    for server in &new {
        server.led().await;
        assert_eq!(server.read("key").await, (200, "kept".to_owned()));
    }
}

#[tokio::test]
async fn printed_command_ends_the_wait_for_a_pod() {
    let world = World::new();
    let api = Kubernetes::start(vec![pending(1), running(&world, 2)]).await;
    let server = api.server(&world, 2);
    let command = "kubectl -n default annotate pod pod-1 quorate/auto-join=false";
    let status = status_with(&server, command).await;
    assert!(status.contains("waiting-unknown-peers"), "{status}");

    let mut annotated = pending(1);
    annotated["metadata"]["annotations"] = json!({"quorate/auto-join": "false"});
    api.replace_first(annotated);
    server.led().await;
}

#[tokio::test]
async fn server_that_waits_for_a_pod_agrees_to_no_proposal() {
    let world = World::new();
    let api = Kubernetes::start(vec![pending(1), running(&world, 2), running(&world, 3)]).await;
    let id = |n: u8| format!("-node-id=00000000-0000-4000-8000-00000000000{n}");
    // The server with the smaller id proposes, and it knows only those that join it.
    let proposer = world.agent(2, &["-server", "-bootstrap-expect=2", &id(2)]);
    let _waiting = world.agent(3, &["-server", "-bootstrap-expect=2", &id(3), &api.source]);
    proposer.logged("n3 did not agree").await;

    let mut ended = pending(1);
    ended["status"]["phase"] = "Failed".into();
    api.replace_first(ended);
    proposer.led().await;
}

#[tokio::test]
async fn lone_server_names_the_pending_pods_as_its_reason() {
    let world = World::new();
    let api = Kubernetes::start(vec![pending(1), pending(2), running(&world, 3)]).await;
    let server = world.agent(3, &["-server", "-bootstrap-expect=3", &api.source]);
    let status = status_with(&server, "Wait for default/pod-1").await;
    assert!(!status.contains("only-self"), "{status}");
}

#[tokio::test]
async fn new_server_waits_for_a_pod_that_is_being_deleted_but_still_runs() {
    let world = World::new();
    let mut deleted = running(&world, 1);
    deleted["metadata"]["deletionTimestamp"] = "2027-01-01T00:00:00Z".into();
    let api = Kubernetes::start(vec![deleted, running(&world, 2)]).await;
    let server = api.server(&world, 2);
    status_with(&server, "default/pod-1 is being deleted, but may still run").await;
    assert_eq!(server.leader().await, "");
    api.pods.lock().unwrap().remove(0);
    server.led().await;
}

#[tokio::test]
async fn lone_founder_waits_until_its_provider_lists_it() {
    let world = World::new();
    let api = Kubernetes::start(Vec::new()).await;
    let server = world.agent(1, &["-server", "-bootstrap", &api.source]);
    status_with(&server, "does not list this server").await;
    assert_eq!(server.leader().await, "");
    api.pods.lock().unwrap().push(running(&world, 1));
    server.led().await;
}

#[cfg(feature = "aws")]
#[tokio::test]
async fn new_server_waits_for_a_stopped_machine() {
    use crate::support::ec2::{Instance, StandIn};

    let world = World::new();
    let machine = |n| Instance::running(&format!("i-{n}"), world.addr(n)).tag("role", "server");
    let in_state = |state: &str| Instance {
        state: state.to_owned(),
        ..machine(1)
    };
    let cloud = StandIn::start(vec![in_state("stopped"), machine(2)]);
    let cloud = cloud.await.unwrap();
    let source = format!(
        "-retry-join=provider=aws region=eu-west-1 tag_key=role tag_value=server endpoint={} \
         access_key_id=AKIDEXAMPLE secret_access_key=example",
        cloud.url()
    );
    let server = world.agent(2, &["-server", "-bootstrap-expect=1", &source]);
    let status = status_with(&server, "i-1 is stopped").await;
    assert!(status.contains("start it if it is stopped"), "{status}");
    assert_eq!(server.leader().await, "");
    cloud.set_instances(vec![in_state("terminated"), machine(2)]);
    server.led().await;
}
