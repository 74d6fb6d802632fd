//! Sizes in bytes, as people read and write them.

/// The units, the largest first, with the powers of two that they stand for.
const UNITS: [(&str, u32); 4] = [("TiB", 40), ("GiB", 30), ("MiB", 20), ("KiB", 10)];

/// A size such as `512 B` or `1.5 GiB`.
pub fn format(bytes: usize) -> String {
    match UNITS.into_iter().find(|(_, power)| bytes >> power > 0) {
        Some((unit, power)) => {
            let tenths = ((bytes % (1 << power)) * 10) >> power;
            format!("{}.{tenths} {unit}", bytes >> power)
        }
        None => format!("{bytes} B"),
    }
}

/// Reads a whole number of bytes, or of a unit such as `MiB`. `MB` and `M` mean the same.
pub fn parse(text: &str) -> Option<usize> {
    let digits = text.find(|it: char| !it.is_ascii_digit());
    let (number, unit) = text.split_at_checked(digits.unwrap_or(text.len()))?;
    let unit = unit.trim().to_ascii_uppercase();
    let power = match unit.trim_end_matches(['I', 'B']) {
        "" => 0,
        letter => UNITS.iter().find(|it| it.0.get(..1) == Some(letter))?.1,
    };
    number.parse::<usize>().ok()?.checked_mul(1 << power)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_and_shown_in_powers_of_two() {
        for (text, shown) in [
            ("17", "17 B"),
            ("1536 MiB", "1.5 GiB"),
            ("2g", "2.0 GiB"),
            ("8MB", "8.0 MiB"),
        ] {
            assert_eq!(format(parse(text).unwrap()), shown);
        }
        for text in ["", "MiB", "-1", "1.5GiB", "1 parsec", "99999999999TiB"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
