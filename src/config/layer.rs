//! Prepares settings for the `figment` crate, which merges layers of configuration.
//!
//! `figment` records only one origin per layer. Each value therefore gets its own layer, so that an
//! error can point to the value's line and not just its file.
//!
//! This module checks names and types against the table of settings. [`settings::read`] checks
//! the values, after all layers are merged.

use figment::value::{Dict, Map, Value};
use figment::{Metadata, Profile};
use quorate_base::types::{holds_cluster_secret, is_secret};

use super::decode::decode;
use super::error::ConfigError;
use super::mask;
use super::nearest::nearest;
use super::place::Place;
use super::report::Report;
use super::settings::{self, Empty, Kind, Setting};
use super::syntax::{Entry, Tree};

/// Maximum number of values in all configuration files and flags combined. A service is one value,
/// and so is each element of a list. Values are merged one at a time, so an unlimited number could
/// make loading slow.
const VALUES_MAX: usize = 20_000;

/// Maps singular block names to the list settings that they add to. For example, a `service` block
/// is appended to `services`.
const SINGULAR: [(&str, &str); 2] = [("service", "services"), ("check", "checks")];

/// A deprecated setting. As in Consul, using it implies `acl.enabled = true`.
const ACL_DATACENTER: &str = "acl_datacenter";

/// A setting that deployment scripts still write. It is in no table, because its name has a dot.
const REMOVED: &str = "telemetry.disable_compat_1.9";

/// One configuration value, wrapped so that the `figment` crate can merge it. The value is a
/// scalar, a list element or a map entry.
pub(super) struct Layer {
    setting: &'static Setting,
    value: Value,
    place: Place,
}

impl figment::Provider for Layer {
    fn metadata(&self) -> Metadata {
        Metadata::from(self.setting.key, self.place.to_string())
    }

    fn data(&self) -> Result<Map<Profile, Dict>, figment::Error> {
        let nested = figment::util::nest(self.setting.key, self.value.clone());
        let dict = nested.into_dict().unwrap_or_default();
        Ok(Profile::Default.collect(dict))
    }
}

/// Collects configuration values for the `figment` crate to merge. Each value becomes a separate
/// layer, and later layers override earlier ones.
pub(super) struct Layers<'r> {
    given: Vec<Layer>,
    /// How many values files and flags have given.
    count: usize,
    /// Where the first value beyond [`VALUES_MAX`] is.
    first_beyond: Option<Place>,
    report: &'r mut Report,
}

impl<'r> Layers<'r> {
    pub(super) const fn new(report: &'r mut Report) -> Self {
        Self {
            given: Vec::new(),
            count: 0,
            first_beyond: None,
            report,
        }
    }

    /// Returns the collected configuration values in merge order.
    ///
    /// # Errors
    /// There are too many. Checking the others would only report the dropped ones as missing.
    pub(super) fn finish(self) -> Result<Vec<Layer>, ConfigError> {
        self.first_beyond.map_or(Ok(self.given), |place| {
            Err(ConfigError::Many {
                place: place.to_string(),
                max: VALUES_MAX,
            })
        })
    }

    /// The errors and warnings so far.
    pub(super) const fn report(&mut self) -> &mut Report {
        self.report
    }

    /// Adds all entries of a configuration document. A setting may appear under both its deprecated
    /// name and its current name. Deprecated names are added first, so that the current name wins.
    pub(super) fn add_entries(&mut self, entries: Vec<Entry>, place: &Place) {
        let mut current = Vec::new();
        let mut acls_on = None;
        for entry in entries {
            let name = entry.key.to_lowercase();
            let Some(setting) = settings::by_former(&name) else {
                current.push(entry);
                continue;
            };
            self.report.warn(format!(
                "The '{name}' field is deprecated. Use the '{}' field instead.",
                setting.key
            ));
            let place = place.at(entry.pos);
            let enables_acls = name == ACL_DATACENTER && entry.value != Tree::Null;
            self.add_value(setting, entry.value, &place);
            if enables_acls {
                acls_on = Some(place);
            }
        }
        self.add_block("", current, place);
        if let Some((place, setting)) = acls_on.zip(settings::by_key("acl.enabled")) {
            self.add_value(setting, Tree::Bool(true), &place);
        }
    }

    /// Adds a value of a setting.
    pub(super) fn add_value(&mut self, setting: &'static Setting, tree: Tree, place: &Place) {
        if is_blank(&tree) && self.refuses_empty(setting, &tree, place) {
            return;
        }
        if setting.is_used() && !setting.is_secret && misplaces_secret(setting.key, &tree) {
            return self.report.error(ConfigError::Value {
                place: place.to_string(),
                key: setting.key,
                value: mask::HIDDEN.to_owned(),
                why: "holds a secret, which would be shown; put the secret into a file and give \
                      its path, or use the setting for its text"
                    .to_owned(),
            });
        }
        let is_zero = match &tree {
            Tree::Text(text) => super::parse_duration(text).is_ok_and(|time| time.is_zero()),
            other => matches!(other, Tree::Integer(0) | Tree::Float(0.0)),
        };
        let tree = match setting.default {
            Some(default) if is_zero && setting.zero_is_default => Tree::Text(default.to_owned()),
            _ => tree,
        };
        match decode(setting, tree, place) {
            Ok(values) => {
                for (value, place) in values {
                    self.keep(setting, value, place);
                }
            }
            Err(shape) => {
                let found = if setting.is_secret {
                    mask::HIDDEN
                } else {
                    &shape.found
                };
                self.report.error(ConfigError::Shape {
                    place: shape.place.to_string(),
                    key: setting.key.to_owned(),
                    wanted: setting.wanted(),
                    found: found.to_owned(),
                });
            }
        }
    }

