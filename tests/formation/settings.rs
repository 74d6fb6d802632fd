//! The effect on a running agent of settings that no other test uses.

use crate::support::{Agent, World, eventually};

const SCRIPT: &str =
    r#"-hcl=check { name = "c", args = ["/bin/sh", "-c", "echo 0123456789"], interval = "1s" }"#;
const REGISTER: &str = "/v1/agent/check/register";
const REMOTE_SCRIPT: &str = r#"{"Name": "r", "Args": ["/bin/true"], "Interval": "1s"}"#;

/// Waits until the script has passed, and returns its output.
async fn output(agent: &Agent) -> String {
    eventually("the script passes", || async {
        let check = &agent.get_json("/v1/agent/checks").await["c"];
        (check["Status"] == "passing").then(|| check["Output"].as_str().unwrap().to_owned())
    })
    .await
}

#[tokio::test]
async fn local_script_checks_run_only_from_files_and_their_output_is_limited() {
    let world = World::new();
    let flags = ["-enable-local-script-checks", "-check_output_max_size=4"];
    let agent = &world.servers(1, &[SCRIPT, flags[0], flags[1]])[0];
    let output = output(agent).await;
    assert!(!output.is_empty() && !output.contains("0123"), "{output}");
    let docker = REMOTE_SCRIPT.replace('{', r#"{"DockerContainerID": "c", "#);
    for body in [REMOTE_SCRIPT, &docker] {
        let (_, text) = agent.put(REGISTER, body).await;
        assert!(text.contains("Scripts are disabled"), "{text}");
    }
}

#[tokio::test]
async fn script_checks_run_from_the_api_and_their_output_can_be_discarded() {
    let world = World::new();
    let discard = "-hcl=discard_check_output = true";
    let agent = &world.servers(1, &[SCRIPT, "-enable-script-checks", discard])[0];
    assert_eq!(output(agent).await, "");
    assert_eq!(agent.put(REGISTER, REMOTE_SCRIPT).await.0, 200);
}

#[tokio::test]
async fn log_file_debug_endpoints_and_metric_filter_take_effect() {
    let world = World::new();
    let log = world.path("logs/agent.log");
    std::fs::create_dir(world.path("logs")).unwrap();
    let flag = format!("-log-file={}", log.display());
    let settings = "-hcl=enable_debug = true, telemetry { filter_default = false }";
    let agent = &world.servers(1, &[&flag, settings])[0];
    agent.write("a", "1").await;
    assert_eq!(agent.get("/debug/pprof/heap").await.0, 200);
    let (_, metrics) = agent.get("/v1/agent/metrics?format=prometheus").await;
    assert!(!metrics.contains("consul_kvs_apply"), "{metrics}");
    let files = std::fs::read_dir(log.parent().unwrap()).unwrap();
    let texts = files.map(|file| std::fs::read_to_string(file.unwrap().path()).unwrap());
    assert!(texts.collect::<String>().contains("[INFO]"));
}
