//! Decodes text files that were saved with any editor.
//!
//! Windows editors may add a byte order mark, save as UTF-16, or end lines with `\r\n`. The
//! encoding is never guessed: a file without a byte order mark must be UTF-8.

/// The bytes are no text. The message continues a sentence that begins with their source.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("is not UTF-8, nor UTF-16 with a byte order mark; save it as UTF-8")]
pub struct TextError;

/// Decodes text. In the result, every line ends with `\n`, and there is no byte order mark.
///
/// # Errors
/// The encoding is another one, or the text is damaged.
pub fn decode_text(bytes: &[u8]) -> Result<String, TextError> {
    let (text, _encoding, is_damaged) = encoding_rs::UTF_8.decode(bytes);
    if is_damaged {
        return Err(TextError);
    }
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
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
    fn other_encoding_or_damaged_text_is_an_error() {
        for bytes in [&b"c = \"\xe9\""[..], b"\xff\xfea\0b", b"\xff\xfe\x00\xd8"] {
            assert_eq!(decode_text(bytes), Err(TextError), "{bytes:?}");
        }
    }
}
