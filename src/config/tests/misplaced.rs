//! A secret in a setting that is not meant for it is refused, and never quoted.

use quorate_base::types::JoinTokenText;
use quorate_pki::ClusterSecret;

use super::config;
use super::empty::{hcl, told};
use crate::SETTINGS;

#[test]
fn no_setting_shows_a_misplaced_secret() {
    let secret = ClusterSecret::new().unwrap();
    let key = secret.active.gossip_key.expose();
    let token = JoinTokenText {
        secret: [7; 32],
        pin: [8; 32],
    }
    .reveal();
    for setting in SETTINGS.iter().filter(|it| !it.is_secret) {
        let is_path = ["_file", "_path", "_command"]
            .iter()
            .any(|it| setting.key.ends_with(it));
        let mut texts = vec![
            (secret.reveal(), key),
            (token.clone(), token.get(15..40).unwrap()),
        ];
        texts.extend(is_path.then(|| (key.to_owned(), key)));
        for (text, part) in texts {
            let errors = told(&[&hcl(setting.key, &format!("{text:?}"))]).expect_err(setting.key);
            assert!(
                errors.contains("holds a secret") && !errors.contains(part),
                "{errors}"
            );
        }
    }
    let rule = format!("{{ platform = \"k8s\" token_file = {key:?} }}");
    let errors = told(&[&hcl("secure_join.rules", &rule)]).unwrap_err();
    assert!(errors.contains("holds a secret"), "{errors}");
}

#[test]
fn arguments_of_the_secret_command_are_hidden() {
    for command in [
        r#"["env", "VAULT_TOKEN=hunter2", "MDEyMzQ1Njc4OWFiY2RlZg=="]"#,
        r#""vault read -token hunter2""#,
    ] {
        let config = config(&["--server", &hcl("secure_join.secret_command", command)]);
        let shown = format!("{} {config:?}", config.describe());
        assert!(!shown.contains("hunter2"), "{command}");
    }
}
