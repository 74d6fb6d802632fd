//! AWS, against moto with its signature checks on.

use super::*;
use crate::agents::enrol::mock;

/// Creates the role `web` and assumes it. These are the three calls that moto lets pass unsigned.
async fn assume_role(moto: &str) -> Value {
    let client = reach(&format!("{moto}/moto-api/")).await;
    let policy =
        r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"}]}"#;
    let role = "RoleArn=arn:aws:iam::123456789012:role/web&RoleSessionName=i-0a";
    let mut xml = String::new();
    for (service, body) in [
        (
            "iam",
            "CreateRole&RoleName=web&AssumeRolePolicyDocument={}".to_owned(),
        ),
        (
            "iam",
            format!("PutRolePolicy&RoleName=web&PolicyName=all&PolicyDocument={policy}"),
        ),
        ("sts", format!("AssumeRole&{role}")),
    ] {
        let scope =
            format!("AWS4-HMAC-SHA256 Credential=A/20260101/us-east-1/{service}/aws4_request");
        let request = client.post(moto).header("authorization", scope);
        let request = request.header("content-type", "application/x-www-form-urlencoded");
        let response = request.body(format!("Action={body}")).send().await.unwrap();
        xml = response.error_for_status().unwrap().text().await.unwrap();
    }
    let text = |name| {
        xml.split(&format!("<{name}>"))
            .nth(1)
            .unwrap()
            .split('<')
            .next()
    };
    json!({
        "AccessKeyId": text("AccessKeyId"),
        "SecretAccessKey": text("SecretAccessKey"),
        "Token": text("SessionToken"),
        "Expiration": "2100-01-01T00:00:00Z",
    })
}

/// Starts the metadata service of an instance that has this key.
async fn instance(key: Value) -> Env {
    let addr = mock(move |_, path, _| match path.rsplit('/').next()? {
        "token" => Some("session".to_owned()),
        "region" => Some("us-east-1".to_owned()),
        "web" => Some(key.to_string()),
        _ => Some("web".to_owned()),
    });
    env(
        "AWS_EC2_METADATA_SERVICE_ENDPOINT",
        &format!("http://{}", addr.await),
    )
}

#[tokio::test]
#[ignore = "needs moto"]
async fn aws_role_enrols_and_logs_in_with_checked_signatures() {
    let world = World::new();
    let (ip, checks) = (world.addr(50), env("INITIAL_NO_AUTH_ACTION_COUNT", "3"));
    let _moto = spawn("moto_server", &format!("-H {ip} -p 5000"), checks);
    let moto = format!("http://{ip}:5000");
    let key = assume_role(&moto).await;
    let rule = |account, prefix| {
        format!(
            "rules {{ platform = \"aws\" account = \"{account}\" role = \"web\" \
             name_prefix = \"{prefix}\" sts_endpoint = \"{moto}\" }}"
        )
    };
    let rules = format!(
        "secure_join {{ {} {} }}",
        rule("123456789012", "n"),
        rule("2", "x")
    );
    let cluster = Secured::start(world, 1, &rules).await;
    let flags = [
        &cluster.trust(),
        "-secure-join",
        "-hcl=secure_join { platform = \"aws\" }",
    ];
    let client = cluster.client(2, &flags, instance(key.clone()).await);
    cluster.admits(&client, "n2").await;
    let mut wrong = key.clone();
    wrong["SecretAccessKey"] = "wrong".into();
    until_reported(
        &cluster.client(3, &flags, instance(wrong).await),
        "credentials",
        "status 403",
    )
    .await;
    let other_account = [&flags[..], &["-node=x"]].concat();
    let refused = cluster.client(4, &other_account, instance(key.clone()).await);
    until_reported(
        &refused,
        "credentials",
        "no rule admits aws account=123456789012 role=web",
    )
    .await;

    let config = json!({
        "BoundIAMPrincipalARNs": ["arn:aws:iam::123456789012:role/*"],
        "EnableIAMEntityDetails": true,
        "ServerIDHeaderValue": "here",
        "STSEndpoint": moto,
        "IAMEndpoint": moto,
    });
    cluster.bind("aws-iam", config, "${entity_name}").await;
    let [id, secret, token] =
        ["AccessKeyId", "SecretAccessKey", "Token"].map(|field| key[field].as_str().unwrap());
    let words = format!(
        "-aws-auto-bearer-token -aws-include-entity -aws-region=us-east-1 -aws-sts-endpoint={moto} \
         -aws-access-key-id={id} -aws-secret-access-key={secret} -aws-session-token={token} \
         -aws-server-id-header-value=here"
    );
    let words: Vec<&str> = words.split(' ').collect();
    assert_eq!(cluster.login(&words).await.unwrap(), "web");
    let error = cluster.login(&words[..words.len() - 1]).await.unwrap_err();
    assert!(error.contains("x-consul-iam-serverid"), "{error}");
}
