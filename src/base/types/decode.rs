//! Decodes JSON and base64 as leniently as Go's standard library, on which Consul's users rely.

use base64::Engine as _;
use base64::engine::{GeneralPurpose, general_purpose};
use serde_json::Value;

/// Decodes the first JSON value of `bytes`, or null if there is none. Text after the value is
/// ignored. Invalid UTF-8 and unpaired surrogates, as in output that was cut off, become U+FFFD.
pub fn json(bytes: &[u8]) -> serde_json::Result<Value> {
    let first = |bytes: &[u8]| {
        let mut values = serde_json::Deserializer::from_slice(bytes).into_iter();
        values.next().unwrap_or(Ok(Value::Null))
    };
    first(bytes).or_else(|_invalid| first(repair(&String::from_utf8_lossy(bytes)).as_bytes()))
}

/// Replaces the escapes of unpaired surrogates.
fn repair(mut rest: &str) -> String {
    let unit = |text: &str| u16::from_str_radix(text.strip_prefix("\\u")?.get(..4)?, 16).ok();
    let mut repaired = String::with_capacity(rest.len());
    while let Some((before, escape)) = rest.find('\\').and_then(|at| rest.split_at_checked(at)) {
        repaired.push_str(before);
        let (len, replacement) = match (unit(escape), escape.get(6..).and_then(unit)) {
            (Some(0xD800..=0xDBFF), Some(0xDC00..=0xDFFF)) => (12, None),
            (Some(0xD800..=0xDFFF), _) => (6, Some("\\ufffd")),
            _ => (2, None),
        };
        let (escape, after) = escape.split_at_checked(len).unwrap_or((escape, ""));
        repaired.push_str(replacement.unwrap_or(escape));
        rest = after;
    }
    repaired + rest
}

/// Decodes base64 that may have line breaks, as the program `base64` writes them.
pub fn base64(text: &str) -> Result<Vec<u8>, base64::DecodeError> {
    const ENGINE: GeneralPurpose = GeneralPurpose::new(
        &base64::alphabet::STANDARD,
        general_purpose::PAD.with_decode_allow_trailing_bits(true),
    );
    ENGINE.decode(text.replace(['\r', '\n'], ""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_with_broken_characters_or_trailing_text_is_decoded() {
        let rows: [(&[u8], &str); 5] = [
            (b"[\"caf\xe9\"]", "caf\u{fffd}"),
            (br#"["\ud83d"]"#, "\u{fffd}"),
            (
                br#"["\ude00\ud83d\ude00\\ud83d"]"#,
                "\u{fffd}\u{1f600}\\ud83d",
            ),
            (br#"["a"],"#, "a"),
            (br#"["a"]]"#, "a"),
        ];
        for (bytes, text) in rows {
            assert_eq!(json(bytes).unwrap()[0], text);
        }
        assert_eq!(json(b" \n").unwrap(), Value::Null);
        for invalid in ["{", "[\"\\", "[\"\\é\"]"] {
            assert!(json(invalid.as_bytes()).is_err(), "{invalid}");
        }
    }

    #[test]
    fn base64_with_line_breaks_is_decoded() {
        assert_eq!(base64("eHh4\r\neB==\n").unwrap(), b"xxxx");
        assert!(base64("eA").is_err());
    }
}
