//! Consul's snapshots with records that are old, unusual or damaged.

use proptest::prelude::*;
use quorate_base::types::{Health, META_ON_CONSUL};
use quorate_state::{Answer, Query, SessionsOf};
use serde_json::{Value, json};

use super::*;

/// Saved by Consul itself; `make.sh` next to it shows what it holds.
const SAVED: &[u8] = include_bytes!("../../../tests/agents/from_consul/consul.snap");

const SESSION: &str = "11111111-2222-3333-4444-555555555555";

fn msgpack(value: &Value) -> rmpv::Value {
    let field = |(name, value): (&String, _)| (name.as_str().into(), msgpack(value));
    match value {
        Value::Null => rmpv::Value::Nil,
        Value::Bool(flag) => (*flag).into(),
        Value::Number(number) => number.as_u64().unwrap().into(),
        Value::String(text) => text.as_str().into(),
        Value::Array(values) => values.iter().map(msgpack).collect(),
        Value::Object(fields) => rmpv::Value::Map(fields.iter().map(field).collect()),
    }
}

fn state_bin(records: &[(u8, Value)]) -> Vec<u8> {
    let mut bytes = b"\x81\xa9LastIndex\x64".to_vec();
    for (kind, record) in records {
        bytes.push(*kind);
        rmpv::encode::write_value(&mut bytes, &msgpack(record)).unwrap();
    }
    bytes
}

fn import(records: &[(u8, Value)]) -> (State, String) {
    let (state, report) = consul::read(&mut &state_bin(records)[..], None).unwrap();
    (state, report.text())
}

fn saved_state_bin() -> Vec<u8> {
    let read = |state: &mut dyn Read| {
        let mut bytes = Vec::new();
        state.read_to_end(&mut bytes).map(|_| bytes)
    };
    Archive::unpack(SAVED, read).unwrap().state
}

#[test]
fn truncated_snapshot_is_rejected_but_is_valid_prefix() {
    assert!(load(SAVED).unwrap().state.1.is_some());
    for len in (0..SAVED.len()).step_by(397) {
        assert!(load(&SAVED[..len]).is_err(), "{len}");
        check_start(&SAVED[..len]).unwrap();
    }
}

#[test]
fn conversion_without_holding_the_keys_gives_the_same_state() {
    let [whole, streamed] = tests::both_exports(SAVED);
    assert_eq!(whole, streamed);
}

#[test]
fn import_names_a_binding_rule_that_cannot_be_evaluated() {
    let rule = |id, selector| {
        (
            25,
            json!({"ID": id, "AuthMethod": "m", "Selector": selector}),
        )
    };
    let (_, report) = import(&[
        rule("nomad", "\"nomad_service\" not in value"),
        rule("odd", "other.name == a"),
        (27, json!({"Name": "m", "Type": "jwt"})),
    ]);
    assert!(
        report.contains("odd never matches") && !report.contains("nomad"),
        "{report}"
    );
}

#[test]
fn import_keeps_token_expiry_and_acl_bootstrap_index() {
    let (state, _) = load(SAVED).unwrap().state;
    let token = state
        .acls()
        .by_secret("00000000-aaaa-bbbb-cccc-000000000003");
    let token = token.unwrap().token().unwrap();
    assert_eq!(token.expires.unwrap() - token.created, 60_000_000_000);
    assert_eq!(1970 + token.created / 31_557_600_000_000_000, 2026);
    assert_ne!(state.acls().bootstrap_index(), 0);
}

#[test]
fn legacy_type_is_accepted_only_beside_the_management_policy() {
    let management = json!([{"ID": quorate_base::acl::MANAGEMENT_ID}]);
    for (policies, is_accepted) in [(management, true), (json!([]), false)] {
        let token = json!({"AccessorID": SESSION, "SecretID": "s", "Type": "management", "Policies": policies});
        let read = consul::read(&mut &state_bin(&[(17, token)])[..], None);
        assert_eq!(read.is_ok(), is_accepted);
    }
}

#[test]
fn import_marks_only_live_clients() {
    let agent = |name: &str, status: &str| {
        let check = json!({"Node": name, "CheckID": "serfHealth", "Status": status});
        (
            0,
            json!({"Node": name, "Address": "10.0.0.1", "Check": check}),
        )
    };
    let service = json!({"ID": "consul", "Service": "consul"});
    let (state, _) = import(&[
        agent("client", "passing"),
        agent("dead", "critical"),
        (0, json!({"Node": "external", "Address": "10.0.0.2"})),
        agent("server", "passing"),
        (0, json!({"Node": "server", "Service": service})),
    ]);
    let nodes = state.catalog_nodes().into_iter();
    let marks: Vec<_> = nodes
        .map(|node| node.info.meta.contains_key(META_ON_CONSUL))
        .collect();
    assert_eq!(marks, [true, false, false, false]);
}

#[test]
fn import_keeps_named_ports() {
    let ports = json!([{"Name": "http", "Port": 80, "Default": true}]);
    let service = json!({"ID": "web", "Service": "web", "Port": 0, "Ports": ports});
    let record = json!({"Node": "n1", "Address": "10.0.0.1", "Service": service});
    let (state, _) = import(&[(0, record)]);
    let imported = state.service("n1", "web").unwrap();
    assert_eq!((imported.port, json!(imported.ports())), (80, ports));
}

