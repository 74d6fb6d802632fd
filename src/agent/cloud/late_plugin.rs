//! Restarts an agent once a plug-in that knows about machines has described itself too late. An
//! agent chooses its cloud only when it starts, and a busy boot can delay a description.

use std::time::Duration;

use quorate_base::host::run_blocking;
use quorate_base::log::info;
use quorate_cluster::End;
use quorate_cluster::tasks::Tasks;
use quorate_config::Config;
use quorate_discovery::{Provider, plugins, providers, read_pairs};

/// Each attempt may run a program for five seconds.
const RETRY_DELAY: Duration = Duration::from_secs(10);

fn loaded(name: &str) -> Option<&'static dyn Provider> {
    providers()
        .into_iter()
        .find(|provider| provider.name() == name)
}

/// Returns the task that waits for such plug-ins, if any is missing now.
pub(crate) fn watch(config: &Config, tasks: Tasks) -> Option<impl Future<Output = ()> + use<>> {
    let cloud = &config.cloud;
    let folder = cloud.provider_dir.clone().filter(|_| cloud.enabled)?;
    let entries = config.retry_join.iter().chain(config.start_join.iter());
    let pairs = entries.filter_map(|text| read_pairs(text).ok()).flatten();
    let names = pairs.filter_map(|(key, name)| (key == "provider").then_some(name));
    let mut missing: Vec<_> = names.chain(cloud.provider.clone()).collect();
    missing.retain(|name| loaded(name).is_none());
    (!missing.is_empty()).then_some(async move {
        for name in missing.iter().cycle() {
            tokio::time::sleep(RETRY_DELAY).await;
            let folder = folder.clone();
            let text = format!("provider={name}");
            let _reported_at_the_start = run_blocking(move || plugins::load(&folder, &text)).await;
            if loaded(name).and_then(Provider::machines).is_some() {
                info!(target: "agent.cloud", cloud = name, "the plug-in has described itself");
                tasks.end_agent(End::Restart);
            }
        }
    })
}
