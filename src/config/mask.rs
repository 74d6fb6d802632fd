//! Masks credentials in strings that are shown.

/// The replacement for a secret.
pub(super) const HIDDEN: &str = "hidden";

/// Maximum length of a value in an error message, in characters.
const BRIEF_CHARS_MAX: usize = 100;

/// Redacts credentials as [`query`] does, then shortens the result to fit on a line.
pub(super) fn brief(text: &str) -> String {
    let shown = query(text);
    if shown.chars().count() <= BRIEF_CHARS_MAX {
        return shown;
    }
    let start: String = shown.chars().take(BRIEF_CHARS_MAX).collect();
    format!("{start}...")
}

/// Masks possible credentials in a `provider=...` string or any other string.
pub(super) fn query(text: &str) -> String {
    quorate_discovery::redact_as(&quorate_base::types::hide_secrets(text), HIDDEN)
}

/// Redacts credentials in the error message `why`. Each occurrence of `value` is replaced with a
/// redacted copy of `value`.
pub(super) fn phrase(why: &str, value: &str) -> String {
    let shown = query(value);
    if shown == value || value.is_empty() {
        return why.to_owned();
    }
    let quoted = |text: &str| format!("{text:?}").trim_matches('"').to_owned();
    why.replace(value, &shown)
        .replace(&quoted(value), &quoted(&shown))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn possible_credentials_are_masked() {
        let rows = [
            ("10.0.0.5:8301", "10.0.0.5:8301"),
            ("[2001:db8::1]:8301", "[2001:db8::1]:8301"),
            (
                "provider=static addrs=10.0.0.5 port=8301",
                "provider=static addrs=10.0.0.5 port=8301",
            ),
            (
                "provider=nobody TOKEN=\"a b\" b=c",
                "provider=nobody TOKEN=hidden hidden=hidden",
            ),
            (
                "provider=http bearer_token=\"never closed",
                "provider=http bearer_token=hidden hidden",
            ),
            ("https://u:p@host/a@b", "https://hidden@host/a@b"),
            ("a/b: c-d (e) token", "a/b: c-d (e) token"),
            (
                "secret_access_key s3 b=c",
                "secret_access_key hidden hidden=hidden",
            ),
            (
                "providr=http bearer_token=s3",
                "providr=hidden bearer_token=hidden",
            ),
            ("tag_key a", "tag_key a"),
        ];
        for (text, shown) in rows {
            assert_eq!(query(text), shown, "{text}");
        }
    }

    #[test]
    fn message_does_not_repeat_masked_value() {
        let value = "a\tprovider=x token=s3";
        let why = format!("{value:?} is no name, and {value} is none");
        assert!(!phrase(&why, value).contains("s3"));
        assert_eq!(phrase("\"a b\" is no name", "a b"), "\"a b\" is no name");
    }
}