    /// Reports an empty value that would give more access than was asked for. Returns whether that
    /// is an error.
    fn refuses_empty(&mut self, setting: &'static Setting, tree: &Tree, place: &Place) -> bool {
        let key = setting.key;
        let is_spaces = matches!(tree, Tree::Text(text) if !text.is_empty());
        let is_refused = match setting.empty {
            Empty::Harmless => setting.is_secret && setting.is_used() && is_spaces,
            Empty::Weakens if setting.kind == Kind::List => matches!(tree, Tree::Text(_)),
            Empty::Weakens => {
                let mut earlier = self.given.iter().filter(|it| it.setting.key == key);
                is_spaces
                    || earlier.any(|it| it.place != Place::Default && it.value.as_str() != Some(""))
            }
            Empty::Refused => true,
        };
        if is_refused {
            self.report.error(ConfigError::Value {
                place: place.to_string(),
                key,
                value: String::new(),
                why: "is empty, which may give more access than intended; give it a value, or \
                      remove it"
                    .to_owned(),
            });
        } else if setting.empty == Empty::Weakens {
            self.report
                .warn(format!("{place}: {key} is empty, and counts as not set"));
        }
        is_refused
    }

    fn keep(&mut self, setting: &'static Setting, value: Value, place: Place) {
        self.count += usize::from(place != Place::Default);
        if self.count > VALUES_MAX {
            self.first_beyond.get_or_insert(place);
            return;
        }
        self.given.push(Layer {
            setting,
            value,
            place,
        });
    }

    /// Adds the settings in a configuration block. `prefix` is the block's dotted path, and is
    /// empty at the top level. As in Consul, setting names are case-insensitive.
    fn add_block(&mut self, prefix: &str, entries: Vec<Entry>, place: &Place) {
        for entry in entries {
            let name = entry.key.to_lowercase();
            let key = match prefix {
                "" => {
                    let mut singular = SINGULAR.iter();
                    let listed = singular.find(|(one, _)| *one == name);
                    listed.map_or(name, |(_, all)| (*all).to_owned())
                }
                _ => format!("{prefix}.{name}"),
            };
            let place = place.at(entry.pos);
            if let Some(setting) = settings::by_key(&key) {
                self.add_value(setting, entry.value, &place);
            } else if settings::is_block(&key) {
                self.add_nested(&key, entry.value, &place);
            } else if key == REMOVED {
                self.report
                    .warn(format!("{key} has no effect: Consul has removed it"));
            } else {
                self.report.error(unknown(key, &place));
            }
        }
    }

    /// Adds the settings inside the configuration block named `key`. If `tree` is a list of blocks,
    /// adds the settings from all of them.
    fn add_nested(&mut self, key: &str, tree: Tree, place: &Place) {
        match tree {
            Tree::Null => {}
            Tree::Block(entries) => self.add_block(key, entries, place),
            Tree::List(items) => {
                for (pos, item) in items {
                    self.add_nested(key, item, &place.at(pos));
                }
            }
            other => self.report.error(ConfigError::Shape {
                place: place.to_string(),
                key: key.to_owned(),
                wanted: "a block",
                found: super::decode::show(&other),
            }),
        }
    }
}

/// Whether a value is a string of spaces, or a list with nothing else.
fn is_blank(tree: &Tree) -> bool {
    match tree {
        Tree::Text(text) => text.trim().is_empty(),
        Tree::List(items) => items.iter().all(|(_, item)| is_blank(item)),
        _ => false,
    }
}

/// Whether the value of the setting or field `name` holds a secret that does not belong there. Logs
/// and the API show such values.
fn misplaces_secret(name: &str, tree: &Tree) -> bool {
    let is_path = ["_file", "_path", "_command"]
        .iter()
        .any(|it| name.ends_with(it));
    match tree {
        Tree::Text(text) if is_path => is_secret(text),
        Tree::Text(text) => holds_cluster_secret(text),
        // The arguments of a command are no paths, and may well be keys.
        Tree::List(items) => items
            .iter()
            .enumerate()
            .any(|(at, (_, item))| misplaces_secret(if at == 0 { name } else { "" }, item)),
        Tree::Block(entries) => entries
            .iter()
            .any(|it| misplaces_secret(&it.key, &it.value)),
        _ => false,
    }
}

fn unknown(key: String, place: &Place) -> ConfigError {
    let by_flag = settings::all().find(|s| s.flag == Some(key.as_str()));
    let names = settings::all().flat_map(|setting| {
        let block = setting.key.split_once('.').map(|(block, _)| block);
        [Some(setting.key), block].into_iter().flatten()
    });
    let nearest = by_flag
        .map(|setting| setting.key)
        .or_else(|| nearest(&key, names));
    ConfigError::UnknownKey {
        place: place.to_string(),
        key,
        nearest,
    }
}
