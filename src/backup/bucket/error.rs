//! The errors of a store, and the remedy for each cause that is known.

use std::error::Error;
use std::io;

use quorate_base::types::{root_cause, sources};
use quorate_discovery::{HttpError, ResolveError};
use rustix::io::Errno;

use crate::{Location, Service};

/// Linux defines this error only inside the kernel.
const ENOTSUPP: i32 = 524;

const REACH_S3: &str = "Let this machine reach S3. In a network without IPv4, set \
    `AWS_USE_DUALSTACK_ENDPOINT=true` for the agent.";

/// Why the store, or something in it, cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BucketError {
    /// The store has failed or refused.
    #[error("{text}")]
    Store {
        /// The failure, in the store's own words.
        text: String,
        /// What an operator has to change, if that is known.
        remedy: Option<String>,
    },
    /// An object is changed, cut, or not what its name says.
    #[error("{0}")]
    Damaged(String),
    /// None of the keys has encrypted this backup.
    #[error("{0} is encrypted with another key")]
    OtherKey(String),
}

impl BucketError {
    /// A failure of the store that has no known remedy.
    pub fn store(text: impl Into<String>) -> Self {
        let text = text.into();
        Self::Store { text, remedy: None }
    }

    /// What an operator has to change so that the store works, if that is known.
    pub fn remedy(&self) -> Option<&str> {
        match self {
            Self::Store { remedy, .. } => remedy.as_deref(),
            Self::Damaged(_) | Self::OtherKey(_) => None,
        }
    }

    /// Finds the cause among the library's layers of errors.
    pub(super) fn diagnose(
        error: &(dyn Error + 'static),
        action: Action,
        place: &Location,
    ) -> Self {
        let mut causes = sources(error);
        let remedy = causes.find_map(|cause| {
            if let Some(refusal) = cause.downcast_ref::<Refusal>() {
                refusal.remedy(action, place)
            } else if let Some(of_credentials) = cause.downcast_ref::<Self>() {
                of_credentials.remedy().map(str::to_owned)
            } else if let Some(HttpError::Connect { .. }) = cause.downcast_ref() {
                let is_amazon = place.service == Service::S3 && place.endpoint.is_none();
                is_amazon.then(|| REACH_S3.to_owned())
            } else {
                of_folder(cause.downcast_ref()?, place)
            }
        });
        let text = innermost(error);
        Self::Store { text, remedy }
    }

    /// Puts what has failed, such as `cannot list URL`, before the store's words.
    pub(super) fn during(&self, what: &str) -> Self {
        Self::Store {
            text: format!("{what}: {self}"),
            remedy: self.remedy().map(str::to_owned),
        }
    }
}

impl From<object_store::Error> for BucketError {
    fn from(error: object_store::Error) -> Self {
        Self::store(innermost(&error))
    }
}

impl From<ResolveError> for BucketError {
    fn from(error: ResolveError) -> Self {
        let cause = error.source().map(innermost);
        Self::Store {
            text: cause.map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}")),
            remedy: error.remedy().map(str::to_owned),
        }
    }
}

/// What a request does. The clouds grant each of these separately.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    List,
    Read,
    Write,
    Delete,
    Abort,
}

impl Action {
    pub(super) const fn verb(self) -> &'static str {
        match self {
            Self::List => "list",
            Self::Read => "read",
            Self::Write => "write",
            Self::Delete => "delete",
            Self::Abort => "abort",
        }
    }
}

/// An answer that only an operator can change.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub(super) struct Refusal {
    pub(super) cause: Cause,
    pub(super) text: String,
}

#[derive(Debug, thiserror::Error)]
#[error("the store does not support conditional writes (If-None-Match)")]
pub(super) struct NoConditions;

/// The first of an error's causes that has this type.
fn find<'a, T: Error + 'static>(error: &'a (dyn Error + 'static)) -> Option<&'a T> {
    sources(error).find_map(<dyn Error>::downcast_ref)
}

