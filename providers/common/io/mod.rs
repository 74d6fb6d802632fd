//! All access to the outside: network, files, environment, programs and clock.
//!
//! Each kind of I/O has a real implementation and a fake for tests. Some vendors' SDKs bypass this
//! module, so tests redirect them with an endpoint setting. [`Io::new`] provides only the
//! environment, DNS and the clock. Other I/O fails until a method such as `with_http` enables it.

mod clock;
pub(crate) mod dns;
mod environment;
mod exec;
mod files;
mod http;
mod memory;
mod multicast;
mod proxy;
mod real_http;
pub(crate) mod tls;

pub use clock::{Clock, FakeClock, SystemClock};
pub use dns::{Dns, DnsError, FakeDns, Known, Question, Record, RecordData, RecordKind, SystemDns};
pub use environment::Environment;
pub use exec::{Command, Exec, ExecError, FakeExec, Output, SystemExec};
pub use files::{FakeFiles, File, FileError, Files, SystemFiles};
pub use http::{Http, HttpError, Identity, Reply, Request, Route};
pub use multicast::{Multicast, SystemMulticast};
pub use real_http::RealHttp;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::mpsc::{self, Receiver, Sender};

use crate::{Gap, Machines, Notes, ResolveError};

/// A boxed future, because methods of trait objects cannot return unnamed types.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// How much one lookup has read, in all its pages, zones and regions.
#[derive(Debug, Default)]
pub(crate) struct Size {
    pub(crate) bytes: AtomicUsize,
    pub(crate) instances: AtomicUsize,
}

/// A lookup's access to the network, files, environment, programs and clock. Clones share the same
/// implementations.
#[derive(Debug, Clone)]
pub struct Io {
    environment: Environment,
    dns: Arc<dyn Dns>,
    http: Arc<dyn Http>,
    files: Arc<dyn Files>,
    exec: Arc<dyn Exec>,
    multicast: Arc<dyn Multicast>,
    clock: Arc<dyn Clock>,
    #[doc(hidden)]
    pub notes: Option<Notes>,
    /// Collects the records of responses that the running lookup could not read.
    skipped: Option<Sender<Gap>>,
    /// `None` outside a lookup of addresses.
    pub(crate) size: Option<Arc<Size>>,
    #[doc(hidden)]
    pub memory: Arc<memory::Memory>,
    /// The cloud that `provider=auto cloud=...` declares this machine to be in.
    #[doc(hidden)]
    pub assumed_cloud: Option<&'static str>,
    #[doc(hidden)]
    pub aws_session_name: Option<String>,
    pub(crate) machines: Option<Arc<dyn Machines>>,
    /// See [`Io::with_stopped_machines`].
    #[doc(hidden)]
    pub keeps_stopped: bool,
    /// See [`Io::with_serials`].
    #[doc(hidden)]
    pub reads_serials: bool,
    /// See [`Io::paced_by_caller`].
    pub(crate) is_paced: bool,
}

impl Io {
    /// The real environment, resolver, network, files, programs and clock.
    pub fn real() -> Self {
        Self::new(Environment::Process, SystemDns)
            .with_http(RealHttp::default())
            .with_files(SystemFiles)
            .with_exec(SystemExec)
            .with_multicast(SystemMulticast::default())
    }

    /// Creates an `Io` with the given environment and resolver, and the real clock. Other I/O, such
    /// as HTTP and files, fails until a `with_*` method enables it.
    pub fn new(environment: Environment, dns: impl Dns + 'static) -> Self {
        Self {
            environment,
            dns: Arc::new(dns),
            http: Arc::new(http::Shut),
            files: Arc::new(FakeFiles::default()),
            exec: Arc::new(FakeExec::default()),
            multicast: Arc::new(multicast::Shut),
            clock: Arc::new(SystemClock),
            notes: None,
            skipped: None,
            size: None,
            memory: Arc::default(),
            assumed_cloud: None,
            aws_session_name: None,
            machines: None,
            keeps_stopped: false,
            reads_serials: false,
            is_paced: false,
        }
    }

    /// Lets lookups in AWS, Azure, Google Cloud and plug-ins also find the machines that are stopped or
    /// starting: all that could still run an agent.
    #[must_use]
    pub const fn with_stopped_machines(mut self) -> Self {
        self.keeps_stopped = true;
        self
    }

    /// Lets a provider that reuses ids add a serial number for each running machine to the notes. That
    /// takes one more call for each.
    ///
    /// This is for Quorate's agent. It is not promised, and may change in any release.
    #[doc(hidden)]
    #[must_use]
    pub const fn with_serials(mut self) -> Self {
        self.reads_serials = true;
        self
    }

