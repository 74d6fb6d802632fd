//! Lists of names in messages for operators.

/// Maximum number of names listed in a message. The rest appear as "N more".
const NAMES_SHOWN: usize = 8;

/// Joins the first `NAMES_SHOWN` items with commas, followed by "N more" for the rest.
pub fn short_list(items: impl IntoIterator<Item = impl ToString>) -> String {
    let mut items = items.into_iter().map(|item| item.to_string());
    let mut shown: Vec<String> = items.by_ref().take(NAMES_SHOWN).collect();
    let more = items.count();
    if more > 0 {
        shown.push(format!("{more} more"));
    }
    shown.join(", ")
}

/// Formats the items and puts `separator` between them.
pub fn join_with(items: impl Iterator<Item = impl ToString>, separator: &str) -> String {
    let texts: Vec<String> = items.map(|item| item.to_string()).collect();
    texts.join(separator)
}
