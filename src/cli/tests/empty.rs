//! An empty value or a zero is refused wherever leaving the flag out would reach further.

use quorate_http::testing::serve_fake;

use super::run;

#[tokio::test]
async fn empty_value_or_zero_never_reaches_the_agent() {
    let served = serve_fake().await;
    for line in [
        "lock  true",
        "lock / true",
        "lock job ",
        "event -name=deploy -node=",
        "event -name=deploy -service=",
        "event -name=deploy -service=web -tag=",
        "operator raft transfer-leader -id=",
        "operator raft recover -data-dir=",
        "reset -data-dir=",
        "keygen -out=",
        "ui -ttl=0",
        "ui -write -ttl=",
        "acl token create -out=",
        "acl token create -secret=",
        "acl token create -expires-ttl=0s",
        "acl token create -service-identity=web:",
        "acl policy create -name=p -valid-datacenter=",
        "acl policy create -name=p -rules=@/dev/null",
        "acl policy create -name=p -rules=",
        "acl auth-method create -name=m -type=jwt -max-token-ttl=0",
        "acl binding-rule create -method=m -bind-name=web -selector=",
        "acl set-agent-token agent @/dev/null",
        "keyring -install=@/dev/null",
        "secure-join admit -network=10.0.0.0/24 -join-token-file= web",
    ] {
        let ran = run(&served, &line.split(' ').collect::<Vec<_>>()).await;
        let is_about_value = !ran.stderr.contains("Unexpected response");
        assert!(ran.code == 1 && is_about_value, "{line}: {ran:?}");
    }
}
