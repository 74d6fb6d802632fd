//! The writer, the bounds, and the properties behind the cases.

mod cases;

use proptest::prelude::*;

use super::{GrammarError, KEYS_MAX, Mistake, Pairs, Reading, TEXT_BYTES_MAX, read, write};

/// The pairs of a string, or its first violation of the grammar.
fn parse(text: &str) -> Result<Pairs, GrammarError> {
    let Reading { pairs, error } = read(text);
    match error {
        Some(error) => Err(error),
        None => Ok(pairs
            .into_iter()
            .map(|pair| (pair.key, pair.value))
            .collect()),
    }
}

fn written(pairs: &[(String, String)]) -> String {
    let mut text = String::new();
    let pairs = pairs.iter().map(|(key, value)| (&**key, &**value));
    write(&mut text, pairs).unwrap();
    text
}

#[test]
fn values_are_quoted_only_if_needed() {
    let rows = [
        ("a a", "b b", r#""a a"="b b""#),
        ("b", "name=vault", r#"b="name=vault""#),
        ("b", "é/+,(?|)", "b=é/+,(?|)"),
        ("a", "", r#"a="""#),
        ("", "v", r#"""=v"#),
        ("a", "x\ty\u{7}", r#"a="x\ty\u0007""#),
    ];
    for (key, value, wanted) in rows {
        assert_eq!(written(&[(key.to_owned(), value.to_owned())]), wanted);
    }
}

#[test]
fn text_length_limit_is_exact() {
    let longest = format!("a={}", "b".repeat(TEXT_BYTES_MAX - 2));
    assert!(parse(&longest).is_ok());
    // The bound falls into the middle of a character.
    let longer = format!("a={}é", "b".repeat(TEXT_BYTES_MAX - 3));
    let error = parse(&longer).unwrap_err();
    assert_eq!(error.at(), TEXT_BYTES_MAX - 1);
    let bytes = TEXT_BYTES_MAX + 1;
    assert_eq!(*error.mistake(), Mistake::TooLong { bytes });
}

#[test]
fn key_count_limit_is_exact() {
    let some = |count: usize| -> Vec<String> { (0..count).map(|n| format!("k{n}=v ")).collect() };
    let most = some(KEYS_MAX).concat();
    assert_eq!(parse(&most).unwrap().len(), KEYS_MAX);
    let error = parse(&some(KEYS_MAX + 1).concat()).unwrap_err();
    assert_eq!(*error.mistake(), Mistake::TooManyKeys);
    assert_eq!(error.at(), most.len());
}

#[test]
fn error_has_position_and_is_one_line() {
    let error = parse("é=1 x").unwrap_err();
    assert_eq!((error.at(), error.character()), (5, 5));
    assert_eq!(
        error.to_string(),
        "character 5: `x` has no `=`; a value with spaces needs double quotes"
    );
    let long = format!("\"a\\n\u{7}{}\" b", "b".repeat(1_000));
    let rendered = parse(&long).unwrap_err().to_string();
    assert!(
        rendered.starts_with("character 1: `abbb") && rendered.contains("bbb...`"),
        "{rendered}"
    );
    assert!(
        rendered.len() < 200 && !rendered.contains(char::is_control),
        "{rendered}"
    );
}

/// Texts of the characters that mean something, so that most of them come close to the grammar.
fn near() -> impl Strategy<Value = String> {
    r#"[ a="\\xuU01\t\né日]{0,40}"#
}

/// What holds for a reading of any text.
fn holds(text: &str) -> Result<(), TestCaseError> {
    let reading = read(text);
    let mut end = 0;
    for pair in &reading.pairs {
        // Places are in order, on characters, and hold what was read.
        prop_assert!(end <= pair.key_at.start && pair.key_at.end < pair.value_at.start);
        end = pair.value_at.end;
        // Another pair before and behind, since white space at the ends of a text is not read.
        let (key, value) = (pair.key_at.clone(), pair.value_at.clone());
        let (key, value) = (text.get(key).unwrap(), text.get(value).unwrap());
        let again = parse(&format!("first=1 {key}={value} last=2")).unwrap();
        let wanted = (pair.key.clone(), pair.value.clone());
        prop_assert_eq!(again.get(1), Some(&wanted));
    }
    if let Some(error) = reading.error {
        prop_assert!(text.is_char_boundary(error.at()) && error.at() >= end);
        let before = text.get(..error.at()).unwrap().chars().count();
        prop_assert_eq!(error.character(), before + 1);
    }
    Ok(())
}

proptest! {
    #[test]
    fn arbitrary_text_parses_or_has_error_position(text in any::<String>()) {
        holds(&text)?;
    }

    #[test]
    fn arbitrary_bytes_parse_or_have_error_position(
        bytes in proptest::collection::vec(any::<u8>(), 0..200)
    ) {
        holds(&String::from_utf8_lossy(&bytes))?;
    }

    #[test]
    fn near_valid_text_parses_or_has_error_position(text in near()) {
        holds(&text)?;
    }

    #[test]
    fn written_pairs_round_trip(
        pairs in proptest::collection::btree_map(any::<String>(), any::<String>(), 0..5)
    ) {
        let pairs: Vec<(String, String)> = pairs.into_iter().collect();
        prop_assert_eq!(parse(&written(&pairs)), Ok(pairs));
    }

    #[test]
    fn parsed_text_round_trips(text in near()) {
        if let Ok(pairs) = parse(&text) {
            prop_assert_eq!(parse(&written(&pairs)), Ok(pairs));
        }
    }

    #[test]
    fn unicode_escapes_round_trip(value in any::<String>()) {
        let escaped = value.chars().map(|c| format!("\\U{:08x}", u32::from(c)));
        let read = parse(&format!("a=\"{}\"", escaped.collect::<Vec<_>>().concat()));
        prop_assert_eq!(read, Ok(vec![("a".to_owned(), value)]));
    }
}
