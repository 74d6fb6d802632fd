//! Scans free text for possible secrets: the credentials and query values of URLs, and whatever
//! follows a word such as `token=`.
//!
//! This module does no I/O. If the text is ambiguous, the scan errs on the side of hiding more.

use std::ops::Range;

/// Records where the URLs in a string are, and which parts of them must be redacted.
#[derive(Debug, Default)]
pub(super) struct Urls {
    /// The byte range of each URL, excluding the scheme before `://`.
    spans: Vec<Range<usize>>,
    /// The byte ranges to redact in the URLs: `user:password`, query parameter values and
    /// fragments.
    pub(super) masks: Vec<Range<usize>>,
}

impl Urls {
    /// Finds the URLs in `text` by searching for `://`. If `://` does not occur, treats all of
    /// `text` as a URL without a scheme, such as `user:password@host`.
    pub(super) fn find(text: &str) -> Self {
        let mut urls = Self::default();
        let mut from = 0;
        while let Some(at) = text.get(from..).and_then(|rest| rest.find("://")) {
            let start = from + at + "://".len();
            let rest = text.get(start..).unwrap_or_default();
            let is_end = |c: char| c.is_whitespace() || c == '"' || c == '\'';
            let end = start + rest.find(is_end).unwrap_or(rest.len());
            urls.spans.push(from + at..end);
            urls.add_masks(text, start..end, true);
            from = end;
        }
        if urls.spans.is_empty() {
            urls.add_masks(text, 0..text.len(), false);
        }
        urls
    }

    /// Whether the byte offset `at` is inside a URL.
    pub(super) fn contains(&self, at: usize) -> bool {
        self.spans.iter().any(|span| span.contains(&at))
    }

    /// Whether a part of the range is inside a URL.
    pub(super) fn overlap(&self, range: &Range<usize>) -> bool {
        self.contains(range.start) || self.spans.iter().any(|span| range.contains(&span.start))
    }

    fn add_masks(&mut self, text: &str, span: Range<usize>, has_scheme: bool) {
        let url = text.get(span.clone()).unwrap_or_default();
        let userinfo_len = userinfo_len(url, has_scheme);
        if userinfo_len > 0 {
            self.masks.push(span.start..span.start + userinfo_len);
        }
        let rest = url.get(userinfo_len..).unwrap_or_default();
        let (rest, fragment) = match rest.split_once('#') {
            Some((rest, fragment)) if has_scheme => (rest, fragment),
            _ => (rest, ""),
        };
        if !fragment.is_empty() {
            self.masks.push(span.end - fragment.len()..span.end);
        }
        let Some((before, query)) = rest.split_once('?') else {
            return;
        };
        let mut at = span.start + userinfo_len + before.len() + 1;
        for pair in query.split(['&', ';']) {
            let name = match pair.split_once('=') {
                Some((name, _)) => name.len() + 1,
                None if has_scheme => 0,
                None => pair.len(),
            };
            self.masks.push(at + name..at + pair.len());
            at += pair.len() + 1;
        }
    }
}

/// Returns the length of the leading `user:password` in `url` (RFC 3986, section 3.2.1), or 0 if
/// there is none. The caller has already removed the scheme.
///
/// The password may contain unescaped characters. `user:pa/ss@host` looks like `host:port/path`,
/// but `pa` is not a number, so everything before the `@` counts as credentials.
fn userinfo_len(url: &str, has_scheme: bool) -> usize {
    let end = url.find(['/', '?', '#']).unwrap_or(url.len());
    let authority = url.get(..end).unwrap_or_default();
    let port = authority.rsplit_once(':').map_or("", |(_, port)| port);
    let is_port = port.bytes().all(|c| c.is_ascii_digit()) || authority.ends_with(']');
    let position = match authority.rfind('@') {
        Some(at) => (has_scheme || authority.contains(':')).then_some(at),
        None => url.rfind('@').filter(|_| !is_port),
    };
    position.unwrap_or(0)
}

/// Finds the first word that introduces a secret, as in `token=...`, `token: ...` or `--token ...`.
/// Returns the byte offset after that word. Ignores words inside URLs.
pub(super) fn after_secret_name(
    text: &str,
    urls: &Urls,
    is_secret: impl Fn(&str) -> bool,
) -> Option<usize> {
    let is_part = |c: char| c.is_alphanumeric() || c == '_' || c == '-';
    let mut start = 0;
    for (at, c) in text.char_indices() {
        if is_part(c) {
            continue;
        }
        let word = text.get(start..at).unwrap_or_default();
        let is_separator = matches!(c, '=' | ':') || (c.is_whitespace() && word.starts_with('-'));
        let name = word.trim_start_matches('-').replace('-', "_");
        if is_separator && !urls.contains(at) && is_secret(&name) {
            return Some(at + c.len_utf8());
        }
        start = at + c.len_utf8();
    }
    None
}

/// Sorts ranges, merges those that overlap, and removes empty ones.
pub(super) fn merged(mut masks: Vec<Range<usize>>) -> Vec<Range<usize>> {
    masks.retain(|mask| !mask.is_empty());
    masks.sort_by_key(|mask| mask.start);
    let mut disjoint: Vec<Range<usize>> = Vec::with_capacity(masks.len());
    for mask in masks {
        match disjoint.last_mut() {
            Some(last) if mask.start < last.end => last.end = last.end.max(mask.end),
            _ => disjoint.push(mask),
        }
    }
    disjoint
}

/// Replaces each range of a string by the mask. The ranges are in order and do not overlap.
pub(super) fn replaced(text: &str, masks: &[Range<usize>], mask: &str) -> String {
    let mut rendered = String::with_capacity(text.len());
    let mut from = 0;
    for range in masks {
        rendered.push_str(text.get(from..range.start).unwrap_or_default());
        rendered.push_str(mask);
        from = range.end;
    }
    rendered.push_str(text.get(from..).unwrap_or_default());
    rendered
}

/// A piece of text delimited by whitespace or `=`. For example, `a=b c` has three words.
pub(super) struct Word<'a> {
    /// The word without surrounding quotes.
    pub(super) text: &'a str,
    pub(super) at: Range<usize>,
    /// Whether `=` follows.
    pub(super) is_key: bool,
}

pub(super) fn words(text: &str) -> impl Iterator<Item = Word<'_>> {
    let is_separator = |c: char| c == '=' || c.is_whitespace();
    let mut rest = text;
    std::iter::from_fn(move || {
        rest = rest.trim_start_matches(is_separator);
        let (word, after) = rest.split_at(rest.find(is_separator).unwrap_or(rest.len()));
        let at = text.len() - rest.len()..text.len() - after.len();
        rest = after;
        let (text, is_key) = (word.trim_matches('"'), after.trim_start().starts_with('='));
        (!word.is_empty()).then_some(Word { text, at, is_key })
    })
}
