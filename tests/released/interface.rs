//! The commands, flags and routes of every release still exist. An entry leaves the two lists only
//! with an upgrade step in the changelog.

use crate::support::{World, quorate};

#[tokio::test]
async fn every_released_command_has_its_flags() {
    for line in include_str!("flags.txt").lines() {
        let (command, flags) = line.split_once(':').unwrap();
        let words: Vec<&str> = command.split(' ').chain(["-help"]).collect();
        let help = quorate(&words, None).await;
        assert_eq!(help.code, Some(0), "{command}: {}", help.stderr);
        for flag in flags.split_whitespace() {
            let mut words = help.stdout.split([' ', '[', '=', '\n']);
            if words.any(|word| word.strip_prefix("--") == Some(flag)) {
                continue;
            }
            // The help leaves out a flag that belongs to another command, but scripts may pass it.
            let line = format!("{command} -{flag}=true -help");
            let parsed = quorate(&line.split(' ').collect::<Vec<_>>(), None).await;
            assert_eq!(parsed.code, Some(0), "{line}: {}", parsed.stderr);
        }
    }
}

/// A route answers a method that it does not have with those that it has, and does nothing.
#[tokio::test]
async fn every_released_route_has_its_methods() {
    let world = World::new();
    let agent = world.agent(1, &["-server", "-bootstrap-expect=1"]);
    agent.led().await;
    let client = reqwest::Client::builder()
        .tls_backend_preconfigured(quorate_http::plain_http().unwrap())
        .no_proxy()
        .build()
        .unwrap();
    for line in include_str!("routes.txt").lines() {
        let (method, path) = line.split_once(' ').unwrap();
        let reply = client.patch(agent.url(path)).send().await.unwrap();
        assert_eq!(reply.status(), 405, "{line}");
        let allowed = reply.headers()["allow"].to_str().unwrap();
        assert!(allowed.contains(method), "{line}: {allowed}");
    }
}
