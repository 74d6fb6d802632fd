//! Decodes text files that were saved with any editor.
//!
//! Windows editors may add a byte-order mark, save as UTF-16, or end lines with `\r\n`. The
//! encoding is never guessed: a file without a byte-order mark must be UTF-8. Errors are sentence
//! fragments, which the caller prefixes with the file's name.

use std::fmt;

/// The file is not text in a supported encoding.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TextError {
    /// What is wrong with the file's encoding, and how to fix it.
    pub why: &'static str,
    /// The number of the offending line, counted from 1, if it is known.
    pub line: Option<usize>,
}

impl fmt::Display for TextError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.why)?;
        match self.line {
            Some(line) => write!(f, " (line {line})"),
            None => Ok(()),
        }
    }
}

impl std::error::Error for TextError {}

/// Decodes UTF-8 or UTF-16 text. UTF-16 requires a byte-order mark. In the result, every line ends
/// with `\n`, and there is no byte-order mark.
///
/// # Errors
/// The encoding is another one, or the text is damaged.
pub fn decode_text(bytes: &[u8]) -> Result<String, TextError> {
    let fail = |why| Err(TextError { why, line: None });
    let text = match bytes {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
            return fail("is UTF-32; save it as UTF-8");
        }
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes)?,
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes)?,
        [0xef, 0xbb, 0xbf, rest @ ..] => utf8(rest)?,
        [0, _, ..] | [_, 0, ..] => {
            return fail("looks like UTF-16 without a byte-order mark; save it as UTF-8");
        }
        _ => utf8(bytes)?,
    };
    Ok(if text.contains('\r') {
        text.replace("\r\n", "\n").replace('\r', "\n")
    } else {
        text
    })
}

/// Whether the bytes begin with a byte-order mark.
pub(crate) const fn is_marked(bytes: &[u8]) -> bool {
    matches!(
        bytes,
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0xef, 0xbb, 0xbf, ..]
    )
}

fn utf8(bytes: &[u8]) -> Result<String, TextError> {
    let text = std::str::from_utf8(bytes);
    let text = text.map_err(|error| {
        let good = bytes.iter().take(error.valid_up_to());
        TextError {
            why: "is not UTF-8, perhaps an older encoding such as Windows-1252; save it as UTF-8",
            line: Some(good.filter(|byte| **byte == b'\n').count() + 1),
        }
    })?;
    Ok(text.to_owned())
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, TextError> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let text: Result<String, _> =
        char::decode_utf16(pairs.iter().map(|pair| unit(*pair))).collect();
    match text {
        Ok(text) if rest.is_empty() => Ok(text),
        _ => Err(TextError {
            why: "is damaged UTF-16; save it as UTF-8",
            line: None,
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "a = \"é\"\nb = 1\n";

    fn utf16_bytes(mark: [u8; 2], unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        let units = TEXT.encode_utf16().flat_map(unit);
        mark.into_iter().chain(units).collect()
    }

    #[test]
    fn all_encodings_decode_to_same_text() {
        let saved = [
            TEXT.as_bytes().to_vec(),
            [b"\xef\xbb\xbf", TEXT.as_bytes()].concat(),
            utf16_bytes([0xff, 0xfe], u16::to_le_bytes),
            utf16_bytes([0xfe, 0xff], u16::to_be_bytes),
            TEXT.replace('\n', "\r\n").into_bytes(),
            TEXT.replace('\n', "\r").into_bytes(),
        ];
        for bytes in saved {
            assert_eq!(decode_text(&bytes).as_deref(), Ok(TEXT), "{bytes:?}");
        }
        assert_eq!(decode_text(b"").as_deref(), Ok(""));
    }

    #[test]
    fn unsupported_encoding_is_named() {
        let rows: [(&[u8], &str); 5] = [
            (b"a\nb\nc = \"\xe9\"", "is not UTF-8, perhaps"),
            (b"{\0\"\0", "looks like UTF-16 without a byte-order mark"),
            (b"\xff\xfe\0\0a\0\0\0", "is UTF-32"),
            (b"\xff\xfea\0b", "is damaged UTF-16"),
            (b"\xff\xfe\x00\xd8", "is damaged UTF-16"),
        ];
        for (bytes, wanted) in rows {
            let told = decode_text(bytes).unwrap_err().to_string();
            assert!(told.starts_with(wanted), "{told}");
        }
        assert!(
            decode_text(rows[0].0)
                .unwrap_err()
                .to_string()
                .ends_with("(line 3)")
        );
    }
}
