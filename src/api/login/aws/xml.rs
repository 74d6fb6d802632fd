//! Reads the XML responses of STS and IAM.
//!
//! A value counts only at its exact path from the root, so XML that a service echoes inside
//! another response cannot pass for an identity.

use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::Event;

/// Maximum depth of elements. The responses have six levels.
const DEPTH_MAX: usize = 16;

/// The text of each element, with its path, in the order of the closing tags.
pub(super) struct Document(Vec<(String, String)>);

impl Document {
    pub(super) fn parse(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader::from_str(str::from_utf8(bytes).ok()?.trim());
        reader.config_mut().expand_empty_elements = true;
        let (mut path, mut text, mut elements) = (Vec::new(), String::new(), Vec::new());
        loop {
            match reader.read_event().ok()? {
                Event::Start(_second_root) if path.is_empty() && !elements.is_empty() => {
                    return None;
                }
                Event::Start(tag) if path.len() < DEPTH_MAX => {
                    path.push(tag.local_name().as_ref().to_owned());
                    text.clear();
                }
                // Text around the root would let XML that is echoed inside JSON pass for a document.
                Event::Text(part) if !path.is_empty() || part.trim().is_empty() => {
                    text.push_str(&part);
                }
                Event::GeneralRef(name) if !path.is_empty() => {
                    text.push_str(&unescape(&format!("&{};", &*name)).ok()?);
                }
                Event::End(_) => {
                    elements.push((path.join("/"), std::mem::take(&mut text)));
                    path.pop();
                }
                Event::Decl(_) => {}
                Event::Eof => return path.is_empty().then_some(Self(elements)),
                _ => return None,
            }
        }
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
