//! Generates the README's table "What each provider gives" from the providers' answers to their
//! recorded responses. Run `UPDATE=1 cargo test --lib pages` to update it.

use std::collections::BTreeMap;

use crate::conformance::tests::builtin::recorded_instances;
use crate::{PROVIDERS, Provider};

const BEGIN: &str = "<!-- features: made from the providers' answers -->\n";
const END: &str = "<!-- end of the features -->\n";
const HEAD: &str = "| provider | admits clients by | instance id | [zone](../docs/cloud.md#zones) \
    | [notices](../docs/cloud.md#notices) | [unattended restore](../docs/backups.md#restore-at-bootstrap) |\n\
    |---|---|---|---|---|---|\n";
const LIST: &str = "lasting token and list";

/// The cells of the platforms with a signed identity. They are written out because a build may lack
/// their providers, and are compared with those that it has.
const PLATFORMS: [(&str, &str); 4] = [
    ("aws", "yes | yes | EC2 only | yes"),
    ("azure", "yes | yes | if turned on | yes"),
    ("gce", "yes | yes | yes | yes"),
    ("k8s", "yes | yes | no | yes"),
];

/// The cells for the id and the zone.
async fn listed(provider: &dyn Provider) -> String {
    let name = provider.name();
    match name {
        // The operator writes these lists.
        "exec" | "file" | "http" => return "if listed | if listed".to_owned(),
        // It has no recorded responses.
        "consul" => return "yes | no".to_owned(),
        _ => {}
    }
    let instances = recorded_instances(name).await;
    assert!(
        instances.iter().all(|instance| instance.id.is_some()),
        "{name}"
    );
    let has_zone = instances.iter().any(|instance| instance.zone.is_some());
    let cells = [!instances.is_empty(), has_zone];
    cells.map(|has| if has { "yes" } else { "no" }).join(" | ")
}

async fn table() -> String {
    let mut groups = BTreeMap::<String, Vec<String>>::new();
    for provider in PROVIDERS
        .iter()
        .filter(|provider| provider.name() != "auto")
    {
        let name = provider.name();
        let platform = PLATFORMS.iter().find(|(platform, _)| *platform == name);
        assert_eq!(
            platform.map(|(_, cells)| cells.split(" | ").nth(2) != Some("no")),
            provider
                .machines()
                .map(|machines| machines.notice_interval().is_some()),
            "{name}"
        );
        if platform.is_none() {
            let cells = listed(*provider).await;
            groups.entry(cells).or_default().push(format!("`{name}`"));
        }
    }
    let mut rows = vec![HEAD.to_owned()];
    rows.extend(
        PLATFORMS.map(|(name, cells)| format!("| `{name}` | signed identity | {cells} |\n")),
    );
    for (cells, names) in groups.iter().rev() {
        rows.push(format!(
            "| {} | {LIST} | {cells} | no | no |\n",
            names.join(", ")
        ));
    }
    rows.push(format!(
        "| [plug-ins](plugins.md) | {LIST} | if listed | if listed | with `notices` | with `states` |\n"
    ));
    rows.concat()
}

#[tokio::test]
async fn table_of_features_is_up_to_date() {
    let wanted = table().await;
    super::update_readme(BEGIN, END, &wanted);
}
