//! The gossip encryption key, wrapped so that it is not printed, and the servers' secret file.

use std::fmt;
use std::path::PathBuf;

use base64::engine::{GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine as _, alphabet};
use quorate_pki::ClusterSecret;

/// Where a server finds its secret file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SecretConfig {
    pub file: Option<PathBuf>,
    pub command: SecretCommand,
    /// `secure_join.secret`. A starting agent fills it in from the other two.
    pub content: Option<ClusterSecret>,
}

/// A program and its arguments, which may hold the credentials of a secret store.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct SecretCommand(pub Vec<String>);

impl SecretCommand {
    /// The program. It is hidden too if it looks like a whole command line.
    pub fn shown(&self) -> &str {
        let program = self
            .0
            .first()
            .filter(|it| !it.contains([' ', '\t', '\n', '=']));
        program.map_or(super::mask::HIDDEN, String::as_str)
    }
}

impl fmt::Debug for SecretCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretCommand(hidden)")
    }
}

impl SecretConfig {
    pub fn is_set(&self) -> bool {
        self.sources() > 0
    }

    pub(super) fn sources(&self) -> usize {
        let given = [
            self.file.is_some(),
            !self.command.0.is_empty(),
            self.content.is_some(),
        ];
        given.into_iter().filter(|is_given| *is_given).count()
    }
}

/// A base64 decoder that ignores nonzero trailing bits, as Go's decoder does.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true),
);

/// The gossip key: 16, 24 or 32 bytes.
#[derive(Clone, PartialEq, Eq)]
pub struct GossipKey(Vec<u8>);

impl GossipKey {
    /// The bytes of the key.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Parses a key in base64.
    ///
    /// # Errors
    /// Fails if the encoding or length is invalid. The message never includes any part of the key.
    pub fn parse(text: &str) -> Result<Self, String> {
        const HOW: &str = "generate one with `quorate keygen`";
        let text: String = text.split_whitespace().collect();
        let bytes = BASE64.decode(text);
        let bytes = bytes.map_err(|_shows_the_key| format!("is not base64; {HOW}"))?;
        match bytes.len() {
            16 | 24 | 32 => Ok(Self(bytes)),
            len => Err(format!(
                "is {len} bytes long, but must be 16, 24 or 32; {HOW}"
            )),
        }
    }
}

impl fmt::Debug for GossipKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("GossipKey(hidden)")
    }
}

#[cfg(test)]
mod tests {
    use base64::engine::general_purpose::STANDARD;

    use super::*;

    #[test]
    fn key_length_must_be_16_24_or_32() {
        for (len, wanted) in [
            (0, None),
            (15, None),
            (16, Some(16)),
            (24, Some(24)),
            (32, Some(32)),
        ] {
            let text = STANDARD.encode(vec![7; len]);
            let key = GossipKey::parse(&text).ok();
            assert_eq!(key.map(|key| key.as_bytes().len()), wanted, "{len}");
        }
    }

    #[test]
    fn base64_is_lenient_as_in_go() {
        let key = GossipKey::parse("MDEyMzQ1Njc4OWFiY2RlZg==").unwrap();
        for text in [
            "MDEyMzQ1Njc4OWFiY2RlZn==",
            " MDEyMzQ1Njc4\r\nOWFiY2RlZg==\n",
        ] {
            assert_eq!(GossipKey::parse(text).as_ref(), Ok(&key), "{text}");
        }
    }

    #[test]
    fn key_is_hidden_in_debug_and_errors() {
        let text = STANDARD.encode([65; 32]);
        let key = GossipKey::parse(&text).unwrap();
        assert_eq!(format!("{key:?}"), "GossipKey(hidden)");
        assert!(
            !GossipKey::parse("hunter2!")
                .unwrap_err()
                .contains("hunter2")
        );
    }
}
