//! Environment variables, from the process or fixed.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;

/// The source of environment variables.
#[derive(Clone)]
pub enum Environment {
    /// The real process environment. Cloud SDKs may also use profiles, metadata services and
    /// proxies.
    Process,
    /// An isolated environment that contains only these variables. It also stops cloud SDKs from
    /// using the machine's profiles, metadata service and proxies.
    Fixed(BTreeMap<String, String>),
}

impl Environment {
    /// An environment with only these variables.
    pub fn fixed<'a>(variables: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let owned = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
        Self::Fixed(variables.into_iter().map(owned).collect())
    }

    /// The value of a variable; `None` if it is absent, empty or not UTF-8.
    pub fn value(&self, name: &str) -> Option<String> {
        let value = match self {
            Self::Process => std::env::var(name).ok(),
            Self::Fixed(variables) => variables.get(name).cloned(),
        };
        value.filter(|value| !value.is_empty())
    }

    /// Whether a variable is `true`, in upper or lower case.
    #[doc(hidden)]
    pub fn is_true(&self, name: &str) -> bool {
        let value = self.value(name);
        value.is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Whether requests to AWS must go to the endpoints that also have IPv6.
    ///
    /// This is for Quorate's agent. It is not promised, and may change in any release.
    #[doc(hidden)]
    pub fn wants_aws_dual_stack(&self) -> bool {
        self.is_true("AWS_USE_DUALSTACK_ENDPOINT")
    }

    /// All variables whose name and value are UTF-8, for child processes.
    pub fn all(&self) -> BTreeMap<String, String> {
        match self {
            Self::Process => {
                let text = |(name, value): (OsString, OsString)| {
                    Some((name.into_string().ok()?, value.into_string().ok()?))
                };
                std::env::vars_os().filter_map(text).collect()
            }
            Self::Fixed(variables) => variables.clone(),
        }
    }
}

impl fmt::Debug for Environment {
    /// Shows names only, because values may be secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Process => f.write_str("Process"),
            Self::Fixed(variables) => f.debug_set().entries(variables.keys()).finish(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_hides_values() {
        let environment = Environment::fixed([("AWS_SECRET_ACCESS_KEY", "hush")]);
        assert_eq!(format!("{environment:?}"), r#"{"AWS_SECRET_ACCESS_KEY"}"#);
    }

    #[test]
    fn empty_variable_is_absent() {
        let environment = Environment::fixed([("A", ""), ("B", "b")]);
        assert_eq!(environment.value("A"), None);
        assert_eq!(environment.value("B").as_deref(), Some("b"));
    }
}