    /// Lets a throttled request fail at once, because the caller decides when to ask again.
    ///
    /// This is for Quorate's agent. It is not promised, and may change in any release.
    #[doc(hidden)]
    #[must_use]
    pub const fn paced_by_caller(mut self) -> Self {
        self.is_paced = true;
        self
    }

    /// Adds HTTP.
    #[must_use]
    pub fn with_http(mut self, http: impl Http + 'static) -> Self {
        self.http = Arc::new(http);
        self
    }

    /// Adds files.
    #[must_use]
    pub fn with_files(mut self, files: impl Files + 'static) -> Self {
        self.files = Arc::new(files);
        self
    }

    /// Adds programs.
    #[must_use]
    pub fn with_exec(mut self, exec: impl Exec + 'static) -> Self {
        self.exec = Arc::new(exec);
        self
    }

    /// Adds multicast.
    #[must_use]
    pub fn with_multicast(mut self, multicast: impl Multicast + 'static) -> Self {
        self.multicast = Arc::new(multicast);
        self
    }

    /// Lets `machines` answer for [`crate::OwnCloud`], in place of a built-in provider.
    #[must_use]
    pub fn with_machines(mut self, machines: impl Machines + 'static) -> Self {
        self.machines = Some(Arc::new(machines));
        self
    }

    /// Replaces the clock.
    #[must_use]
    pub fn with_clock(mut self, clock: impl Clock + 'static) -> Self {
        self.clock = Arc::new(clock);
        self
    }

    /// Names the session of a web identity or of a profile's role, unless the environment or the
    /// profile does.
    ///
    /// This is for Quorate's agent. It is not promised, and may change in any release.
    #[doc(hidden)]
    #[must_use]
    pub fn with_aws_session_name(mut self, name: String) -> Self {
        self.aws_session_name = Some(name);
        self
    }

    /// Makes providers log their decisions, such as which default region they used, to `notes`.
    /// Without this, the entries are discarded.
    #[must_use]
    pub fn with_notes(mut self, notes: &Notes) -> Self {
        self.notes = Some(notes.clone());
        self
    }

    /// Records which region or project the provider chose by default, such as `region eu-west-1
    /// (from the instance)`. If the lookup finds nothing, the user is told where it searched. Does
    /// nothing unless `with_notes` was called.
    pub fn searched(&self, place: &str) {
        self.notes().add_place(place);
    }

    /// Logs a provider's decision for diagnostic output, such as `recognised AWS by sys_vendor`.
    /// The entry goes to the `Notes` passed to `with_notes`, if any. Never pass a secret.
    pub fn step(&self, step: &str) {
        self.notes().add_step(step);
    }

    /// Records a likely mistake in the query, which the user is told if the lookup finds nothing.
    #[doc(hidden)]
    pub fn hint(&self, hint: &str) {
        self.notes().add_hint(hint);
    }

    /// The notes of [`Io::with_notes`], or else new ones that nobody reads.
    #[doc(hidden)]
    pub fn notes(&self) -> Notes {
        self.notes.clone().unwrap_or_default()
    }

    /// Returns a clone for one lookup, and the receiver of the records that the lookup skips.
    pub(crate) fn for_lookup(&self) -> (Self, Receiver<Gap>) {
        let (sender, receiver) = mpsc::channel();
        let skipped = Some(sender);
        (
            Self {
                skipped,
                size: Some(Arc::default()),
                ..self.clone()
            },
            receiver,
        )
    }

    /// Reports a record that could not be read. Returns `error` if no lookup collects such reports,
    /// because the result would then look complete.
    #[doc(hidden)]
    pub fn skip(&self, part: String, error: ResolveError) -> Result<(), ResolveError> {
        match &self.skipped {
            Some(sender) => sender
                .send(Gap { part, error })
                .map_err(|unsent| unsent.0.error),
            None => Err(error),
        }
    }

    /// The environment variables.
    pub const fn environment(&self) -> &Environment {
        &self.environment
    }

    /// The resolver of host names.
    pub fn dns(&self) -> &dyn Dns {
        &*self.dns
    }

    /// HTTP without retries and redirects. Providers use [`crate::Rest`], which adds them.
    pub fn http(&self) -> &dyn Http {
        &*self.http
    }

    /// Files.
    pub fn files(&self) -> &dyn Files {
        &*self.files
    }

    /// Programs.
    pub fn exec(&self) -> &dyn Exec {
        &*self.exec
    }

    /// Multicast on the local network.
    pub fn multicast(&self) -> &dyn Multicast {
        &*self.multicast
    }

    /// The clock.
    pub fn clock(&self) -> &dyn Clock {
        &*self.clock
    }
}
