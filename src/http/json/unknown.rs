//! Decides which unknown fields of a request are refused.
//!
//! Where ignoring a field would delete or overwrite data, every unknown field is refused. A
//! registration may have extra fields, but no misspelt or misplaced one, whose data would be lost.
//! Lists of names are separated by spaces.

use quorate_base::types::{Loose, is_blank, is_same_field};
use serde_json::Value;

use crate::server::reply::Refusal;

/// Fields that Consul's clients send with any object, and that change nothing.
const HARMLESS: &str = "CreateIndex ModifyIndex Datacenter Token WriteRequest";

/// Fields that select data which cannot exist here. They are harmless while they select nothing.
const SCOPES: &str = "Namespace Partition PeerName";

/// Refuses the fields that remain in `body`, except for the `harmless` ones.
pub(crate) fn refuse_all(body: &Loose, harmless: &str) -> Result<(), Refusal> {
    refuse(body, harmless, |_, _| true)
}

/// Refuses the remaining fields that have data and are either among the `misplaced` ones, or look
/// like a misspelling of a field that is missing.
pub(crate) fn refuse_mistakes(body: &Loose, misplaced: &str) -> Result<(), Refusal> {
    refuse(body, "", |name, value| {
        !is_blank(value) && (lists(misplaced, name) || body.is_misspelt(name))
    })
}

fn refuse(
    body: &Loose,
    harmless: &str,
    is_refused: impl Fn(&str, &Value) -> bool,
) -> Result<(), Refusal> {
    let refused = body.remaining().find(|&(name, value)| {
        let is_unscoped = lists(SCOPES, name) && (is_blank(value) || value == "default");
        !is_unscoped && !lists(HARMLESS, name) && !lists(harmless, name) && is_refused(name, value)
    });
    match refused {
        None => Ok(()),
        Some((name, _)) => Err(Refusal::decode(&format!("json: unknown field {name:?}"))),
    }
}

fn lists(names: &str, name: &str) -> bool {
    let mut names = names.split_whitespace();
    names.any(|listed| is_same_field(listed, name))
}
