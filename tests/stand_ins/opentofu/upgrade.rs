//! Plans the module over what its last release has created in moto.

use super::*;

fn configure(account: &Account, variables: &str) {
    let digest = "0".repeat(64);
    account.configure(&format!(
        r#"module "quorate" {{
          source     = "./{MODULE}"
          subnet_ids = aws_subnet.zone[*].id
          image_id   = "{IMAGE}"
          ca_digest  = "sha256:{digest}"
          {variables}
        }}"#
    ));
}

#[tokio::test]
#[ignore = "needs OpenTofu, moto and the repository's history"]
async fn plan_over_the_released_module_replaces_nothing_and_keeps_the_size() {
    let released = crate::released::COMMIT.trim();
    let account = Account::new();
    let _moto = account.start_moto().await;
    configure(&account, "client_count = 2");
    account
        .run(&format!(
            "git -C '{REPOSITORY}' archive {released} {MODULE} | tar -x"
        ))
        .await;
    account.run_tofu("tofu init && tofu apply").await;

    account
        .run(&format!(
            "rm -r {MODULE} && cp -r '{REPOSITORY}/{MODULE}' {MODULE}"
        ))
        .await;
    configure(&account, "client_count = 1\nclient_max_count = 5");
    let plan = account
        .run_tofu("tofu init >&2 && tofu plan -out=plan >&2 && tofu show -json plan")
        .await;
    let plan: Value = serde_json::from_str(&plan).unwrap();
    let resources = plan["resource_changes"].as_array().unwrap();
    for resource in resources {
        let actions = resource["change"]["actions"].as_array().unwrap();
        assert!(!actions.contains(&json!("delete")), "{resource:#}");
    }
    let address = r#"module.quorate.aws_autoscaling_group.agent["client"]"#;
    let clients = resources
        .iter()
        .find(|resource| resource["address"] == address);
    let after = &clients.unwrap()["change"]["after"];
    assert_eq!(after["min_size"], 1);
    assert_eq!(after["desired_capacity"], 2);
    assert_eq!(after["max_size"], 5);
}
