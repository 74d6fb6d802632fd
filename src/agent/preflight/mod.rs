//! Tries what an agent with these settings will need, with the agent's own code (ADR 61).
//!
//! It joins nothing, sends no proof, and keeps nothing. The errors and their remedies come from the
//! code that fails.

mod check_result;
mod cloud;
mod enrolment;
mod files;
mod machine;
mod peers;
mod secret;
mod sources;
mod store;

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::FuturesOrdered;
use futures_util::{FutureExt as _, StreamExt as _};
use quorate_base::datadir::DataDir;
use quorate_base::host::{Host, Real, leaving_from};
use quorate_base::types::chain;
use quorate_config::{Config, Mode};
use quorate_directory::Directory;
use quorate_discovery::{Io, Query};
use quorate_formation::join::Sources;
use tokio::time::timeout;

pub use check_result::{Check, CheckResult, Outcome};
pub use files::unread_environment;

/// How long a service or a program may stay silent. The checks that wait for its result take up to
/// 10 s more, so a run ends within 30 s once the agent's address is known.
const PATIENCE: Duration = Duration::from_secs(18);

/// What all checks work with.
struct Subject {
    config: Config,
    sources: Sources,
    /// The provider strings among the sources, which may have credentials.
    queries: Vec<Query>,
    host: Arc<dyn Host>,
    directory: Directory,
}

impl Subject {
    fn is_server(&self) -> bool {
        self.config.mode == Mode::Server
    }

    /// Whether an agent runs on the data directory.
    fn is_running(&self) -> bool {
        self.config
            .data_dir
            .as_deref()
            .is_some_and(DataDir::is_in_use)
    }
}

/// Runs the checks side by side, and reports their findings in a fixed order as they come.
pub async fn run(mut config: Config, report: &mut (dyn FnMut(CheckResult) + Send)) {
    let sources = match Sources::parse(&config) {
        Ok(sources) => sources,
        Err(error) => return report(Check::Settings.failed(chain(&error))),
    };
    let directory = Directory::new(Io::real());
    // The other checks depend on the address, as the agent does.
    let picked = Box::pin(machine::pick_address(&mut config, &sources, &directory)).await;
    let subject = &Subject {
        queries: sources.queries().cloned().collect(),
        host: leaving_from(Arc::new(Real), config.bind_addr),
        directory,
        sources,
        config,
    };
    let secrets = secret::load(subject).boxed().shared();
    let found = sources::resolve(subject).boxed().shared();
    let steps = [
        machine::check(subject, picked, found.clone()).boxed(),
        files::check(subject).boxed(),
        async { secret::describe(subject, secrets.clone().await) }.boxed(),
        cloud::check(subject).boxed(),
        async { found.clone().await.findings }.boxed(),
        async {
            let found = found.clone().await;
            if machine::on_loopback(subject, &found.others).is_some() {
                // Their silence would look like a firewall.
                return vec![Check::Peer.skipped("this agent is on loopback")];
            }
            peers::check(subject, &found, secrets.clone().await.ok().as_deref()).await
        }
        .boxed(),
        async { store::check(subject, secrets.clone().await.ok().as_deref()).await }.boxed(),
        async { vec![enrolment::check(subject).await] }.boxed(),
    ];
    let mut steps = FuturesOrdered::from_iter(steps);
    while let Some(findings) = steps.next().await {
        findings.into_iter().for_each(&mut *report);
    }
}

/// Fails `check` if `what` stays silent for too long.
async fn patiently<T>(
    check: Check,
    what: &str,
    work: impl Future<Output = T>,
) -> Result<T, CheckResult> {
    timeout(PATIENCE, work).await.map_err(|_elapsed| {
        check
            .failed(format!("{what} gave no answer within {} s", PATIENCE.as_secs()))
            .advising("The cause is not known. Check this machine's routes, proxy and outgoing firewall rules.")
    })
}
