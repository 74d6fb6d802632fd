//! The life cycle of enrolled nodes. The product's own code makes the decisions.

#[path = "../../../src/enrol/decide.rs"]
#[expect(dead_code, reason = "the model has no unknown tokens")]
mod decide;
mod histories;
#[path = "../../../src/enrol/proving.rs"]
mod proving;
pub(crate) mod stand_ins;
mod stored;
mod world;

use std::collections::BTreeMap;
use std::net::IpAddr;

use quorate_base::types::NodeName;
use quorate_directory::{MachineList, RunningMachine};

use decide::{
    ABSENT_MAX, Admitted, Candidate, Decision, Evidence, Grants, Holder, Lists, Origin, Refusal,
    Situation,
};

use stand_ins::TokenRule;
pub(crate) use stand_ins::{Basis, Digest, Enrolment, GroupMember, ListedMachine, Method, Record};

const NAMES: [&str; 2] = ["a", "b"];

fn name(number: usize) -> NodeName {
    NAMES[number].parse().unwrap()
}

fn address(number: usize) -> IpAddr {
    [10, 0, 0, number.try_into().unwrap()].into()
}

fn rule(group: &str, has_list: bool) -> TokenRule {
    TokenRule {
        group: group.to_owned(),
        machines: has_list.then(|| "provider=p".to_owned()),
        networks: Vec::new(),
        name: None,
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
fn at_rest<'a>(enrolment: &'a Enrolment, rule: &'a TokenRule, lists: &'a Lists) -> Situation<'a> {
    Situation {
        enrolment,
        rules: vec![rule],
        methods: vec![Method::JoinToken],
        lists,
        holder: &|_| Holder::Nobody,
    }
}

const fn candidate<'a>(name: &'a NodeName, key: &'a [u8], address: IpAddr) -> Candidate<'a> {
    Candidate {
        name,
        key,
        address,
        former_key: None,
        former_name: None,
        is_renamed: false,
        has_met_owner: false,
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
    let (enrolment, lists, rule) = (Enrolment::default(), Lists::new(), rule("web", false));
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
    let (lists, rule) = (
        Lists::from([("web".to_owned(), list.into())]),
        rule("web", true),
    );
    for (serial, is_same) in [(Some("old"), false), (Some("new"), true), (None, true)] {
        let old = record_of("a", Some(&running("100", serial)));
        let enrolment = Enrolment(vec![Record {
            is_revoked: true,
            ..old.clone()
        }]);
        let situation = at_rest(&enrolment, &rule, &lists);
        let decided = situation.admit(
            &candidate(&name(1), &[1], address(1)),
            Evidence::Group("web".to_owned()),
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
    let (enrolment, lists, rule) = (Enrolment(vec![own]), Lists::new(), rule("web", false));
    for (grants, has_other_grants) in [(Grants::Same, false), (Grants::Other, true)] {
        let evidence = Evidence::JoinToken([1; 32], grants);
        let decision = at_rest(&enrolment, &rule, &lists)
            .admit(&candidate(&name(0), b"a", address(1)), evidence)
            .unwrap();
        assert_eq!(decision.basis == Basis::Record, !has_other_grants);
        assert_eq!(decision.replaced.len(), usize::from(has_other_grants));
    }
}

#[test]
fn renamed_machine_without_a_list_replaces_its_earlier_record_but_a_copy_does_not() {
    let (enrolment, lists, rule) = (
        Enrolment(vec![record_of("a", None)]),
        Lists::new(),
        rule("web", false),
    );
    // In the last row, the caller is at the address of one node, and states the key of another.
    for (former, is_renamed, replaces) in [(0, false, false), (0, true, true), (1, true, false)] {
        let (former, name) = (name(former), name(1));
        let candidate = Candidate {
            former_key: Some(b"a"),
            former_name: Some(&former),
            is_renamed,
            ..candidate(&name, b"b", address(1))
        };
        let decision =
            at_rest(&enrolment, &rule, &lists).admit(&candidate, Evidence::Group("web".to_owned()));
        assert_eq!(decision.unwrap().replaced == enrolment.0, replaces);
    }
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
    let (lists, rule) = (
        Lists::from([("web".to_owned(), list.into())]),
        rule("web", true),
    );
    let enrolment = Enrolment(vec![record_of("a", Some(&own))]);
    let (situation, name) = (at_rest(&enrolment, &rule, &lists), name(0));
    let review = situation.review(&candidate(&name, b"a", address(1)), "web");
    assert_eq!(review.refusal, Some(Refusal::NoList("web".to_owned())));

    let newcomer = candidate(&name, b"b", address(2));
    let refusal = situation
        .admit(&newcomer, Evidence::Group("web".to_owned()))
        .unwrap_err();
    let condition = decide::Condition::Listed(vec!["100".to_owned()]);
    assert_eq!(
        refusal,
        Refusal::Unmet {
            group: "web".to_owned(),
            condition
        }
    );
    let by_token = Evidence::JoinToken([1; 32], Grants::Same);
    assert!(matches!(
        situation.admit(&newcomer, by_token),
        Err(Refusal::OwnerRuns { .. })
    ));
}
