//! Parses the spellings of true and false that Consul accepts in flags, files and requests.

/// Parses a boolean like Go's `strconv.ParseBool`; `None` for other words.
pub fn parse_switch(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}
