//! Values that a script or template gets wrong give no access and reveal no secret.

use super::secret::init;
use super::*;

#[tokio::test]
async fn empty_value_or_file_keeps_a_server_from_starting() {
    let world = World::new();
    let (path, _) = init(&world, "cluster.secret").await;
    let empty = world.write("empty", "").display().to_string();
    let id = "6f1c2b3a-9d4e-4f50-8a61-7b2c3d4e5f60";
    let azure = format!(
        "secret_file = {path:?} rules {{ platform = \"azure\" tenant = \"{id}\" object_id = \"{id}\" \
         subscription = \"{id}\" audience = \"api://{id}\" ca_file = {empty:?} }}"
    );
    for setting in [
        &azure,
        "secret_file = \"\"",
        "secret = \"\"",
        "secret_command = []",
    ] {
        let setting = format!("-hcl=secure_join {{ {setting} }}");
        let mut server = world.agent(1, &["-server", "-bootstrap", &setting]);
        assert_eq!(server.ended().await, Some(1));
        assert!(server.log_text().contains("is empty"));
    }
}

#[tokio::test]
async fn empty_name_creates_no_join_token_for_all_names() {
    let cluster = Secured::start(World::new(), 1, "secure_join { allow_tokens = true }").await;
    for flag in ["-node=", "-node-prefix="] {
        let output = cluster
            .try_run(&["secure-join", "token", "create", flag])
            .await;
        assert_eq!(output.code, Some(1), "{flag}");
    }
}
