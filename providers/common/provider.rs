//! The interface of a provider.
//!
//! A provider does all I/O through [`Lookup`]. It does not log, start tasks or read a clock. It
//! reports every machine that it finds, including those that it excludes. If it cannot read one
//! page, zone or region, it records that as a gap in the result. If it cannot continue at all, it
//! returns the error. The caller then decides whether the partial results are usable, and chooses
//! the addresses.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::io::BoxFuture;
use crate::keys::Keys;
use crate::{
    AddressKind, Io, Kind, Machines, Query, QueryError, ResolveError, Secret, Seen, decode_text,
};

/// A way to discover addresses, such as a cloud API or DNS. Users select it with `provider=<name>`.
pub trait Provider: fmt::Debug + Send + Sync {
    /// The name, as in `provider=<name>`.
    fn name(&self) -> &'static str;

    /// The provider's description, from which the help text and the README are generated.
    fn about(&self) -> &'static About;

    /// Returns the `key=value` options that the provider accepts, apart from `provider` itself.
    ///
    /// The result is a list of lists. One holds the provider's own keys, sorted by name. Add
    /// [`crate::ADDRESS_KEYS`], [`crate::HTTP_KEYS`] and [`crate::LOGIN_KEYS`] as needed.
    fn keys(&self) -> Keys;

    /// Validates rules that the definitions in `keys` cannot express, such as two options that
    /// exclude each other. Makes no request and does not read the environment.
    ///
    /// # Errors
    /// [`QueryError::Value`] or [`QueryError::MissingKey`] for the first wrong key.
    #[expect(unused_variables, reason = "the tables check enough for most")]
    fn check(&self, query: &Query) -> Result<(), QueryError> {
        Ok(())
    }

    /// Returns the default address kinds, such as private IPv4, most preferred first. The query can
    /// override them. An empty list means that every address is used.
    #[expect(unused_variables, reason = "most know no kinds")]
    fn order(&self, query: &Query) -> &'static [AddressKind] {
        &[]
    }

    /// The directories to watch, because a change in them may change the query's result. Empty if
    /// the result does not come from files. A path may be relative, and need not exist yet.
    #[expect(unused_variables, reason = "most read no files")]
    fn folders(&self, query: &Query) -> Vec<PathBuf> {
        Vec::new()
    }

    /// How much load a lookup puts on other systems. The default is the highest cost.
    fn cost(&self) -> Cost {
        Cost::Calls
    }

    /// The rate limit for repeated lookups of this query. By default, there is no limit.
    #[expect(unused_variables, reason = "most have one pace for every query")]
    fn pace(&self, query: &Query) -> Pace {
        Pace::default()
    }

    /// What the provider's cloud knows about its machines, if the provider can ask that.
    fn machines(&self) -> Option<Arc<dyn Machines>> {
        None
    }

    /// Runs the lookup, and adds every instance that it finds to `seen`.
    ///
    /// # Errors
    /// [`ResolveError`] for the error that ended the lookup.
    ///
    /// # Cancel safety
    /// Dropping the future ends the lookup. What was added until then stays valid.
    fn read<'a>(
        &'a self,
        lookup: Lookup<'a>,
        seen: &'a mut Seen,
    ) -> BoxFuture<'a, Result<(), ResolveError>>;
}

/// How much load a lookup puts on other systems. Callers that poll use it to choose their interval.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Cost {
    /// The lookup causes no load, because it reads the hosts from the `provider=...` string or from
    /// this machine. The caller may still have to resolve host names.
    Nothing,
    /// The lookup sends DNS queries, whose answers have a TTL.
    Names,
    /// The lookup runs a program or calls an API. The API may have a quota.
    Calls,
}

/// The minimum delays between repeated lookups against one API. If a response asks for a longer
/// delay, as with `Retry-After`, that delay applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Pace {
    /// Minimum interval between one agent's lookups. Zero means no limit.
    ///
    /// Choose a value at which three agents together stay within the API's quota. In a larger
    /// cluster, each agent waits longer than this.
    pub interval: Duration,
    /// How long to wait after the API rejects the credentials. Set this if the vendor locks out
    /// clients after repeated failed logins. The wait is capped at half an hour. Zero selects the
    /// usual backoff.
    pub refused: Duration,
}

impl Pace {
    /// A pace with only an interval.
    #[doc(hidden)]
    pub const fn every(seconds: u64) -> Self {
        Self {
            interval: Duration::from_secs(seconds),
            refused: Duration::ZERO,
        }
    }
}

/// Describes a provider for the help text and the README. Keep each field to a few lines, and use
/// no Markdown except backticks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct About {
    /// What the provider finds, such as `running EC2 instances with a tag`.
    pub finds: &'static str,
    /// Where the provider looks for credentials, in order; empty if it needs none.
    pub credentials: &'static str,
    /// The API permissions that the provider needs; empty if it needs none.
    pub permissions: &'static str,
    /// The vendor's documentation of the API; empty if there is none.
    pub link: &'static str,
}

