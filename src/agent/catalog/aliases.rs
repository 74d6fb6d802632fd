//! Gives local alias checks the rights of their tokens.

use std::sync::Arc;

use quorate_api::{AccessControl, Resolution};
use quorate_base::acl::{Authorizer, DefaultPolicy, Grant, Holder};
use quorate_credentials::access::Access;
use quorate_services::Services;

/// Runs until the agent stops.
pub(crate) async fn guard_aliases(access: Access, services: Services) {
    let access = &access;
    let resolve = |caller| async move {
        match access.authorizer(caller, Resolution::Cached).await {
            // `acl.down_policy` must not make a check fail.
            Ok(authorizer) => {
                (authorizer.accessor().is_some() || !authorizer.is_enforced()).then_some(authorizer)
            }
            Err(error) => error.is_refusal().then(|| {
                let nothing = Grant::new(Holder::Unresolved, Some(DefaultPolicy::Deny));
                Arc::new(Authorizer::new(&nothing))
            }),
        }
    };
    services.guard_aliases(resolve).await;
}
