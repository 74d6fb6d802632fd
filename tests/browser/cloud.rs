//! The columns of the cloud, for a real agent whose machine is a stand-in for an EC2 instance.

use crate::chromium::Browser;
use crate::eventually::eventually;
use crate::imds::Imds;
use crate::world::{Agent, World};

async fn api_shows(agent: &Agent, path: &str, text: &str) {
    eventually(text, || async {
        let (_, body) = agent.try_ask(&format!("GET /v1/{path}"), b"").await?;
        String::from_utf8_lossy(&body).contains(text).then_some(())
    })
    .await;
}

#[tokio::test]
async fn tables_show_the_zone_instance_and_notice_that_the_machine_reports() {
    let (world, browser) = (World::new(), Browser::start());
    let imds = Imds::start("i-0abc", "eu-west-1b").await.unwrap();
    let in_aws = r#"-hcl=cloud { enabled = true provider = "aws" }"#;
    let (name, url) = imds.variable();
    // The second variable keeps calls of the EC2 API on loopback too.
    let env = [(name, url), ("AWS_ENDPOINT_URL", url)];
    let agent = world.agent_in(1, &["-ui", "-server", "-bootstrap-expect=1", in_aws], &env);
    api_shows(&agent, "catalog/nodes", "i-0abc").await;
    let tab = browser.tab().await;
    let cells = "['Zone', 'Instance', 'Cloud notice'].map((name) =>
        document.querySelector(`td[data-label='${name}']`)?.innerText ?? 'no column').join()";
    for notice in ["no column", "the cloud has announced .* goes down soon"] {
        if notice != "no column" {
            // A scale-in names no time, so the agent drains at once, and stays until it is stopped.
            imds.set_target_state("Terminated");
            api_shows(&agent, "health/state/any", "_cloud_notice").await;
        }
        for path in ["", "dc1/server-status", "dc1/nodes"] {
            tab.open_anew(&agent.page(path)).await;
            tab.until(&format!("/^eu-west-1b,i-0abc,{notice}/.test({cells})"))
                .await;
        }
    }
}