/// Whether the store has answered that the credentials are invalid, or lack a permission.
pub(super) fn refuses_credentials(error: &(dyn Error + 'static)) -> bool {
    find::<Refusal>(error)
        .is_some_and(|refusal| matches!(refusal.cause, Cause::Permission | Cause::Credentials))
}

/// Whether the store has answered that the object exists, and that a retention rule protects it.
pub(super) fn is_retained(error: &(dyn Error + 'static)) -> bool {
    find::<Refusal>(error).is_some_and(|refusal| matches!(refusal.cause, Cause::Retention))
}

/// Whether a create has failed because the store cannot check that the name is free. A folder needs
/// hard links for that, and file systems without them answer with one of several errors.
pub(super) fn lacks_conditions(error: &(dyn Error + 'static), place: &Location) -> bool {
    let errno = find(error).and_then(Errno::from_io_error);
    let no_links = [Errno::PERM, Errno::NOSYS, Errno::NOTSUP, Errno::MLINK];
    let lacks_links = errno.is_some_and(|errno| {
        // NFS passes the kernel's own code for an unsupported operation on.
        no_links.contains(&errno) || errno.raw_os_error() == ENOTSUPP
    });
    find::<NoConditions>(error).is_some() || place.service == Service::Folder && lacks_links
}

#[derive(Debug)]
pub(super) enum Cause {
    Permission,
    Credentials,
    Clock,
    Firewall,
    NoBucket,
    /// A retention rule forbids overwriting or deleting the object.
    Retention,
    /// The bucket is in this region.
    Region(String),
}

impl Cause {
    /// `region` is the header `x-amz-bucket-region`. The answer to a HEAD has no `code`.
    pub(super) fn of(status: u16, code: &str, region: Option<&str>) -> Option<Self> {
        match (status, code) {
            (301, _)
            | (400, "" | "AuthorizationHeaderMalformed" | "IllegalLocationConstraintException") => {
                region.map(|region| Self::Region(region.to_owned()))
            }
            (403, "" | "AccessDenied" | "AuthorizationPermissionMismatch") => {
                Some(Self::Permission)
            }
            (403, "AuthorizationFailure") => Some(Self::Firewall),
            (403, "RequestTimeTooSkewed") => Some(Self::Clock),
            (401, _)
            | (403, "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "AuthenticationFailed") => {
                Some(Self::Credentials)
            }
            (404, "NoSuchBucket" | "ContainerNotFound") => Some(Self::NoBucket),
            (
                403 | 409,
                "RetentionPolicyNotMet"
                | "ObjectLockedByBucketPolicy"
                | "BlobImmutableDueToPolicy"
                | "BlobImmutableDueToLegalHold",
            ) => Some(Self::Retention),
            _ => None,
        }
    }
}

impl Refusal {
    fn remedy(&self, action: Action, place: &Location) -> Option<String> {
        let bucket = &place.bucket;
        Some(match &self.cause {
            Cause::Permission => self
                .named_permission()
                .or_else(|| permission(action, place))?,
            Cause::Credentials => {
                format!("Give this machine credentials that the store of {bucket} accepts.")
            }
            Cause::Clock => "Correct this machine's clock.".to_owned(),
            Cause::Firewall => format!(
                "Admit this machine's network in the firewall of the storage account {}.",
                place.account.as_deref()?
            ),
            Cause::NoBucket => format!(
                "Correct the name {bucket} in the backups' URL, or create it if there are no backups yet."
            ),
            Cause::Retention => {
                format!("Shorten the retention rule of {bucket}, or raise backup.retain.")
            }
            Cause::Region(region) => {
                format!(
                    "Set `?region={region}` in the backups' URL, because the bucket {bucket} is there."
                )
            }
        })
    }

    /// AWS may name another permission than that of the request, such as one for the bucket's key.
    fn named_permission(&self) -> Option<String> {
        let word_after = |marker: &str| self.text.split_once(marker)?.1.split(' ').next();
        let action = word_after("to perform: ")
            .filter(|action| action.starts_with("kms:") || *action == "s3:ListBucket")?;
        let resource = word_after("on resource: ")?
            .replace("&quot;", "")
            .replace('"', "");
        Some(allow_in_aws(action, &resource))
    }
}

fn permission(action: Action, place: &Location) -> Option<String> {
    let (of_s3, of_azure, of_google) = match action {
        Action::List => ("ListBucket", "read", "objects.list"),
        Action::Read => ("GetObject", "read", "objects.get"),
        Action::Write => ("PutObject", "write", "objects.create"),
        Action::Delete => ("DeleteObject", "delete", "objects.delete"),
        Action::Abort => ("AbortMultipartUpload", "write", "multipartUploads.abort"),
    };
    let bucket = &place.bucket;
    match place.service {
        Service::Folder => None,
        Service::S3 => {
            let resource = match action {
                Action::List => bucket.clone(),
                _ => format!("{bucket}/{}", place.below("*").path.join("/")),
            };
            Some(allow_in_aws(&format!("s3:{of_s3}"), &resource))
        }
        Service::Azure => Some(format!(
            "Assign this machine's identity a role with the data action `blobs/{of_azure}`, such as \
             Storage Blob Data Contributor, on the container {bucket}."
        )),
        // Google has one code for a missing permission and a missing scope.
        Service::Google => Some(format!(
            "Grant this machine's service account the role `roles/storage.objectUser`, which has \
             `storage.{of_google}`, on the bucket {bucket}. A VM also needs the access scope \
             `devstorage.read_write` or `cloud-platform`."
        )),
    }
}

fn allow_in_aws(action: &str, resource: &str) -> String {
    format!("Allow `{action}` on {resource} for this machine's IAM role or user.")
}

fn of_folder(error: &io::Error, place: &Location) -> Option<String> {
    let folder = place.folder();
    let folder = folder.display();
    match error.kind() {
        _ if place.service != Service::Folder => None,
        io::ErrorKind::NotFound => Some(format!(
            "Mount {folder}, or create it if there are no backups yet."
        )),
        io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => Some(format!(
            "Let the agent's user create, read and write {folder}."
        )),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
            Some(format!("Make room on the disk of {folder}."))
        }
        _ => None,
    }
}

/// The store's own error. The library's layers above it add durations, which differ each time.
pub(super) fn innermost(error: &(dyn Error + 'static)) -> String {
    let text = root_cause(error).to_string();
    let text = text.trim_start_matches("Server returned non-2xx status code: ");
    text.trim_end_matches([':', ' ']).to_owned()
}
