//! Suggests a correction for a misspelt name.

/// The most similar name; `None` if no name is similar.
///
/// Names are similar if at most a third of the letters have to be changed, added, removed or
/// swapped with a neighbour. That allows one typo in a short word, and two or three in a long one.
pub fn nearest<'n>(text: &str, names: impl IntoIterator<Item = &'n str>) -> Option<&'n str> {
    let bound = text.chars().count().div_ceil(3).min(3);
    names
        .into_iter()
        .map(|name| (strsim::osa_distance(text, name), name))
        .filter(|(distance, _)| *distance <= bound)
        .min()
        .map(|(_, name)| name)
}

/// The `retry_join` entry that replaces a block such as `retry_join_ec2` of early Consul versions,
/// or one of its flags.
pub fn replacing_join(name: &str) -> Option<&'static str> {
    let name = name.replace('-', "_");
    match name.strip_prefix("retry_join_")?.split(['_', '.']).next()? {
        "ec2" => Some("provider=aws ..."),
        "azure" => Some("provider=azure ..."),
        "gce" => Some("provider=gce ..."),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_similar_name_is_suggested() {
        let names = ["retry_join", "retry_max", "server"];
        assert_eq!(nearest("retry_jion", names), Some("retry_join"));
        assert_eq!(nearest("sever", names), Some("server"));
        assert_eq!(nearest("telemetry", names), None);
    }
}
