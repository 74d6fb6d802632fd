//! The verified facts about an identity, and the selectors and templates that refer to them.

use std::collections::{BTreeMap, BTreeSet};

use crate::filter::matching::{Compiled, Condition, text, text_map, texts};
use crate::filter::{self, FilterError};

/// The fields of each method. A name that ends in a dot stands for all names below it.
const JWT: &[&str] = &["value.", "list."];
const KUBERNETES: &[&str] = &[
    "serviceaccount.namespace",
    "serviceaccount.name",
    "serviceaccount.uid",
    "pod.name",
    "pod.uid",
    "pod.node",
];
const AWS: &[&str] = &[
    "entity_name",
    "entity_id",
    "account_id",
    "partition",
    "session_name",
    "entity_path",
    "entity_tags.",
];

/// What a verified proof says about its holder.
#[derive(Debug, Clone)]
pub struct Claims {
    fields: fn(Condition) -> Compiled<Self>,
    /// By full name, such as `value.team`.
    values: BTreeMap<String, String>,
    lists: BTreeMap<String, Vec<String>>,
    /// The full names of the fields that the proof has. The others are empty.
    present: BTreeSet<String>,
    /// Who the holder is: a JWT's `sub`, a service account or an ARN. Empty if the proof does not say.
    pub subject: String,
}

impl Claims {
    /// The fields of a type of auth method, all empty.
    pub fn of_method(kind: &str) -> Option<Self> {
        match kind {
            "jwt" => Some(Self::jwt()),
            "kubernetes" => Some(Self::kubernetes()),
            "aws-iam" => Some(Self::aws()),
            _ => None,
        }
    }

    pub(super) fn jwt() -> Self {
        Self::blank(JWT, |condition| field(condition, JWT))
    }

    pub(super) fn kubernetes() -> Self {
        Self::blank(KUBERNETES, |condition| field(condition, KUBERNETES))
    }

    pub(super) fn aws() -> Self {
        Self::blank(AWS, |condition| field(condition, AWS))
    }

    fn blank(names: &[&str], fields: fn(Condition) -> Compiled<Self>) -> Self {
        let names = names.iter().filter(|name| !name.ends_with('.'));
        let values = names.map(|name| ((*name).to_owned(), String::new()));
        Self {
            fields,
            values: values.collect(),
            lists: BTreeMap::new(),
            present: BTreeSet::new(),
            subject: String::new(),
        }
    }

    /// Makes a field known to templates, although the proof may lack it.
    pub(super) fn declare(&mut self, name: &str) {
        self.values.insert(name.to_owned(), String::new());
    }

    pub fn set(&mut self, name: &str, value: &str) {
        self.present.insert(name.to_owned());
        self.values.insert(name.to_owned(), value.to_owned());
    }

    pub(super) fn set_list(&mut self, name: &str, values: Vec<String>) {
        self.present.insert(name.to_owned());
        self.lists.insert(name.to_owned(), values);
    }

    /// The value of a field such as `value.team`. Empty if the proof does not have it.
    pub fn get(&self, name: &str) -> &str {
        self.values.get(name).map_or("", String::as_str)
    }

    /// Evaluates a selector, in the language of `?filter`. An empty one matches all claims.
    ///
    /// # Errors
    /// The selector is invalid, or names a field that this method does not have.
    pub fn matches(&self, selector: &str) -> Result<bool, String> {
        if selector.is_empty() {
            return Ok(true);
        }
        filter::apply(selector, self.fields, |matches| matches(self))
            .map_err(|error| error.to_string())
    }

    /// Replaces each `${field}` by its value. The inserted values are not scanned again.
    ///
    /// # Errors
    /// A `${` is not closed, or names a list or a field that this method does not have.
    pub fn interpolate(&self, template: &str) -> Result<String, String> {
        let (mut result, mut rest) = (String::new(), template);
        while let Some((before, inside)) = rest.split_once("${") {
            let (name, after) = inside.split_once('}').ok_or("`${` lacks its `}`")?;
            let value = self.values.get(name.trim());
            result.push_str(before);
            result.push_str(value.ok_or_else(|| format!("unknown variable accessed: {name}"))?);
            rest = after;
        }
        Ok(result + rest)
    }
}

/// Compiles a comparison. An absent field is empty: in the maps of `?filter` it would pass every
/// `matches`, which would grant rights for a claim that the proof lacks.
fn field(mut condition: Condition, known: &[&str]) -> Compiled<Claims> {
    let mut path = Vec::new();
    while let Some(name) = condition.name() {
        path.push(name.to_owned());
        condition = condition.step();
    }
    let name = path.join(".");
    let prefix = format!("{name}.");
    if known.contains(&prefix.as_str()) {
        // A test of the map's keys, as in `"team" in value`.
        let matches = text_map(condition)?;
        return Ok(Box::new(move |claims| {
            let keys = claims
                .present
                .iter()
                .filter_map(|it| it.strip_prefix(&prefix));
            matches(&keys.map(|key| (key.to_owned(), String::new())).collect())
        }));
    }
    let covers = |known: &&str| name == *known || known.ends_with('.') && name.starts_with(known);
    if !known.iter().any(covers) {
        return Err(FilterError::Selector(name));
    }
    if name.starts_with("list.") {
        let matches = texts(condition)?;
        return Ok(Box::new(move |claims| {
            matches(claims.lists.get(&name).map_or(&[], Vec::as_slice))
        }));
    }
    let matches = text(condition)?;
    Ok(Box::new(move |claims| matches(claims.get(&name))))
}
