//! `agent`: runs an agent until it receives a signal or stops by itself.

use clap::ArgMatches;
use quorate_agent::{Reloader, await_address, await_interfaces, report_failed_start};
use quorate_base::datadir::DataDir;
use quorate_base::host::{is_disk_full, raise_descriptor_limit};
use quorate_base::telemetry::{self, Format, Outputs};
use quorate_base::types::{chain, join_with};
use quorate_cluster::tasks::runtime::as_client;
use quorate_config::{
    self as config, Config, ConfigError, ConfigErrors, Mode, ProofKind, Unchecked,
};
use quorate_directory::Directory;
use quorate_discovery::{Io, Query};
use tracing::warn;

use super::{Failure, Out, World};

/// Loads and checks the configuration, prints the banner, and runs the agent. Nothing is written to
/// disk until all checks have passed.
pub(super) async fn run(
    matches: &ArgMatches,
    as_consul: bool,
    world: &mut World,
) -> Result<u8, Failure> {
    let ended = Box::pin(load_and_run(matches, as_consul, world)).await;
    ended.inspect_err(|failure| report_failed_start(failure.text.trim_start_matches("==> ")))
}

async fn load_and_run(
    matches: &ArgMatches,
    as_consul: bool,
    world: &mut World,
) -> Result<u8, Failure> {
    telemetry::AS_CONSUL.store(as_consul, std::sync::atomic::Ordering::Relaxed);
    let settings = Unchecked::from_matches(matches).map_err(|errors| config_failure(&errors))?;
    let waiting = await_interfaces(&settings, |line| world.out.problem(format!("==> {line}")));
    if !waiting.await.map_err(fatal)? {
        return Ok(1);
    }
    let loaded = settings
        .check(check_query)
        .map_err(|errors| config_failure(&errors))?;
    let (mut config, mut warnings) = (loaded.config, loaded.warnings);
    if let Some(dir) = &config.data_dir {
        DataDir::check(dir).map_err(fatal)?;
    }
    let format = if config.log_json {
        Format::Json
    } else {
        Format::Text
    };
    let outputs = outputs(&config, &mut warnings)?;
    let log_level = telemetry::init(config.log_level, format, outputs)
        .map_err(|error| Failure::new(format!("==> {error}")))?;
    raise_descriptor_limit();
    // It outlasts restarts within the process, so that those keep the pace of the calls.
    let directory = Directory::new(Io::real());
    let has_address = Box::pin(await_address(&mut config, &directory)).await;
    if !has_address.map_err(fatal)? {
        return Ok(1);
    }
    if !config.log_json {
        banner(&config, &mut world.out);
    }
    // The agent logs these when it raises its lasting warning.
    warnings.retain(|warning| !config.without_effect.contains(warning));
    for warning in warnings {
        warn!(target: "agent", "{warning}");
    }
    let again = matches.clone();
    let reload = Reloader {
        load: Box::new(move || {
            Unchecked::from_matches(&again)
                .and_then(|settings| settings.check(check_query))
                .map(|loaded| loaded.config)
                .map_err(|errors| join_with(errors.iter(), "; "))
        }),
        set_log_level: Box::new(move |to| log_level.set(to)),
    };
    let mode = config.mode;
    let agent = Box::pin(quorate_agent::run(config, directory, reload));
    let ended = if mode == Mode::Server {
        agent.await
    } else {
        as_client(agent).await
    };
    ended.map_err(|failure| Failure::new(format!("==> Error starting agent: {}", chain(&failure))))
}

/// Opens the configured log file and syslog output. A full disk only causes a warning.
fn outputs(config: &Config, warnings: &mut Vec<String>) -> Result<Outputs, Failure> {
    let mut outputs = Outputs::default();
    if let Some(path) = &config.log_file {
        match Outputs::default().with_file(path, config.log_rotation) {
            Ok(with_file) => outputs = with_file,
            Err(error) if is_disk_full(&error) => warnings.push(chain(&error)),
            Err(error) => return Err(fatal(error)),
        }
    }
    if config.enable_syslog {
        outputs = outputs.with_syslog(config.syslog_facility);
    }
    Ok(outputs)
}

/// Checks a `provider=...` string without contacting the provider.
pub(super) fn check_query(text: &str) -> Result<(), String> {
    Query::parse(text)
        .map(|_query| ())
        .map_err(|error| chain(&error))
}

/// Returns an error message for each setting that has an invalid value. This lets a run that fails
/// on an unknown flag report the invalid values too.
///
/// Missing or conflicting settings are not reported, because a misspelt flag may have caused them.
pub(super) fn invalid_values(matches: &ArgMatches) -> Vec<String> {
    let errors = config::load(matches, check_query).err();
    let errors = errors.iter().flat_map(ConfigErrors::iter);
    errors
        .filter(|error| matches!(error, ConfigError::Value { .. } | ConfigError::Shape { .. }))
        .map(ToString::to_string)
        .collect()
}

/// Formats configuration errors for printing, one per line.
pub(super) fn config_failure(errors: &ConfigErrors) -> Failure {
    let lines: Vec<String> = errors.iter().map(|error| format!("==> {error}")).collect();
    Failure::new(lines.join("\n"))
}

fn banner(config: &Config, out: &mut Out) {
    let is_server = config.mode == Mode::Server;
    out.line("==> Starting Quorate agent...");
    let mut line = |name: &str, value: String| out.line(format!("{name:>22}: {value}"));
    let clients = join_with(config.client_addrs.iter(), " ");
    let ports = [config.ports.http, config.https_port, config.dns.port];
    let [http, https, dns] = ports.map(|port| port.map_or(-1, i32::from));
    line("Version", format!("'{}'", env!("CARGO_PKG_VERSION")));
    line("Node name", format!("'{}'", config.node_name));
    line("Datacenter", format!("'{}'", config.datacenter));
    line(
        "Server",
        format!("{is_server} (Bootstrap: {})", config.bootstrap),
    );
    line(
        "Client Addr",
        format!("[{clients}] (HTTP: {http}, HTTPS: {https}, DNS: {dns})"),
    );
    line(
        "Cluster Addr",
        format!("{} (LAN: {})", config.advertise_addr, config.ports.serf_lan),
    );
    if config
        .enrolment
        .proof_kind()
        .is_some_and(|kind| kind != ProofKind::AclToken)
    {
        // This client's own settings do not say how its cluster is secured.
        line(
            "Enrolment",
            "true (TLS, gossip encryption and ACLs come from the servers)".to_owned(),
        );
    } else {
        let encrypts = config.encrypt.is_some() || config.secret.is_set();
        line("Gossip Encryption", encrypts.to_string());
        line(
            "ACL Enabled",
            config.acl.default_policy().is_some().to_string(),
        );
        let tls = config.tls_of_rpc();
        line(
            "Internal RPC TLS",
            format!(
                "Verify Incoming: {}, Verify Outgoing: {} (Verify Hostname: {}), Min Version: {}",
                tls.verify_incoming,
                tls.verify_outgoing,
                tls.verify_server_hostname,
                tls.min_version.as_str()
            ),
        );
    }
    out.line("\n==> Log data will now stream in as it occurs:\n");
}

/// An error that keeps the agent from starting, in the form that Consul prints.
fn fatal(error: impl std::error::Error) -> Failure {
    Failure::new(format!("==> {}", chain(&error)))
}
