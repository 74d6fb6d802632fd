//! The interface of a provider.
//!
//! A provider does all input and output through [`Lookup`]. It does not log, start tasks or read a
//! clock. It reads every requested page, zone and region, and adds an instance for each machine
//! that it saw, including those that it leaves out, and a gap for each part that it could not read.
//! It returns the first error that ends the lookup. The caller then decides whether the results up
//! to that point are an answer, and chooses the addresses.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::io::BoxFuture;
use crate::keys::Keys;
use crate::{AddressKind, Io, Kind, Query, QueryError, ResolveError, Secret, Seen, decode_text};

/// A source of addresses. It resolves the queries that name it in `provider=`.
pub trait Provider: fmt::Debug + Send + Sync {
    /// The name, as in `provider=<name>`.
    fn name(&self) -> &'static str;

    /// Its description, from which help and README are generated.
    fn about(&self) -> &'static About;

    /// Its tables of keys, without `provider`: its own keys, sorted by name, and the shared ones
    /// that it accepts ([`crate::ADDRESS_KEYS`], [`crate::HTTP_KEYS`], [`crate::LOGIN_KEYS`]).
    fn keys(&self) -> Keys;

    /// Checks what the tables cannot, such as keys that exclude each other. Makes no call and does
    /// not read the environment.
    ///
    /// # Errors
    /// [`QueryError::Value`] or [`QueryError::MissingKey`] for the first wrong key.
    #[expect(unused_variables, reason = "the tables check enough for most")]
    fn check(&self, query: &Query) -> Result<(), QueryError> {
        Ok(())
    }

    /// The preferred kinds of addresses if the query does not say. If empty, every address is used.
    #[expect(unused_variables, reason = "most know no kinds")]
    fn order(&self, query: &Query) -> &'static [AddressKind] {
        &[]
    }

    /// The directories to watch for changes of the answer; empty if it does not come from files. A
    /// path may be relative, and its directory may not exist yet.
    #[expect(unused_variables, reason = "most read no files")]
    fn folders(&self, query: &Query) -> Vec<PathBuf> {
        Vec::new()
    }

    /// How much load a lookup puts on other systems. The default is the highest cost.
    fn cost(&self) -> Cost {
        Cost::Calls
    }

    /// How often the API of the query may be queried. By default, there is no limit.
    #[expect(unused_variables, reason = "most have one pace for every query")]
    fn pace(&self, query: &Query) -> Pace {
        Pace::default()
    }

    /// Adds everything that the query finds.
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
    /// Nothing: the answer is in the query or on this machine. It may still contain host names.
    Nothing,
    /// Queries to name servers, whose answers say how long they are valid.
    Names,
    /// Calls of an API, which may have a quota, or a program that is run.
    Calls,
}

/// How often an API may be queried, for callers that poll. A delay that the API itself requests is
/// always respected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Pace {
    /// Minimum interval between two lookups of one agent; zero means no limit. Choose it so that
    /// three agents with this interval stay within the quota. If there are more agents, each waits
    /// longer.
    pub interval: Duration,
    /// Delay after the API refused the credentials, for vendors that lock out callers who try
    /// again; at most half an hour. Zero: the usual delay.
    pub refused: Duration,
}

/// The description of a provider. Each string has one or a few lines, without Markdown except
/// backticks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct About {
    /// What it finds, such as `running EC2 instances with a tag`.
    pub finds: &'static str,
    /// Where it looks for credentials, in order; empty if it needs none.
    pub credentials: &'static str,
    /// The permissions that it needs; empty if it needs none.
    pub permissions: &'static str,
    /// The vendor's documentation of the API; empty if there is none.
    pub link: &'static str,
}

/// One lookup.
#[derive(Debug, Clone, Copy)]
pub struct Lookup<'a> {
    /// The query.
    pub query: &'a Query,
    /// Access to network, files, environment and programs.
    pub io: &'a Io,
    /// Time and size limits.
    pub limits: &'a Limits,
}

/// Maximum size of a file with a secret. A workload identity token has 2 KiB.
const SECRET_BYTES_MAX: usize = 64 << 10;

impl Lookup<'_> {
    /// The value of a key in the query, or else in the environment variable from its table.
    pub fn value(&self, key: &str) -> Option<String> {
        let given = self.query.value(key).map(str::to_owned);
        given.or_else(|| {
            let variable = self.query.key(key)?.variable?;
            self.io.environment().value(variable)
        })
    }

    /// The secret of a key: its value in the query, or else the content of the file that
    /// `<key>_file` names, without surrounding white space, or else the environment variable from
    /// its table.
    ///
    /// # Errors
    /// [`Kind::Credentials`] if the file cannot be read, is empty, or is longer than 64 KiB.
    pub async fn secret(&self, key: &'static str) -> Result<Option<Secret>, ResolveError> {
        if let Some(text) = self.query.value(key) {
            return Ok(Some(Secret::new(text)));
        }
        match self.query.value(&format!("{key}_file")) {
            Some(path) => self
                .secret_file(&format!("{key}_file"), path)
                .await
                .map(Some),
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
        let error = ResolveError::new(
            Kind::Credentials,
            self.query.provider(),
            "find the credentials",
        );
        Err(error.with("cause", &format!("no `{key}`, `{key}_file`{variable}")))
    }

    /// Reads the secret in a file that was named by a key, or by the variable from its table.
    pub(crate) async fn secret_file(&self, key: &str, path: &str) -> Result<Secret, ResolveError> {
        let error = || {
            let error = ResolveError::new(
                Kind::Credentials,
                self.query.provider(),
                "read the file of a secret",
            );
            error.with("key", key).with("file", path)
        };
        let file = self.io.files().read(Path::new(path), SECRET_BYTES_MAX);
        let file = file.await.map_err(|cause| error().with_source(cause))?;
        let text = decode_text(&file.bytes).unwrap_or_default();
        if text.trim().is_empty() {
            return Err(error().with("cause", "it is empty, or no text"));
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
    /// Maximum response size in bytes; 32 MiB by default.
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
