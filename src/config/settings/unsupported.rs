//! Reports Consul settings that Quorate does not support. A setting for a missing feature causes a
//! warning. A setting that would be unsafe to ignore causes an error.

use figment::value::Value;

use super::Verdict;
use super::reader::Reader;
use crate::merged::plain_text;

/// Reports the unsupported settings in use. Settings for the same missing feature share a warning.
pub(super) fn check(it: &mut Reader<'_>) {
    let mut missing: Vec<(&str, Vec<&str>)> = Vec::new();
    for setting in super::all() {
        it.setting = setting;
        let Some(value) = it.value().filter(|value| !is_harmless(it, value)) else {
            continue;
        };
        match setting.verdict {
            Verdict::Works | Verdict::Idle(_) => {}
            Verdict::Refused(why) => it.refuse(value, why),
            Verdict::Missing(what) => match missing.iter_mut().find(|row| row.0 == what) {
                Some((_, keys)) => keys.push(setting.key),
                None => missing.push((what, vec![setting.key])),
            },
        }
    }
    for (what, keys) in missing {
        let verb = if keys.len() == 1 { "has" } else { "have" };
        let keys = keys.join(", ");
        it.report.warn(format!("{keys} {verb} no effect: {what}"));
    }
}

/// Returns whether an unsupported setting can be ignored silently. That is the case if `value`
/// matches what Quorate does anyway, or if another setting turns the feature off.
fn is_harmless(it: &Reader<'_>, value: &Value) -> bool {
    let (setting, text) = (it.setting, plain_text(value));
    let is_off = |key: &str| it.merged.find(key).and_then(Value::to_bool) == Some(false);
    text.is_empty()
        || setting.enabled_by.is_some_and(is_off)
        || setting.harmless.iter().any(|word| text == **word)
}