/// The inputs of a lookup: the query, access to I/O, and the limits.
#[derive(Debug, Clone, Copy)]
pub struct Lookup<'a> {
    /// The query.
    pub query: &'a Query,
    /// Access to network, files, environment and programs.
    pub io: &'a Io,
    /// Time and size limits.
    pub limits: &'a Limits,
}

/// The inputs of a [`Lookup`], for a client that cannot borrow them.
#[derive(Debug, Clone)]
#[doc(hidden)]
pub struct OwnedLookup {
    pub query: Query,
    pub io: Io,
    pub limits: Limits,
}

impl OwnedLookup {
    /// A lookup with the default limits.
    pub fn new(query: Query, io: &Io) -> Self {
        Self {
            query,
            io: io.clone(),
            limits: Limits::default(),
        }
    }

    pub const fn lookup(&self) -> Lookup<'_> {
        Lookup {
            query: &self.query,
            io: &self.io,
            limits: &self.limits,
        }
    }
}

impl From<Lookup<'_>> for OwnedLookup {
    fn from(lookup: Lookup<'_>) -> Self {
        Self {
            limits: *lookup.limits,
            ..Self::new(lookup.query.clone(), lookup.io)
        }
    }
}

/// Maximum size of a file that holds a secret. For comparison, a workload identity token takes 2
/// KiB.
const SECRET_BYTES_MAX: usize = 64 << 10;

/// All responses of a lookup together may be this many times [`Limits::body_bytes`]. The default of
/// 256 MiB is chosen to fit 10,000 machines or pods of 25 KiB each.
const FULL_BODIES_MAX: usize = 8;

/// Maximum number of instances in an answer, including excluded ones. The limit in bytes does not
/// bound memory by itself, because an instance takes over 1 KiB however short its record is. Chosen
/// as ten times the largest cluster that the limit in bytes is meant for.
const INSTANCES_MAX: usize = 100_000;

