//! Converts merged values to a checked configuration, and finds every mistake in them.

mod address;
mod consensus;
mod dns;
mod elsewhere;
mod founding;
mod http;
mod identity;
mod joining;
mod logging;
mod services;
mod telemetry;
mod trust;
mod value;

use std::path::PathBuf;

use super::machine::Machine;
use super::merged::Merged;
use super::report::Report;
use super::{Config, Mode, QueryCheck};

use value::COUNT_MAX;
pub(super) use value::plain_text;

/// What the checks need besides the settings.
pub(super) struct Checker<'a> {
    /// The merged values, with their places.
    pub(super) merged: &'a Merged,
    /// The machine on which the configuration will be used.
    pub(super) machine: &'a Machine,
    /// Checks `provider=...` strings.
    pub(super) check_query: QueryCheck,
    /// Whether `-dev` was given.
    pub(super) dev: bool,
    /// Collects the mistakes.
    pub(super) report: &'a mut Report,
}

impl Checker<'_> {
    /// Checks everything. The result may only be used if the report has no mistake. It is `None` if
    /// a required value such as the node's name is missing.
    #[expect(clippy::too_many_lines, reason = "one line for each setting")]
    pub(super) fn check(mut self, paths: Vec<PathBuf>) -> Option<Config> {
        self.check_elsewhere();
        let founding = self.founding();
        let node_name = self.node_name();
        let node_id = self.parse("node_id", str::parse);
        let datacenter = self.datacenter();
        let (node_meta, data_dir) = (self.node_meta(), self.data_dir());
        let joining = self.joining();
        let (tls, tls_extras) = self.trust(founding.mode);
        let addresses = self.addresses();
        self.check_https(&tls.of_https(&tls_extras), &addresses);
        let dns = self.dns(&addresses);
        let on_server = founding.mode == Mode::Server;
        let auto_reload_config = self.get("auto_reload_config");
        Some(Config {
            dev: self.dev,
            node_id,
            node_meta,
            data_dir,
            pid_file: self.get("pid_file"),
            disable_host_node_id: self.get("disable_host_node_id"),
            auto_reload_config,
            config_paths: if auto_reload_config {
                paths
            } else {
                Vec::new()
            },
            mode: founding.mode,
            bootstrap: founding.bootstrap,
            bootstrap_expect: founding.expect,
            bootstrap_safety: founding.safety,
            retry_join: joining.retry_join,
            retry_interval: joining.retry_interval,
            retry_max: joining.retry_max,
            start_join: joining.start_join,
            rejoin_after_leave: self.get("rejoin_after_leave"),
            reconnect_timeout: joining.reconnect_timeout,
            encrypt: joining.encrypt,
            encrypt_accept: joining.encrypt_accept,
            encrypt_verify_incoming: self.get("encrypt_verify_incoming"),
            encrypt_verify_outgoing: self.get("encrypt_verify_outgoing"),
            disable_keyring_file: self.get("disable_keyring_file"),
            disable_coordinates: self.get("disable_coordinates"),
            tls,
            tls_extras,
            bind_addr: addresses.bind,
            tagged_addresses: self.tagged_addresses(addresses.advertise),
            advertise_addr: addresses.advertise,
            client_addrs: addresses.clients,
            serf_lan_addr: addresses.serf_lan,
            http_addrs: addresses.http,
            https_addrs: addresses.https,
            unix_sockets: self.unix_sockets(),
            http: self.http(),
            ports: addresses.ports,
            https_port: addresses.https_port,
            dns,
            ui: self.ui(),
            definitions: self.definitions(),
            script_checks: self.script_checks(),
            check_update_interval: self.get("check_update_interval"),
            check_output_max_size: self.number("check_output_max_size", 1..=COUNT_MAX),
            discard_check_output: self.get("discard_check_output"),
            enable_agent_tls_for_checks: self.get("enable_agent_tls_for_checks"),
            session_ttl_min: self.get("session_ttl_min"),
            raft_multiplier: self.number("performance.raft_multiplier", 1..=10),
            rpc_hold_timeout: self.get("performance.rpc_hold_timeout"),
            raft_snapshot_threshold: self.number("raft_snapshot_threshold", 1..=COUNT_MAX),
            raft_trailing_logs: self.number("raft_trailing_logs", 1..=COUNT_MAX),
            leave_drain_time: self.get("performance.leave_drain_time"),
            autopilot: self.autopilot(),
            server_rejoin_age_max: self.rejoin_age(),
            leave_on_terminate: self
                .get::<Option<bool>>("leave_on_terminate")
                .unwrap_or(!on_server),
            skip_leave_on_interrupt: self
                .get::<Option<bool>>("skip_leave_on_interrupt")
                .unwrap_or(on_server),
            log_level: self.log_level(),
            log_json: self.get("log_json"),
            log_file: self.get("log_file"),
            log_rotation: self.log_rotation(),
            enable_syslog: self.get("enable_syslog"),
            syslog_facility: self.syslog_facility(),
            telemetry: self.telemetry(),
            node_name: node_name?,
            datacenter: datacenter?,
        })
    }
}
