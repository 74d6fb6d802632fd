//! The life cycle of enrolled nodes. The product's own code makes the decisions.

mod histories;
mod stored;
mod table;
mod world;

use std::collections::BTreeMap;
use std::net::IpAddr;

use quorate_base::acl::NodeRights;
use quorate_base::types::NodeName;
use quorate_config::{EnrolmentConfig, JoinRule};
use quorate_directory::{MachineList, RunningMachine};
use quorate_enrol::decide::{
    ABSENT_MAX, Admitted, Candidate, Claim, Condition, Holder, Lists, Origin, Records, Refusal,
    Rule, RuleSet, Situation, Step,
};
use quorate_state::enrolment::{Admission, Basis, GroupMember, ListedMachine, Method, Record};
use serde_json::json;

use table::Table;

const NAMES: [&str; 2] = ["a", "b"];

fn name(number: usize) -> NodeName {
    NAMES[number].parse().unwrap()
}

fn address(number: usize) -> IpAddr {
    [10, 0, 0, number.try_into().unwrap()].into()
}

/// The rules of join tokens, of `web` and of `db`. That of `db` always has a list. Without one, `web`
/// admits the first two addresses.
fn rules(has_list: bool) -> RuleSet {
    let rule = |group: &str, has_list| {
        let digest = format!("sha256:{:064}", group.len());
        let mut rule = json!({"group": group, "token_digest": digest});
        if has_list {
            rule["machines"] = json!("provider=p");
        } else {
            rule["networks"] = json!([address(0), address(1)]);
        }
        JoinRule::parse(rule).unwrap()
    };
    let mut settings = EnrolmentConfig::default();
    settings.secure_join.rules = vec![rule("web", has_list), rule("db", true)];
    settings.secure_join.allow_tokens = true;
    RuleSet::new(&settings)
}

fn token_of(rules: &RuleSet, group: &str) -> Claim {
    rules.with_id(group).unwrap().clone().into()
}

fn join_token(dns: bool) -> Claim {
    let rights = NodeRights {
        dns,
        ..NodeRights::default()
    };
    Rule::of_join_token([1; 32], rights).into()
}

fn admitted(step: Step) -> Admission {
    match step {
        Step::Admit(replacement) => replacement,
        Step::FreeName(freeing) => panic!("{freeing:?}"),
    }
}

fn running(id: &str, serial: Option<&str>) -> RunningMachine {
    let machine = ListedMachine {
        provider: "p".to_owned(),
        id: id.to_owned(),
        zone: String::new(),
    };
    RunningMachine {
        machine,
        name: id.to_owned(),
        serial: serial.map(str::to_owned),
    }
}

/// The record of a node of the group `web`.
fn record_of(name: &str, machine: Option<&RunningMachine>) -> Record {
    let member = GroupMember {
        group: "web".to_owned(),
        machine: machine.map(|it| it.machine.clone()),
        serial: machine.and_then(|it| it.serial.clone()),
    };
    Record {
        name: name.parse().unwrap(),
        public_key: name.as_bytes().to_vec(),
        method: member.method(),
        instance: member.instance(),
        proofs: Vec::new(),
        accessor: None,
        renewed_ms: 0,
        is_revoked: false,
    }
}

/// A situation in which no agent runs.
fn at_rest<'a>(records: &'a Table, rules: &'a RuleSet, lists: &'a Lists) -> Situation<'a, Table> {
    Situation {
        records,
        rules,
        lists,
        holder: &|_| Holder::Nobody,
    }
}

const fn candidate<'a>(name: &'a NodeName, key: &'a [u8], address: IpAddr) -> Candidate<'a> {
    static NO_RIGHTS: NodeRights = NodeRights {
        services: Vec::new(),
        policies: Vec::new(),
        dns: false,
    };
    Candidate {
        name,
        key,
        address,
        former_key: None,
        former_name: None,
        granted: &NO_RIGHTS,
        has_met_owner: false,
        has_owner_left: false,
        origin: Origin::Here,
        now_ms: 0,
    }
}

#[test]
fn group_without_a_list_keeps_only_its_latest_absent_nodes() {
    let records: Vec<_> = (0..ABSENT_MAX + 2)
        .map(|n| record_of(&format!("n{n}"), None))
        .collect();
    let absent: Vec<_> = records.iter().collect();
    let (enrolment, lists, rule) = (Table::default(), Lists::new(), rules(false));
    assert_eq!(
        at_rest(&enrolment, &rule, &lists).expired("web", &absent),
        absent[..2]
    );
}

#[test]
fn reused_number_is_another_machine_unless_a_serial_number_is_unknown() {
    let new = running("100", Some("new"));
    let mut list = MachineList {
        machines: BTreeMap::from([("100".to_owned(), Some(new.clone()))]),
        is_complete: true,
        ..MachineList::default()
    };
    list.add_address(address(1), &new);
    let (lists, rule) = (Lists::from([("web".to_owned(), list.into())]), rules(true));
    for (serial, is_same) in [(Some("old"), false), (Some("new"), true), (None, true)] {
        let old = record_of("a", Some(&running("100", serial)));
        let enrolment = Table(vec![Record {
            is_revoked: true,
            ..old.clone()
        }]);
        let situation = at_rest(&enrolment, &rule, &lists);
        let decided = situation.admit(
            &candidate(&name(1), &[1], address(1)),
            Ok(&token_of(&rule, "web")),
        );
        assert_eq!(decided.err(), is_same.then(|| Refusal::Revoked(name(0))));
        assert_eq!(situation.expired("web", &[&old]).is_empty(), is_same);
    }
}

