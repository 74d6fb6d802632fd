//! Consul settings that have no effect in Quorate. This file covers limits, the log,
//! metrics and other datacenters.
//!
//! Each row gives a reason, which is appended to "KEY has no effect: ". If the setting is refused,
//! the reason is appended to "KEY = VALUE " instead.

use super::setting::Kind::{Duration, Integer, List, Map, Switch, Text};
use super::setting::Verdict::{Idle, Missing, Refused};
use super::setting::{Setting, any, row};

const NO_WAN: &str = "datacenters are linked over the server port, without WAN gossip";
const ENTERPRISE: &str = "it is a Consul Enterprise feature";
const OWN_LOG: &str = "the raft log has its own format";
const OVERRIDDEN: &str = "Consul overrides it too";
const NO_SENDING: &str =
    "this metrics sink is not supported; metrics are served at /v1/agent/metrics";
const METRICS_AS_THEY_ARE: &str = "metrics are always at /v1/agent/metrics";
const NO_CLOUD: &str = "there is no connection to HashiCorp's cloud";
const OWN_RATES: &str = "requests between agents have fixed limits";

/// Consul settings that Quorate does not implement. They are recognized in files and flags, but not
/// stored in the configuration.
#[rustfmt::skip]
pub(super) const ROWS: &[Setting] = &[
    // Other datacenters.
    row("serf_wan", Text, Idle(NO_WAN)).flag("serf-wan-bind"),
    row("retry_max_wan", Integer, Idle("a server never exits because of another datacenter")).flag("retry-max-wan"),
    any("gossip_wan", Idle(NO_WAN)),
    // Identity.
    row("server_name", Text, Idle("certificates of servers are checked for server.<datacenter>.<domain>")),
    row("partition", Text, Idle(ENTERPRISE)),
    row("segment", Text, Refused("is not supported: network segments are a Consul Enterprise feature; remove it")).flag("segment"),
    any("segments", Refused("is not supported: network segments are a Consul Enterprise feature; remove it")),
    row("read_replica", Switch, Missing("this server votes like the others; read replicas are a Consul Enterprise feature"))
        .flag("read-replica")
        .harmless(&["false"]),
    row("non_voting_server", Switch, Missing("this server votes like the others; read replicas are a Consul Enterprise feature"))
        .flag("non-voting-server")
        .harmless(&["false"]),
    row("license_path", Text, Idle(ENTERPRISE)),
    any("reporting", Idle(ENTERPRISE)),
    row("audit.rpc_enabled", Switch, Idle("the audit log always covers the requests of other agents")),
    // Gossip and requests between agents.
    row("protocol", Integer, Idle("agents negotiate the version")).flag("protocol"),
    row("limits.rpc_handshake_timeout", Duration, Idle(OWN_RATES)),
    row("limits.rpc_client_timeout", Duration, Idle(OWN_RATES)),
    row("limits.rpc_max_conns_per_client", Integer, Idle(OWN_RATES)),
    row("limits.rpc_max_header_bytes", Integer, Idle(OWN_RATES)),
    row("rpc.enable_streaming", Switch, Idle("blocking queries work without it")),
    row("use_streaming_backend", Switch, Idle("blocking queries work without it")),
    any("cache", Idle("the cache for ?cached has fixed limits")),
    // Raft.
    row("raft_protocol", Integer, Refused("is not supported; use 3, or remove it")).flag("raft-protocol").harmless(&["3"]),
    row("raft_snapshot_interval", Duration, Idle("snapshots depend on raft_snapshot_threshold, not on time")),
    row("raft_prevote_disabled", Switch, Idle("pre-vote is always on")),
    any("raft_logstore", Idle(OWN_LOG)),
    any("raft_boltdb", Idle(OWN_LOG)),
    row("autopilot.disable_upgrade_migration", Switch, Idle(ENTERPRISE)),
    row("autopilot.upgrade_version_tag", Text, Idle(ENTERPRISE)),
    // HTTP, DNS and the web page.
    row("http_config.max_header_bytes", Integer, Idle("the size of request headers has a fixed \
                                                       limit")),
    row("disable_http_unprintable_char_filter", Switch, Idle("keys may contain any character")),
    row("disable_kv_key_validation", Switch, Idle("keys may contain any character")),
    row("ui_config.dir", Text, Missing("Quorate's own web page is shown instead of these files")).flag("ui-dir").was(&["ui_dir"]),
    row("ui_config.metrics_provider", Text, Missing("the web page has no graphs")),
    row("ui_config.metrics_provider_files", List, Idle("the web page has no graphs")),
    row("ui_config.metrics_provider_options_json", Text, Idle("the web page has no graphs")),
    any("ui_config.metrics_proxy", Idle("the web page has no graphs")),
    row("ui_config.dashboard_url_templates", Map, Missing("the web page links to no dashboards")),
    row("dns_config.prefer_namespace", Switch, Idle(ENTERPRISE)),
    // Services, checks and others.
    row("disable_update_check", Switch, Idle("agents never check for updates")),
    row("disable_anonymous_signature", Switch, Idle("agents never check for updates")),
    row("disable_remote_exec", Switch, Missing("there is no `exec`")).harmless(&["true"]),
    row("experiments", List, Idle("there are none")),
    any("feature_gates", Idle("there are none")),
    row("cloud.auth_url", Text, Missing(NO_CLOUD)),
    row("cloud.client_id", Text, Missing(NO_CLOUD)),
    row("cloud.client_secret", Text, Missing(NO_CLOUD)).secret(),
    row("cloud.hostname", Text, Missing(NO_CLOUD)),
    row("cloud.resource_id", Text, Missing(NO_CLOUD)),
    row("cloud.scada_address", Text, Missing(NO_CLOUD)),
    row("log_sublevels", Map, Missing("log_level applies to all subsystems")),
    // Metrics.
    any("telemetry.certificate", Idle("the agent always warns of certificates that expire soon")),
    row("telemetry.disable_per_tenancy_usage_metrics", Switch, Idle(METRICS_AS_THEY_ARE)),
    row("telemetry.enable_host_metrics", Switch, Missing("host metrics are not collected")).harmless(&["false"]),
    row("telemetry.prometheus_retention_time", Duration, Idle(METRICS_AS_THEY_ARE)),
    row("telemetry.retry_failed_connection", Switch, Idle(NO_SENDING)),
    row("telemetry.statsite_address", Text, Missing(NO_SENDING)),
    row("telemetry.circonus_api_app", Text, Idle(NO_SENDING)),
    row("telemetry.circonus_api_token", Text, Missing(NO_SENDING)).secret(),
    row("telemetry.circonus_api_url", Text, Idle(NO_SENDING)),
    row("telemetry.circonus_broker_id", Text, Idle(NO_SENDING)),
    row("telemetry.circonus_broker_select_tag", Text, Idle(NO_SENDING)),
    row("telemetry.circonus_check_display_name", Text, Idle(NO_SENDING)),
    row("telemetry.circonus_check_force_metric_activation", Text, Idle(NO_SENDING)),
    row("telemetry.circonus_check_id", Text, Idle(NO_SENDING)),
    row("telemetry.circonus_check_instance_id", Text, Idle(NO_SENDING)),
    row("telemetry.circonus_check_search_tag", Text, Idle(NO_SENDING)),
    row("telemetry.circonus_check_tags", Text, Idle(NO_SENDING)),
    row("telemetry.circonus_submission_interval", Duration, Idle(NO_SENDING)),
    row("telemetry.circonus_submission_url", Text, Missing(NO_SENDING)).secret(),
    // Settings internal to Consul. A file may set them, but Consul ignores the configured values.
    row("ae_interval", Duration, Idle(OVERRIDDEN)),
    row("build_date", Text, Idle(OVERRIDDEN)),
    row("check_deregister_interval_min", Duration, Idle(OVERRIDDEN)),
    row("check_reap_interval", Duration, Idle(OVERRIDDEN)),
    any("consul", Idle(OVERRIDDEN)),
    row("license_poll_base_time", Duration, Idle(OVERRIDDEN)),
    row("license_poll_max_time", Duration, Idle(OVERRIDDEN)),
    row("license_update_base_time", Duration, Idle(OVERRIDDEN)),
    row("license_update_max_time", Duration, Idle(OVERRIDDEN)),
    row("revision", Text, Idle(OVERRIDDEN)),
    row("segment_limit", Integer, Idle(OVERRIDDEN)),
    row("segment_name_limit", Integer, Idle(OVERRIDDEN)),
    row("sync_coordinate_interval_min", Duration, Idle(OVERRIDDEN)),
    row("sync_coordinate_rate_target", Text, Idle(OVERRIDDEN)),
    row("version", Text, Idle(OVERRIDDEN)),
    row("version_metadata", Text, Idle(OVERRIDDEN)),
    row("version_prerelease", Text, Idle(OVERRIDDEN)),
];
