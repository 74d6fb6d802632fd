//! Reads the XML responses of STS and IAM.
//!
//! A value counts only at its exact path from the root, so XML that a service echoes inside
//! another response cannot pass for an identity.

use xmlparser::{ElementEnd, Token, Tokenizer};

/// Maximum depth of elements. The responses have six levels.
const DEPTH_MAX: usize = 16;

/// The text of each element, with its path, in the order of the closing tags.
pub(super) struct Document(Vec<(String, String)>);

impl Document {
    pub(super) fn parse(bytes: &[u8]) -> Option<Self> {
        let (mut path, mut text, mut elements) = (Vec::new(), "", Vec::new());
        for token in Tokenizer::from(str::from_utf8(bytes).ok()?.trim()) {
            match token.ok()? {
                Token::ElementStart { local, .. } if path.len() < DEPTH_MAX => {
                    path.push(local.as_str());
                    text = "";
                }
                Token::Text { text: inside } => text = inside.as_str(),
                Token::ElementEnd {
                    end: ElementEnd::Open,
                    ..
                }
                | Token::Attribute { .. }
                | Token::Declaration { .. } => {}
                Token::ElementEnd { .. } => {
                    elements.push((path.join("/"), unescape(std::mem::take(&mut text))));
                    path.pop()?;
                }
                _ => return None,
            }
        }
        path.is_empty().then_some(Self(elements))
    }

    pub(super) fn all(&self, path: &str) -> Vec<&str> {
        let elements = self.0.iter().filter(|(own, _)| own == path);
        elements.map(|(_, text)| text.as_str()).collect()
    }

    /// The text at `path`, if there is exactly one such element.
    pub(super) fn one(&self, path: &str) -> Option<&str> {
        match self.all(path)[..] {
            [text] => Some(text),
            _ => None,
        }
    }
}

fn unescape(text: &str) -> String {
    let entities = [
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&quot;", "\""),
        ("&apos;", "'"),
        ("&amp;", "&"),
    ];
    let replace = |text: String, (entity, plain)| text.replace(entity, plain);
    entities.into_iter().fold(text.to_owned(), replace)
}
