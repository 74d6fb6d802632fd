//! The keys of `provider=scaleway`, and the zones that they select.
//!
//! This module does no I/O.

use crate::Key;

/// Provider-specific query keys, sorted by name.
pub(super) const KEYS: &[Key] = &[
    Key::optional("organization", "no effect: the token belongs to one organization"),
    Key::optional("project", "id of the project; default: all that the token may read")
        .variable("SCW_DEFAULT_PROJECT_ID"),
    Key::optional(
        "region",
        "region, all of whose zones are searched, such as `fr-par`; `par1` and `ams1` are the first zones of Paris and Amsterdam; default: this instance's region, else `par1`",
    )
    .variable("SCW_DEFAULT_REGION")
    .checked(check_region),
    Key::optional("tag_name", "tag of the instances; default: every instance")
        .checked(check_tag),
    Key::secret("token", "secret key").variable("SCW_SECRET_KEY"),
    Key::optional("token_file", "file with the key; read again for each lookup"),
    Key::optional(
        "zone",
        "zones, separated by commas, such as `fr-par-1,fr-par-2`; overrides `region`",
    )
    .checked(check_zones),
];

/// The default zone of go-discover.
pub(super) const DEFAULT_ZONE: &str = "fr-par-1";

/// The known regions, each with its number of zones (from `scw/locality.go` in scaleway-sdk-go,
/// accessed in 2026). Zones added since then can be selected with `zone=`.
const REGIONS: [(&str, u8); 4] = [("fr-par", 3), ("it-mil", 1), ("nl-ams", 3), ("pl-waw", 3)];

/// The legacy region names that go-discover uses, and the single zone that each stands for.
const OLD: [(&str, &str); 2] = [("ams1", "nl-ams-1"), ("par1", "fr-par-1")];

/// The selected zones; `None` if the query names none.
pub(super) fn zones(zone: Option<&str>, region: Option<&str>) -> Option<Vec<String>> {
    if let Some(list) = zone {
        return Some(list.split(',').map(|one| one.trim().to_owned()).collect());
    }
    let region = region?;
    if let Some((_, zone)) = OLD.iter().find(|(old, _)| *old == region) {
        return Some(vec![(*zone).to_owned()]);
    }
    let known = REGIONS.iter().find(|(known, _)| *known == region);
    let count = known.map_or(1, |(_, count)| *count);
    Some((1..=count).map(|n| format!("{region}-{n}")).collect())
}

/// Whether the zones of a region are known.
pub(super) fn is_known(region: &str) -> bool {
    REGIONS.iter().any(|(name, _)| *name == region) || OLD.iter().any(|(name, _)| *name == region)
}

fn check_region(text: &str) -> Result<(), String> {
    is_known(text).ok_or_else(|| format!(
        "must be one of fr-par, it-mil, nl-ams, pl-waw, par1, ams1, not `{text}`; for another region, list its zones in `zone`"
    ))
}

fn check_zones(list: &str) -> Result<(), String> {
    let is_name = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let is_zone = |text: &str| text.split('-').count() == 3 && text.chars().all(is_name);
    match list.split(',').map(str::trim).find(|zone| !is_zone(zone)) {
        Some(wrong) => Err(format!("must list zones such as `fr-par-1`, not `{wrong}`")),
        None => Ok(()),
    }
}

/// Rejects a tag that contains a comma, because the API uses commas to separate tags.
fn check_tag(text: &str) -> Result<(), String> {
    if text.contains(',') {
        return Err("must be a single tag, without a comma".to_owned());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn region_expands_to_zones() {
        let rows = [
            ((None, None), None),
            ((None, Some("par1")), Some("fr-par-1")),
            ((None, Some("ams1")), Some("nl-ams-1")),
            ((None, Some("pl-waw")), Some("pl-waw-1 pl-waw-2 pl-waw-3")),
            (
                (Some("xx-new-1, fr-par-2"), Some("par1")),
                Some("xx-new-1 fr-par-2"),
            ),
        ];
        for ((zone, region), wanted) in rows {
            let found = zones(zone, region).map(|zones| zones.join(" "));
            assert_eq!(found.as_deref(), wanted, "{zone:?} {region:?}");
        }
    }
}