impl Lookup<'_> {
    /// Counts a response or file towards the limit of the whole answer.
    #[doc(hidden)]
    pub fn count_bytes(&self, bytes: usize) -> Result<(), ResolveError> {
        if let Some(size) = &self.io.size {
            size.bytes.fetch_add(bytes, Ordering::Relaxed);
        }
        self.check_size()
    }

    /// Records how many instances have been found so far. Every lookup is checked at its end; a
    /// provider with very long pages calls this to stop sooner.
    #[doc(hidden)]
    pub fn count_instances(&self, seen: &Seen) -> Result<(), ResolveError> {
        if let Some(size) = &self.io.size {
            size.instances
                .fetch_max(seen.instances.len(), Ordering::Relaxed);
        }
        self.check_size()
    }

    /// Fails once the answer has passed a limit, and from then on.
    pub(crate) fn check_size(&self) -> Result<(), ResolveError> {
        let bytes_max = self.limits.body_bytes.saturating_mul(FULL_BODIES_MAX);
        let limit = match &self.io.size {
            Some(size) if size.bytes.load(Ordering::Relaxed) > bytes_max => {
                format!("{bytes_max} bytes")
            }
            Some(size) if size.instances.load(Ordering::Relaxed) > INSTANCES_MAX => {
                format!("{INSTANCES_MAX} instances")
            }
            _ => return Ok(()),
        };
        let error = self.error(Kind::Answer, "resolve");
        let error = error.with("reply", &format!("more than {limit} in all"));
        Err(error.with_remedy("Narrow the join string, so that it lists fewer machines."))
    }

    /// Creates an error attributed to the query's provider.
    #[doc(hidden)]
    pub const fn error(&self, kind: Kind, operation: &'static str) -> ResolveError {
        ResolveError::new(kind, self.query.provider(), operation)
    }

    /// Returns the error for a lookup that has nothing to log in with.
    #[doc(hidden)]
    pub fn no_credentials(&self, cause: &str) -> ResolveError {
        let error = self.error(Kind::Credentials, "find the credentials");
        error.with("cause", cause)
    }

    /// The value of `key` in the query. Falls back to the environment variable that the provider
    /// defines for that key, if any.
    pub fn value(&self, key: &str) -> Option<String> {
        let given = self.query.value(key).map(str::to_owned);
        given.or_else(|| self.variable(key).map(|(_, value)| value))
    }

    /// The name and value of the first environment variable of `key` that is set.
    #[doc(hidden)]
    pub fn variable(&self, key: &str) -> Option<(&'static str, String)> {
        let mut names = self.query.key(key)?.variables();
        names.find_map(|name| Some((name, self.io.environment().value(name)?)))
    }

    /// Whether the `provider=...` string sets `key`, directly or through `<key>_file`.
    #[doc(hidden)]
    pub fn is_in_query(&self, key: &str) -> bool {
        self.query.value(key).is_some() || self.query.value(&format!("{key}_file")).is_some()
    }

    /// Chooses among groups of keys that exclude each other, such as ways to log in, and returns
    /// the first key of the chosen group. A group that the string mentions beats every variable.
    /// Otherwise the first group whose first key has a variable wins.
    #[doc(hidden)]
    pub fn choose(&self, groups: &[&[&'static str]]) -> Option<&'static str> {
        let in_query = |keys: &&&[&str]| keys.iter().any(|key| self.is_in_query(key));
        let mut firsts = groups.iter().filter_map(|keys| keys.first().copied());
        match groups.iter().find(in_query) {
            Some(keys) => keys.first().copied(),
            None => firsts.find(|key| self.variable(key).is_some()),
        }
    }

    /// Whether `key` would be read from a variable that belongs to someone else. That is so if the
    /// string and the environment give different values for `owner`, such as two user names.
    pub(crate) fn is_foreign(&self, key: &str, owner: &str) -> bool {
        let both = self.query.value(owner).zip(self.variable(owner));
        !self.is_in_query(key) && both.is_some_and(|(given, (_, other))| given != other)
    }

    /// Like [`Lookup::secret`], for the secret of the user or key id in `owner`. Ignores a variable
    /// that belongs to someone else.
    #[doc(hidden)]
    pub async fn secret_of(
        &self,
        key: &'static str,
        owner: &str,
    ) -> Result<Option<Secret>, ResolveError> {
        if self.is_foreign(key, owner) {
            return Ok(None);
        }
        self.secret(key).await
    }

    /// Like [`Lookup::secret_of`], for a secret that is required.
    #[doc(hidden)]
    pub async fn needed_secret_of(
        &self,
        key: &'static str,
        owner: &str,
    ) -> Result<Secret, ResolveError> {
        if self.is_foreign(key, owner) {
            let cause =
                format!("no `{key}` or `{key}_file`; the environment has another `{owner}`");
            return Err(self.no_credentials(&cause));
        }
        self.needed_secret(key).await
    }

    /// Returns the secret for a `key` such as `token`. Looks in the `provider=...` string first,
    /// then in the file named by `<key>_file`, then in the key's environment variable. Trims white
    /// space around a file's content.
    ///
    /// # Errors
    /// [`Kind::Credentials`] if the file cannot be read, is empty, or is longer than 64 KiB.
    pub async fn secret(&self, key: &'static str) -> Result<Option<Secret>, ResolveError> {
        if let Some(text) = self.query.value(key) {
            return Ok(Some(Secret::new(text)));
        }
        let file_key = format!("{key}_file");
        match self.query.value(&file_key) {
            Some(path) => self.secret_file(&file_key, path).await.map(Some),
            None => Ok(self.value(key).map(Secret::new)),
        }
    }

    /// Like [`Lookup::secret`], for a secret that is required.
    ///
    /// # Errors
    /// Like [`Lookup::secret`], and [`Kind::Credentials`] if it is missing; the error lists the
    /// ways to supply it.
    pub async fn needed_secret(&self, key: &'static str) -> Result<Secret, ResolveError> {
        if let Some(secret) = self.secret(key).await? {
            return Ok(secret);
        }
        let variable = self.query.key(key).and_then(|key| key.variable);
        let variable = variable.map_or_else(String::new, |name| format!(" or {name}"));
        Err(self.no_credentials(&format!("no `{key}`, `{key}_file`{variable}")))
    }

    /// Reads a secret from the file at `path`. `key` is the option, such as `token_file`, that
    /// named the file. Error messages mention `key`.
    #[doc(hidden)]
    pub async fn secret_file(&self, key: &str, path: &str) -> Result<Secret, ResolveError> {
        let error = || {
            let error = self.error(Kind::Credentials, "read the file of a secret");
            error.with("key", key).with("file", path)
        };
        let file = self.io.files().read(Path::new(path), SECRET_BYTES_MAX);
        let file = file.await.map_err(|cause| error().with_source(cause))?;
        let text = decode_text(&file.bytes).unwrap_or_default();
        if text.trim().is_empty() {
            return Err(error().with("cause", "the file is empty or not text"));
        }
        Ok(Secret::new(text.trim()))
    }
}

/// The limits of one lookup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Time limit for all pages and retries together; 30 s by default.
    pub deadline: Duration,
    /// Maximum number of pages that are read, in case the API's pages never end; 1,000 by default.
    pub pages: usize,
    /// Maximum response size in bytes; 32 MiB by default. All responses together may have eight times
    /// as much, and at most 100,000 instances.
    pub body_bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            deadline: Duration::from_secs(30),
            pages: 1_000,
            body_bytes: 32 << 20,
        }
    }
}
