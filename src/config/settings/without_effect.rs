//! Finds the settings that the operator has set, and that lack something that they need.

use std::collections::BTreeMap;

use figment::value::Value;

use super::needs::Need;
use super::reader::Reader;
use super::{Kind, SETTINGS, Setting};
use crate::merged::{Merged, plain_text};
use crate::{Config, parse_duration};

/// Reports the settings without effect. Those that lack the same thing share a warning.
pub(super) fn check(reader: &mut Reader<'_>) {
    let mut keys_by_need = BTreeMap::<_, Vec<&str>>::new();
    for setting in SETTINGS.iter() {
        if let Some(need) = unmet_need(setting, &reader.config, reader.merged) {
            let keys = keys_by_need
                .entry((need.when, need.consequence))
                .or_default();
            keys.push(setting.key);
        }
    }
    for ((when, consequence), keys) in keys_by_need {
        let no_effect = if keys.len() == 1 {
            "has no effect"
        } else {
            "have no effect"
        };
        let consequence = consequence.unwrap_or(no_effect);
        let line = format!("{} {consequence} {when}", keys.join(", "));
        reader.report.warn_without_effect(line);
    }
}

/// The first need of `setting` that is not met, if the operator has asked for the setting.
pub(crate) fn unmet_need(
    setting: &Setting,
    config: &Config,
    merged: &Merged,
) -> Option<&'static Need> {
    let need = setting.needs.iter().find(|need| !(need.is_met)(config))?;
    let is_intended = need.switch.is_some_and(|switch| merged.is_stated(switch));
    (is_asked_for(setting, merged) && !is_intended).then_some(need)
}

/// Generated files spell out defaults and empty values. Those ask for nothing.
fn is_asked_for(setting: &Setting, merged: &Merged) -> bool {
    let Some(value) = merged.find(setting.key) else {
        return false;
    };
    let text = plain_text(value);
    let is_default = match (setting.kind, setting.default) {
        (Kind::Duration, Some(default)) => {
            parse_duration(&text).ok() == parse_duration(default).ok()
        }
        (_, Some(default)) => text.eq_ignore_ascii_case(default),
        (_, None) => value.to_bool() == Some(false),
    };
    let is_disabled_block = value
        .find_ref("enabled")
        .is_some_and(|switch| switch.to_bool() == Some(false));
    !(is_empty(value) || is_default || is_disabled_block)
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Dict(_, fields) => fields.values().all(is_empty),
        Value::Array(_, items) => items.iter().all(is_empty),
        _ => plain_text(value).is_empty(),
    }
}
