//! Implements `discover -json`, which prints a single JSON object with the details of every address
//! found.
//!
//! Programs depend on this format. Fields may be added, but must never be removed or changed.
//! Unknown values are `null`.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::types::chain;
use quorate_discovery::{Address, AddressKind, Answer, Contact, Fate, Host, Instance, redact};
use serde_json::{Value, json};

use super::lookups::{Finished, Lookups, Outcome};
use super::{Count, World};

/// Waits for all lookups, then prints their results as one JSON object. Errors appear both in the
/// JSON and on standard error.
pub(super) async fn print(lookups: Lookups<'_>, is_explained: bool, world: &mut World) -> Count {
    let mut all = Vec::new();
    let running = lookups.run(|finished| {
        lookups.print_problems(&finished, world);
        all.push(finished);
    });
    let count = running.await;
    all.sort_by_key(|finished| finished.index);
    let mut object = json!({
        "complete": count.missing == 0,
        "contacts": contacts(&all),
        "gaps": gaps(&all),
        "errors": errors(&all),
    });
    if is_explained && let Some(object) = object.as_object_mut() {
        object.insert("instances".to_owned(), instances(&all).into());
        let steps = all.iter().flat_map(|finished| finished.notes.steps());
        object.insert("steps".to_owned(), steps.collect());
    }
    world.out.line(format!("{object:#}"));
    count
}

fn answers<'a>(all: &'a [Finished<'_>]) -> impl Iterator<Item = (&'a Finished<'a>, &'a Answer)> {
    all.iter().filter_map(|finished| match &finished.outcome {
        Outcome::Answered(answer) => Some((finished, answer)),
        Outcome::Refused(_) | Outcome::Failed(_) => None,
    })
}

/// Returns one JSON object for each distinct address in the lookup results.
fn contacts(all: &[Finished<'_>]) -> Vec<Value> {
    let mut printed = BTreeSet::new();
    let mut found = Vec::new();
    for (finished, answer) in answers(all) {
        let origins = origins(answer);
        for contact in &answer.contacts {
            if printed.insert(contact.to_string()) {
                let instance = origins.get(&(&contact.host, contact.port)).copied();
                found.push(shown(contact, instance, finished.text));
            }
        }
    }
    found
}

/// Maps each discovered host and port to the cloud instance that it belongs to.
type Origins<'a> = BTreeMap<(&'a Host, Option<u16>), &'a Instance>;

fn origins(answer: &Answer) -> Origins<'_> {
    let mut origins = BTreeMap::new();
    for (instance, fate) in &answer.seen {
        if let Fate::Kept(contacts) = fate {
            for contact in contacts {
                let place = (&contact.host, contact.port);
                origins.entry(place).or_insert(instance);
            }
        }
    }
    origins
}

fn shown(contact: &Contact, instance: Option<&Instance>, text: &str) -> Value {
    let all = instance.map_or(&[][..], |instance| &instance.addresses);
    let own = all.iter().find(|address| address.host == contact.host);
    json!({
        "address": contact.to_string(),
        "host": contact.host.to_string(),
        "port": contact.port,
        "instance": contact.instance,
        "zone": contact.zone,
        "name": contact.name,
        "tags": contact.tags,
        "state": instance.and_then(|instance| instance.state.as_deref()),
        "kind": own.and_then(|address| address.kind).map(AddressKind::as_str),
        "networks": own.map_or(&[][..], |address| &address.networks),
        "call": instance.map(|instance| instance.call),
        "string": redact(text),
    })
}

fn gaps(all: &[Finished<'_>]) -> Vec<Value> {
    let mut gaps = Vec::new();
    for (finished, answer) in answers(all) {
        for gap in &answer.gaps {
            gaps.push(json!({
                "part": gap.part,
                "kind": gap.error.kind().as_str(),
                "error": chain(&gap.error),
                "string": redact(finished.text),
            }));
        }
    }
    gaps
}

fn errors(all: &[Finished<'_>]) -> Vec<Value> {
    let of = |finished: &Finished<'_>| {
        let (kind, error, at) = match &finished.outcome {
            Outcome::Answered(_) => return None,
            Outcome::Failed(error) => (error.kind(), chain(error), None),
            Outcome::Refused(error) => {
                let picture = quorate_discovery::picture(finished.text, error);
                let at = picture.map(|picture| picture.to_string());
                (quorate_discovery::Kind::Query, chain(error), at)
            }
        };
        Some(json!({
            "kind": kind.as_str(),
            "error": error,
            "where": at,
            "string": redact(finished.text),
        }))
    };
    all.iter().filter_map(of).collect()
}

/// Returns a JSON object for each cloud instance that a provider listed. The object says whether
/// the instance was kept or dropped.
fn instances(all: &[Finished<'_>]) -> Vec<Value> {
    let mut instances = Vec::new();
    for (finished, answer) in answers(all) {
        for (instance, fate) in &answer.seen {
            instances.push(seen(instance, fate, finished.text));
        }
    }
    instances
}

fn seen(instance: &Instance, fate: &Fate, text: &str) -> Value {
    let address = |address: &Address| {
        json!({
            "host": address.host.to_string(),
            "kind": address.kind.map(AddressKind::as_str),
            "networks": address.networks,
            "spare": address.is_spare,
        })
    };
    let (word, why) = match fate {
        Fate::Kept(_) => ("kept", None),
        Fate::Dropped(why) => ("dropped", Some(why)),
        Fate::Unreachable(why) => ("unreachable", Some(why)),
    };
    json!({
        "fate": word,
        "why": why,
        "call": instance.call,
        "id": instance.id,
        "name": instance.name,
        "zone": instance.zone,
        "state": instance.state,
        "port": instance.port,
        "tags": instance.tags,
        "addresses": instance.addresses.iter().map(address).collect::<Vec<_>>(),
        "string": redact(text),
    })
}
