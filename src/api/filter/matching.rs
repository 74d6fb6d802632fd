//! Compiles one comparison for each type of field. The results are those of go-bexpr.

use std::borrow::Borrow;
use std::collections::BTreeMap;

use quorate_base::types::parse_switch;
use serde_json::Value;

use super::{FilterError, Test};

/// Decides whether a value matches.
pub type Predicate<T> = Box<dyn Fn(&T) -> bool>;
/// A predicate, or why the comparison does not suit the type.
pub type Compiled<T> = Result<Predicate<T>, FilterError>;

/// Decides whether a collection has an item or a key.
type Contains<T> = fn(&T, &str) -> bool;

/// A comparison such as `Service.Meta.env == prod`.
#[derive(Debug)]
pub struct Condition {
    selector: Vec<String>,
    /// How many names of `selector` have been followed.
    depth: usize,
    test: Test,
    is_negated: bool,
}

impl Condition {
    pub(super) const fn new(selector: Vec<String>, test: Test, is_negated: bool) -> Self {
        Self {
            selector,
            depth: 0,
            test,
            is_negated,
        }
    }

    /// The next name of the selector, if there is one.
    pub fn name(&self) -> Option<&str> {
        self.selector.get(self.depth).map(String::as_str)
    }

    /// Follows the next name of the selector.
    pub const fn step(mut self) -> Self {
        self.depth += 1;
        self
    }

    /// The error for a field of this `kind`: the selector goes on, or the operator does not suit.
    pub fn error(&self, kind: &'static str) -> FilterError {
        let selector = self.selector.join(".");
        let operator = match self.test {
            _ if self.name().is_some() => return FilterError::Selector(selector),
            Test::Equals(_) => "`==`",
            Test::Contains(_) => "`contains`",
            Test::IsEmpty => "`is empty`",
            Test::Matches(_) => "`matches`",
        };
        FilterError::Kind {
            selector,
            operator,
            kind,
        }
    }

    /// Compiles `==` for a field whose values `parse` reads.
    fn equals<T: PartialEq + 'static>(
        self,
        kind: &'static str,
        parse: fn(&str) -> Option<T>,
    ) -> Compiled<T> {
        let (Test::Equals(text), None) = (&self.test, self.name()) else {
            return Err(self.error(kind));
        };
        let wanted = parse(text).ok_or_else(|| FilterError::Value {
            selector: self.selector.join("."),
            kind,
            value: text.clone(),
        })?;
        Ok(Box::new(move |own| (*own == wanted) != self.is_negated))
    }

    /// Compiles `is empty` and `contains` for a list or a map.
    fn collection<T: ?Sized + 'static>(
        self,
        kind: &'static str,
        is_empty: fn(&T) -> bool,
        contains: Option<Contains<T>>,
    ) -> Compiled<T> {
        let (error, is_negated) = (self.error(kind), self.is_negated);
        match (self.name().is_some(), self.test, contains) {
            (false, Test::IsEmpty, _) => Ok(Box::new(move |own| is_empty(own) != is_negated)),
            (false, Test::Contains(text), Some(contains)) => {
                Ok(Box::new(move |own| contains(own, &text) != is_negated))
            }
            _ => Err(error),
        }
    }

    /// The result for a map that lacks the key. go-bexpr lets `matches` pass too.
    const fn result_without_key(&self) -> bool {
        match self.test {
            Test::Matches(_) => true,
            Test::IsEmpty => !self.is_negated,
            Test::Equals(_) | Test::Contains(_) => self.is_negated,
        }
    }

    fn test_text(&self, own: &str) -> bool {
        match &self.test {
            Test::Equals(text) => own == text,
            Test::Contains(text) => own.contains(text),
            Test::IsEmpty => own.is_empty(),
            Test::Matches(pattern) => pattern.is_match(own),
        }
    }

    /// Tests stored JSON. An absent field has the zero value of its type, as in Go.
    fn test_json(&self, value: &Value, path: &[String]) -> bool {
        /// Absent lists have no item that could match.
        const LISTS: [&str; 3] = ["EnvoyExtensions", "Paths", "Upstreams"];
        if let Some((name, rest)) = path.split_first() {
            // The JSON is stored as it was sent, in any spelling of its names.
            let plain = |name: &str| name.replace('_', "").to_ascii_lowercase();
            let mut fields = value.as_object().into_iter().flatten();
            return match (value, fields.find(|(own, _)| plain(own) == plain(name))) {
                (Value::Array(items), _) => items.iter().any(|item| self.test_json(item, path)),
                (_, Some((_, inner))) => self.test_json(inner, rest),
                _ if LISTS.contains(&name.as_str()) && !rest.is_empty() => false,
                _ => self.test_json(&Value::Null, rest),
            };
        }
        let is_match = match (&self.test, value) {
            (_, Value::String(own)) => self.test_text(own),
            (Test::Equals(text), Value::Null) => matches!(text.as_str(), "" | "0" | "false"),
            (_, Value::Null) => self.test_text(""),
            (Test::Equals(text), Value::Bool(own)) => parse_switch(text) == Some(*own),
            (Test::Equals(text), Value::Number(own)) => text.parse().ok().as_ref() == Some(own),
            (Test::Contains(text), Value::Object(own)) => own.contains_key(text),
            (Test::Contains(text), Value::Array(own)) => own.iter().any(|item| item == text),
            (Test::IsEmpty, Value::Object(own)) => own.is_empty(),
            (Test::IsEmpty, Value::Array(own)) => own.is_empty(),
            _ => false,
        };
        is_match != self.is_negated
    }
}