#[test]
fn only_a_join_token_with_other_grants_replaces_the_record_of_its_node() {
    let own = Record {
        method: Method::JoinToken,
        ..record_of("a", None)
    };
    let (enrolment, lists, rule) = (Table(vec![own]), Lists::new(), rules(false));
    for has_other_grants in [false, true] {
        let step = at_rest(&enrolment, &rule, &lists).admit(
            &candidate(&name(0), b"a", address(1)),
            Ok(&join_token(has_other_grants)),
        );
        let decision = admitted(step.unwrap());
        assert_eq!(decision.basis == Basis::Record, !has_other_grants);
        assert_eq!(decision.replaced.len(), usize::from(has_other_grants));
    }
}

#[test]
fn key_that_a_caller_only_states_costs_no_node_its_record() {
    let (enrolment, lists, rule) = (
        Table(vec![record_of("a", None)]),
        Lists::new(),
        rules(false),
    );
    let (former, name) = (name(0), name(1));
    let candidate = Candidate {
        former_key: Some(b"a"),
        former_name: Some(&former),
        ..candidate(&name, b"b", address(1))
    };
    let step = at_rest(&enrolment, &rule, &lists).admit(&candidate, Ok(&token_of(&rule, "web")));
    assert_eq!(admitted(step.unwrap()).replaced, []);
}

#[test]
fn revoked_successor_of_a_name_bars_only_an_earlier_disk_without_a_record() {
    let (former, name, lists, rule) = (name(0), name(1), Lists::new(), rules(false));
    let successor = Record {
        is_revoked: true,
        ..record_of("a", None)
    };
    let enrolment = Table(vec![successor, record_of("a.former-1", None)]);
    for (former_key, is_barred) in [("a.former-1", false), ("expired", true)] {
        let candidate = Candidate {
            former_key: Some(former_key.as_bytes()),
            former_name: Some(&former),
            ..candidate(&name, b"b", address(1))
        };
        let step =
            at_rest(&enrolment, &rule, &lists).admit(&candidate, Ok(&token_of(&rule, "web")));
        assert_eq!(
            step.err(),
            is_barred.then(|| Refusal::Revoked(former.clone()))
        );
    }
}

#[test]
fn key_of_a_record_that_has_lost_its_name_counts_as_its_groups_token() {
    let former = record_of("a.former-1", None);
    let (enrolment, lists, rule) = (Table(vec![former.clone()]), Lists::new(), rules(false));
    let (situation, name) = (at_rest(&enrolment, &rule, &lists), name(0));
    let admit = |key: &[u8], at| {
        situation.admit(&candidate(&name, key, address(at)), Err(&Refusal::NoToken))
    };
    assert_eq!(admit(b"other", 1).err(), Some(Refusal::NoToken));
    let outside = admit(&former.public_key, 2);
    assert!(matches!(outside, Err(Refusal::Unmet { .. })), "{outside:?}");
    let replaced = admitted(admit(&former.public_key, 1).unwrap()).replaced;
    assert_eq!(replaced, [former]);
}

#[test]
fn replaced_conditions_exclude_only_the_nodes_that_are_known_to_fail_them() {
    let (on, off, unlisted) = (
        running("on", None),
        running("off", None),
        running("x", None),
    );
    let is_excluded = |has_list, is_complete, machine, at: Option<usize>| {
        let mut list = MachineList {
            machines: BTreeMap::from([
                ("on".to_owned(), Some(on.clone())),
                ("off".to_owned(), None),
            ]),
            is_complete,
            ..MachineList::default()
        };
        list.add_address(address(0), &on);
        let (lists, rules) = (
            Lists::from([("web".to_owned(), list.into())]),
            rules(has_list),
        );
        let record = record_of("a", machine);
        at_rest(&Table(vec![record.clone()]), &rules, &lists).is_excluded(&record, at.map(address))
    };
    assert!(
        !is_excluded(false, true, None, Some(1)),
        "inside the networks"
    );
    assert!(is_excluded(false, true, None, Some(2)), "outside them");
    assert!(
        is_excluded(false, true, None, None),
        "at an unknown address"
    );
    assert!(!is_excluded(true, true, None, Some(0)), "newly listed");
    assert!(
        !is_excluded(true, true, Some(&off), Some(1)),
        "switched off"
    );
    assert!(
        is_excluded(true, true, Some(&unlisted), Some(1)),
        "not listed"
    );
    assert!(
        !is_excluded(true, false, Some(&unlisted), Some(1)),
        "the list has a gap"
    );
}

#[test]
fn machine_without_an_address_keeps_its_name_and_is_named_to_a_newcomer() {
    let own = running("100", None);
    let list = MachineList {
        machines: BTreeMap::from([("100".to_owned(), Some(own.clone()))]),
        without_address: ["100".to_owned()].into(),
        is_complete: true,
        ..MachineList::default()
    };
    let (lists, rule) = (Lists::from([("web".to_owned(), list.into())]), rules(true));
    let enrolment = Table(vec![record_of("a", Some(&own))]);
    let (situation, name) = (at_rest(&enrolment, &rule, &lists), name(0));
    let review = situation.review(&candidate(&name, b"a", address(1)), "web");
    assert_eq!(review.err(), Some(Refusal::NoList("web".to_owned())));

    let newcomer = candidate(&name, b"b", address(2));
    let refusal = situation
        .admit(&newcomer, Ok(&token_of(&rule, "web")))
        .unwrap_err();
    let condition = Condition::Listed(vec!["100".to_owned()]);
    assert_eq!(
        refusal,
        Refusal::Unmet {
            group: "web".to_owned(),
            condition
        }
    );
    assert!(matches!(
        situation.admit(&newcomer, Ok(&join_token(false))),
        Err(Refusal::OwnerRuns { .. })
    ));
}
