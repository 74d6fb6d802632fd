//! Recognises secrets by their form, so that no message quotes one that was given in the wrong
//! place, such as the text of a file in place of its path.

use super::join_token::PREFIX;

/// The shortest part of a secret that is hidden, in characters. A gossip key has at least 24.
const PART_MIN: usize = 20;

/// Whether the text holds the secret file, also in base64, or a join token.
pub fn holds_cluster_secret(text: &str) -> bool {
    holds_secret_file(text) || words(text).any(is_join_token)
}

/// Whether a text that should be a path is a secret instead.
pub fn is_secret(text: &str) -> bool {
    holds_cluster_secret(text) || holds_private_key(text) || is_gossip_key(text.trim())
}

/// Replaces the secrets in a message, also where they are quoted or escaped.
pub fn hide_secrets(text: &str) -> String {
    let holds_file = holds_secret_file(text) || holds_private_key(text);
    let is_hidden = |word: &&str| holds_file && word.len() >= PART_MIN || is_join_token(word);
    // A key may follow `name=`.
    let keys = words(text).flat_map(|it| [it, it.split_once('=').unwrap_or_default().1]);
    let keys = keys
        .map(|it| it.trim_end_matches('.'))
        .filter(|it| is_gossip_key(it));
    let secrets = words(text).filter(is_hidden).chain(keys);
    secrets.fold(text.to_owned(), |text, it| text.replace(it, "hidden"))
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_ascii_alphanumeric() && !"+/=-_.".contains(c))
}

fn holds_secret_file(text: &str) -> bool {
    // The second is how the file begins in base64.
    text.contains("\"ca_key") && text.contains("-----BEGIN") || text.contains("ewogICJ2ZXJzaW9u")
}

fn holds_private_key(text: &str) -> bool {
    text.contains("PRIVATE KEY-----") && text.contains("-----END")
}

fn is_join_token(word: &str) -> bool {
    word.split_once(PREFIX)
        .is_some_and(|(_, rest)| rest.len() >= PART_MIN)
}

/// Whether the word is 16, 24 or 32 bytes in base64.
fn is_gossip_key(word: &str) -> bool {
    let digits = word.trim_end_matches('=');
    let count = |is: fn(&u8) -> bool| digits.bytes().filter(is).count();
    let has_form = match (digits.len(), word.len()) {
        (22, 24) | (43, 44) => true,
        // Without padding, only the mix of cases tells a key from a path or an id. A random key
        // has 13 letters of each, and fewer than 5 in one of 1,000 cases.
        (32, 32) => count(u8::is_ascii_uppercase).min(count(u8::is_ascii_lowercase)) >= 5,
        _ => false,
    };
    has_form && count(|it| it.is_ascii_alphanumeric() || b"+/".contains(it)) == digits.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordinary_text_is_no_secret() {
        for text in [
            "/etc/consul.d/secrets/clusterkey",
            "quorate-join-1.token",
            "0123456789abcdef0123456789abcdef",
            "/etc/consul.d/server.key has no key (-----BEGIN PRIVATE KEY-----)",
        ] {
            assert!(!is_secret(text), "{text}");
            assert_eq!(hide_secrets(text), text);
        }
    }
}
