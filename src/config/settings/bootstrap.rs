//! Settings of the bootstrap.

use figment::value::Value;
use quorate_autojoin::bootstrap::MEMBERS_MAX;
use serde_json::json;

use super::reader::Reader;
use crate::merged::plain_text;
use crate::{BootstrapSafety, Mode};

/// The URL of Consul's advice about how many servers to run. It is included in warnings about the
/// cluster size.
const SIZES_PAGE: &str =
    "https://developer.hashicorp.com/consul/docs/reference/architecture/capacity";

settings! {
    /// Run as a server, which stores the state and takes part in consensus. Otherwise the agent is
    /// a client.
    "server" => mode = |it| it.is_on().then_some(Mode::Server),
        flag("server"), default("false"), dev("true");

    /// Number of servers that bootstrap the cluster together. Use the same value on all of them.
    /// With 0, this server waits to be added to an existing cluster. With 1, it bootstraps alone
    /// once every address in retry_join has responded.
    "bootstrap_expect" => bootstrap_expect = expected_servers,
        flag("bootstrap-expect"), default("0"),
        show(|c| json!(c.bootstrap_expect.unwrap_or_default()));

    /// Bootstrap a single-server cluster. Set this on at most one server per cluster.
    "bootstrap" => bootstrap, flag("bootstrap"), default("false");

    /// Guards against creating a second cluster while some servers cannot be reached. With
    /// majority, new servers bootstrap only if they are more than half of all known or listed
    /// servers. With strict, every listed address must also answer, and no member may be down. With
    /// open, servers that don't answer are ignored, as in Consul.
    "bootstrap_safety" => bootstrap_safety = |it| it.parse(safety),
        flag("bootstrap-safety"), default("majority");
}

/// Reads `bootstrap_expect`. Returns `None` if the value is zero, or if `bootstrap` is set. An
/// out-of-range value is reported by [`check`], not here.
fn expected_servers(it: &mut Reader<'_>) -> Option<u32> {
    let number = u32::try_from(it.value()?.to_i128()?).ok();
    number.filter(|number| *number > 0 && !it.merged.is_on("bootstrap"))
}

fn safety(word: &str) -> Result<BootstrapSafety, &'static str> {
    BootstrapSafety::from_word(word).ok_or("is not valid; use majority, strict or open")
}

/// Checks that `server`, `bootstrap` and `bootstrap_expect` do not conflict. The rules, their order
/// and their messages follow Consul.
pub(super) fn check(it: &mut Reader<'_>) {
    let (is_server, bootstrap) = (it.merged.is_on("server"), it.merged.is_on("bootstrap"));
    let number = it.merged.find("bootstrap_expect").and_then(Value::to_i128);
    let number = number.unwrap_or_default();
    check_conflicts(it, is_server, bootstrap, number);
    match u32::try_from(number) {
        Ok(0) | Err(_) => {}
        Ok(1) => it.report.warn(
            "bootstrap_expect is set to 1: this server bootstraps a cluster alone, unless \
             retry_join finds other servers that do not respond",
        ),
        Ok(expect) => warn_of_size(it, expect),
    }
    if bootstrap {
        it.report
            .warn("bootstrap = true: do not enable unless necessary");
    }
}

/// Reports all contradictions, in Consul's order.
fn check_conflicts(it: &mut Reader<'_>, is_server: bool, bootstrap: bool, number: i128) {
    let [expect, alone, server] =
        ["bootstrap_expect", "bootstrap", "server"].map(|key| origin(it, key));
    let (has_many, is_alone) = (number > 1, bootstrap || number == 1);
    let alone_key = if bootstrap {
        "bootstrap"
    } else {
        "bootstrap_expect"
    };
    let why_alone = origin(it, alone_key);
    let rows = [
        (
            is_alone && !is_server,
            "'bootstrap = true' requires 'server = true'".to_owned(),
            format!("{why_alone}, {server}; add -server, or remove {alone_key}"),
        ),
        (
            number < 0,
            format!("bootstrap_expect cannot be {number}. Must be greater than or equal to zero"),
            expect.clone(),
        ),
        (
            usize::try_from(number).is_ok_and(|number| number > MEMBERS_MAX),
            format!("bootstrap_expect cannot be {number}. Must not be above {MEMBERS_MAX}"),
            expect.clone(),
        ),
        (
            has_many && !is_server,
            "'bootstrap_expect > 0' requires 'server = true'".to_owned(),
            format!("{expect}, {server}; add -server, or remove bootstrap_expect"),
        ),
        (
            has_many && it.config.dev,
            "'bootstrap_expect > 0' not allowed in dev mode".to_owned(),
            format!("{expect}, -dev; remove one of them"),
        ),
        (
            has_many && bootstrap,
            "'bootstrap_expect > 0' and 'bootstrap = true' are mutually exclusive".to_owned(),
            format!("{expect}, {alone}; remove bootstrap"),
        ),
    ];
    it.report.conflicts(rows);
}

/// Describes a setting's value and where it was set, for use in an error message. For example:
/// `server = false from default`.
fn origin(it: &Reader<'_>, key: &str) -> String {
    it.merged.find(key).map_or_default(|value| {
        let place = it.merged.place(value);
        format!("{key} = {} from {place}", plain_text(value))
    })
}

fn warn_of_size(it: &mut Reader<'_>, expect: u32) {
    if expect == 2 {
        it.report.warn(format!(
            "bootstrap_expect = 2: A cluster with 2 servers will provide no failure \
             tolerance. See {SIZES_PAGE}"
        ));
    } else if expect.is_multiple_of(2) {
        it.report.warn(format!(
            "bootstrap_expect is even number: A cluster with an even number of servers does \
             not achieve optimum fault tolerance. See {SIZES_PAGE}"
        ));
    }
}