pub fn text(it: Condition) -> Compiled<str> {
    if it.name().is_some() {
        return Err(it.error("a string"));
    }
    Ok(Box::new(move |own| it.test_text(own) != it.is_negated))
}

pub fn number(it: Condition) -> Compiled<i128> {
    it.equals("a number", |text| text.parse().ok())
}

pub(crate) fn boolean(it: Condition) -> Compiled<bool> {
    it.equals("a boolean", parse_switch)
}

pub(crate) fn texts(it: Condition) -> Compiled<[String]> {
    let contains = |own: &[String], text: &str| own.iter().any(|item| item == text);
    it.collection("a list", <[String]>::is_empty, Some(contains))
}

pub fn text_map(it: Condition) -> Compiled<BTreeMap<String, String>> {
    map(it, text)
}

/// A map whose values have the type that `value` compiles for.
pub(crate) fn map<V: Borrow<T> + 'static, T: ?Sized + 'static>(
    it: Condition,
    value: fn(Condition) -> Compiled<T>,
) -> Compiled<BTreeMap<String, V>> {
    let Some(key) = it.name().map(str::to_owned) else {
        return it.collection("a map", BTreeMap::is_empty, Some(BTreeMap::contains_key));
    };
    let (without_key, matches) = (it.result_without_key(), value(it.step())?);
    Ok(Box::new(move |own| {
        own.get(&key)
            .map_or(without_key, |value| matches(value.borrow()))
    }))
}

/// A list of objects. If the selector leads through the list, one matching item is enough.
pub(crate) fn list<T: 'static>(it: Condition, item: fn(Condition) -> Compiled<T>) -> Compiled<[T]> {
    if it.name().is_none() {
        return it.collection("a list", <[T]>::is_empty, None);
    }
    let matches = item(it)?;
    Ok(Box::new(move |own| own.iter().any(&matches)))
}

/// JSON that is stored as text. `paths` lists the valid selectors, separated by white space. One
/// that ends in `*` allows anything below it.
pub(crate) fn json(it: Condition, paths: &str) -> Compiled<str> {
    let path = it.selector.get(it.depth..).unwrap_or_default().to_vec();
    let dotted = path.join(".");
    let is_known = |known: &str| match known.strip_suffix(".*") {
        Some(known) => path.starts_with(&known.split('.').map(str::to_owned).collect::<Vec<_>>()),
        None => known == dotted,
    };
    if !paths.split_whitespace().any(is_known) {
        return Err(it.error("an object"));
    }
    Ok(Box::new(move |text| {
        it.test_json(&serde_json::from_str(text).unwrap_or_default(), &path)
    }))
}
