//! How this code reaches the built-in providers, without depending on them or on their SDKs.
//!
//! `quorate-providers` submits one [`BuiltIn`], and `inventory` registers it before `main` starts.
//! So [`Query::parse`](crate::Query::parse) needs no call that sets the library up. A program that
//! does not link that crate has no built-in providers.

use std::sync::Arc;

use crate::{AwsCredentials, BoxFuture, Io, Lookup, Machines, Provider, ResolveError, Secret};

type Pending<'a, T> = BoxFuture<'a, Result<T, ResolveError>>;

/// Fetches a token for a cloud's object storage.
pub type StorageToken = for<'a> fn(Lookup<'a>) -> Pending<'a, Secret>;

/// The providers of this build, and what else needs a cloud's SDK. A field is `None` in a build
/// without that cloud.
#[derive(Debug)]
pub struct BuiltIn {
    /// Sorted by name.
    pub providers: &'static [&'static dyn Provider],
    /// What needs Amazon's SDK.
    pub aws: Option<AwsSdk>,
    /// The token for Azure Blob Storage.
    pub azure_storage_token: Option<StorageToken>,
    /// The token for Google Cloud Storage.
    pub gce_storage_token: Option<StorageToken>,
}

/// What Amazon's SDK does outside a lookup.
#[derive(Debug, Clone, Copy)]
pub struct AwsSdk {
    /// Finds the region of this process.
    pub region: for<'a> fn(&'a Io) -> Pending<'a, String>,
    /// Finds the credentials of this process. A web identity is exchanged in the given region.
    pub credentials: for<'a> fn(&'a Io, &'a str) -> Pending<'a, AwsCredentials>,
    /// Answers for a program whose machine is its ECS task.
    pub task_machines: fn() -> Arc<dyn Machines>,
}

inventory::collect!(BuiltIn);

const NOTHING: BuiltIn = BuiltIn {
    providers: &[],
    aws: None,
    azure_storage_token: None,
    gce_storage_token: None,
};

impl BuiltIn {
    /// What this program is linked with.
    pub fn linked() -> &'static Self {
        let submitted = inventory::iter::<Self>.into_iter().next();
        submitted.unwrap_or(&NOTHING)
    }
}

/// The providers of this build without the plug-ins, sorted by name.
pub fn built_in_providers() -> &'static [&'static dyn Provider] {
    BuiltIn::linked().providers
}
