//! Fetches API tokens with a client secret, a workload identity or, failing those, a managed
//! identity.
//!
//! Protocol:
//! <https://learn.microsoft.com/entra/identity-platform/v2-oauth2-client-creds-grant-flow>,
//! accessed in 2026. The `ARM_` variables are go-discover's, and the `AZURE_` variables are
//! Microsoft's. As in go-discover, an incomplete set of tenant, client and secret is ignored.

use crate::{Kind, Reply, ResolveError, Rest, Secret, judge_status};

use super::identity;
use super::keys::Cloud;

const LOG_IN: &str = "log in";

/// Fetches a new access token for the Resource Manager API of `cloud`.
pub(super) async fn token(rest: &Rest<'_>, cloud: Cloud) -> Result<Secret, ResolveError> {
    let lookup = rest.lookup();
    let variable = |name: &str| lookup.io.environment().value(name);
    let (tenant, client) = (lookup.value("tenant_id"), lookup.value("client_id"));
    let secret = lookup.secret_of("secret_access_key", "client_id").await?;
    let (own_tenant, own_client) = (variable("AZURE_TENANT_ID"), variable("AZURE_CLIENT_ID"));
    let own_secret = variable("AZURE_CLIENT_SECRET").map(Secret::new);
    for (tenant, client, secret) in [
        (&tenant, &client, secret),
        (&own_tenant, &own_client, own_secret),
    ] {
        if let (Some(tenant), Some(client), Some(secret)) = (tenant, client, secret) {
            let form = [("client_secret", secret.reveal())];
            return client_credentials(rest, cloud, [tenant, client], &form, &secret).await;
        }
    }
    let (tenant, client) = (own_tenant.or(tenant), own_client.or(client));
    match (tenant, client, variable("AZURE_FEDERATED_TOKEN_FILE")) {
        (Some(tenant), Some(client), Some(file)) => {
            let assertion = lookup
                .secret_file("AZURE_FEDERATED_TOKEN_FILE", &file)
                .await?;
            let kind = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer";
            let form = [
                ("client_assertion_type", kind),
                ("client_assertion", assertion.reveal()),
            ];
            client_credentials(rest, cloud, [&tenant, &client], &form, &assertion).await
        }
        (_, client, _) => identity::token(rest, cloud, client.as_deref()).await,
    }
}

/// Logs in with the client's credentials (RFC 6749, section 4.4).
async fn client_credentials(
    rest: &Rest<'_>,
    cloud: Cloud,
    [tenant, client]: [&str; 2],
    proof: &[(&str, &str)],
    secret: &Secret,
) -> Result<Secret, ResolveError> {
    let authority = rest.lookup().io.environment().value("AZURE_AUTHORITY_HOST");
    let authority = authority.as_deref().unwrap_or(cloud.login);
    let server = rest
        .at(authority)?
        .with_judge(classify_login)
        .knowing(secret);
    let path = format!("{}/oauth2/v2.0/token", crate::escape(tenant));
    let scope = format!("{}/.default", cloud.manager);
    let mut form = vec![
        ("grant_type", "client_credentials"),
        ("client_id", client),
        ("scope", &scope),
    ];
    form.extend_from_slice(proof);
    server.post(LOG_IN, &path).form(&form).access_token().await
}

/// Classifies a response. A rejected login has status 400 or 401, depending on what is wrong.
fn classify_login(reply: &Reply) -> Option<Kind> {
    match reply.status {
        400 | 401 | 403 => Some(Kind::Credentials),
        _ => judge_status(reply),
    }
}
