//! The text of a join token: a secret, and the pin of the CA that signs the servers.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;

/// Lets scanners for secrets recognise a token, and leaves room for another format.
pub(super) const PREFIX: &str = "quorate-join-1.";

#[derive(Clone, PartialEq, Eq)]
pub struct JoinTokenText {
    pub secret: [u8; 32],
    /// The SHA-256 digest of the CA's certificate.
    pub pin: [u8; 32],
}

impl JoinTokenText {
    /// How the secret of a join token begins. A lasting token has the same form without this mark. So
    /// servers can give the right advice for a token that they do not know.
    const MARK: [u8; 4] = *b"once";

    /// Makes the secret of a join token from random bytes.
    pub fn mark(mut secret: [u8; 32]) -> [u8; 32] {
        for (byte, mark) in secret.iter_mut().zip(Self::MARK) {
            *byte = mark;
        }
        secret
    }

    pub fn is_marked(secret: &[u8; 32]) -> bool {
        secret.starts_with(&Self::MARK)
    }

    pub fn reveal(&self) -> String {
        let [secret, pin] = [self.secret, self.pin].map(|part| BASE64.encode(part));
        format!("{PREFIX}{secret}.{pin}")
    }
}

impl FromStr for JoinTokenText {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let decode = |part: &str| BASE64.decode(part).ok()?.try_into().ok();
        let parse = || {
            // A variable or a setting may have been filled from a file, with its byte order mark.
            let text = quorate_discovery::decode_text(text.as_bytes()).ok()?;
            let (secret, pin) = text.trim().strip_prefix(PREFIX)?.split_once('.')?;
            Some(Self {
                secret: decode(secret)?,
                pin: decode(pin)?,
            })
        };
        parse().ok_or(
            "is not a join token; create one with `quorate secure-join token create`, or copy \
             the whole lasting token",
        )
    }
}

impl fmt::Debug for JoinTokenText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JoinToken(hidden)")
    }
}