#[test]
fn legacy_consul_records_are_imported() {
    let session = json!({"ID": SESSION, "Node": "N1", "Checks": ["disk"], "LockDelay": 5});
    let check = json!({"Node": "N1", "CheckID": "disk", "Status": "passing"});
    let (state, _) = import(&[
        (0, json!({"Node": "n1", "Address": "10.0.0.1"})),
        (0, json!({"Node": "n1", "Check": check})),
        (3, session),
        (5, json!({"Key": "k", "ModifyIndex": 500})),
        (2, json!({"Key": "k", "Session": SESSION, "LockIndex": 3})),
    ]);
    let Answer::Sessions(all) = state.answer(&Query::Sessions(SessionsOf::All)) else {
        panic!("no sessions");
    };
    assert_eq!(all[0].session.node_checks, ["disk"]);
    assert_eq!(all[0].session.lock_delay.as_nanos(), 5);
    assert_eq!(state.health("n1", "disk"), Some(Health::Passing));
    assert_eq!((state.key_count(), state.last_index()), (1, 500));
}

#[test]
fn entries_that_cannot_be_stored_are_reported_by_name() {
    let on = |node, field: &str, value| (0, json!({"Node": node, field: value}));
    let (state, report) = import(&[
        on("a\tb", "Address", json!("10.0.0.1")),
        on("far", "PeerName", json!("east")),
        on(
            "n",
            "Service",
            json!({"Service": "big", "ID": "big", "Port": 70_000}),
        ),
        on(
            "n",
            "Service",
            json!({"Service": "p", "ID": "p", "Kind": "connect-proxy"}),
        ),
        on("n", "Check", json!({"CheckID": "odd", "Status": "flaky"})),
        (3, json!({"ID": SESSION, "Name": "lost", "Node": "a\tb"})),
        (
            12,
            json!({"SourceName": "web\u{1b}", "DestinationName": "db"}),
        ),
        (13, json!({"SigningKey": "secret"})),
    ]);
    for line in [
        "  nodes: 2\n    \"a\\tb\": ",
        "\"far\": it belongs to the peer \"east\"",
        "\"big\" on \"n\": ",
        "\"p\" on \"n\": no service mesh",
        "\"odd\" on \"n\": the status \"flaky\" became",
        "\"lost\": its node \"a\\tb\" is missing",
        "    web => db\n",
        "records of the mesh CA: 1",
    ] {
        assert!(report.contains(line), "{line} in {report}");
    }
    assert!(!report.contains("secret"));
    assert_eq!(state.catalog_nodes().len(), 1);
}

#[test]
fn record_may_have_eight_mebibytes() {
    // The header of a binary value takes five bytes.
    for (len, is_read) in [((8 << 20) - 5, true), ((8 << 20) - 4, false)] {
        let mut bytes = Vec::new();
        rmpv::encode::write_value(&mut bytes, &vec![0_u8; len].into()).unwrap();
        assert_eq!(records::value(&mut &bytes[..]).is_ok(), is_read);
    }
}

#[test]
fn damaged_or_unsupported_state_is_refused() {
    let raw = |bytes: &[u8]| [&state_bin(&[]), bytes].concat();
    let one = |kind, record| state_bin(&[(kind, record)]);
    let too_long = [&b"\x02\xdb\xff\xff\xff\xff"[..], &vec![0; 9 << 20]].concat();
    for (bytes, error) in [
        (one(64, json!({})), "Consul Enterprise"),
        (one(4, json!({})), "legacy ACLs"),
        (
            one(17, json!({"AccessorID": "a", "Rules": "x"})),
            "token \"a\": it is a legacy token",
        ),
        (
            one(17, json!({"SecretID": "s", "ExpirationTime": "1"})),
            "not a time",
        ),
        (
            one(17, json!({"SecretID": "s", "Namespace": "n"})),
            "Namespace",
        ),
        (
            one(19, json!({"ID": "p", "Rules": "key {"})),
            "policy \"p\"",
        ),
        (one(2, json!({"Key": "k", "Value": 1})), "not a string"),
        (one(2, json!({"Key": "k", "Flags": "1"})), "Flags"),
        (one(5, json!({"ModifyIndex": u64::MAX})), "too high"),
        (raw(b"\x02\x81\xa3Key\xa1\xff"), "not UTF-8"),
        (raw(b"\x02\xdd\xff\xff\xff\xff"), "ends within a record"),
        (raw(&[&[2][..], &[0x91; 1_000]].concat()), "32 levels"),
        (raw(&too_long), "exceeds 8388608 bytes"),
    ] {
        let found = decode(&mut &bytes[..], None)
            .unwrap()
            .unwrap_err()
            .to_string();
        assert!(found.contains(error), "{found}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn mutated_snapshot_is_error_or_restorable(
        changes in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 1..4),
    ) {
        let mut bytes = saved_state_bin();
        for (at, byte) in changes {
            *at.get_mut(&mut bytes) = byte;
        }
        if let Ok((state, _)) = consul::read(&mut &bytes[..], None) {
            let mut export = Vec::new();
            state.export(&mut export).unwrap();
            prop_assert!(State::import(&mut &export[..]).unwrap() == state);
        }
    }
}
