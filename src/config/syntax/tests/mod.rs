//! The three formats: valid texts, errors and their positions.

mod properties;

use super::{DEPTH_MAX, Entry, Format, Tree};

/// A tree as text similar to JSON, without positions.
fn render(tree: &Tree) -> String {
    match tree {
        Tree::Null => "null".to_owned(),
        Tree::Bool(value) => value.to_string(),
        Tree::Integer(value) => value.to_string(),
        Tree::Float(value) => format!("{value:?}"),
        Tree::Text(value) => format!("{value:?}"),
        Tree::List(items) => {
            let items: Vec<_> = items.iter().map(|(_, item)| render(item)).collect();
            format!("[{}]", items.join(" "))
        }
        Tree::Block(entries) => format!("{{{}}}", render_all(entries)),
    }
}

fn render_all(entries: &[Entry]) -> String {
    let pair = |entry: &Entry| format!("{}={}", entry.key, render(&entry.value));
    entries.iter().map(pair).collect::<Vec<_>>().join(" ")
}

fn read(format: Format, text: &str) -> String {
    match format.parse(text) {
        Ok(entries) => render_all(&entries),
        Err(error) => format!("{}:{} {}", error.pos.line, error.pos.column, error.why),
    }
}

/// Each row has a text and the expected result.
fn check(format: Format, rows: &[(&str, &str)]) {
    for (text, wanted) in rows {
        assert_eq!(read(format, text), *wanted, "{text}");
    }
}

#[test]
fn hcl_accepts_version_1_syntax() {
    check(
        Format::Hcl,
        &[
            (
                "ports { http = 8500 grpc = 8502 }",
                "ports={http=8500 grpc=8502}",
            ),
            ("ports { http = 1, dns = 2 }", "ports={http=1 dns=2}"),
            (
                "connect { sidecar_service {} }",
                "connect={sidecar_service={}}",
            ),
            ("a { b { c = 1 } d = 2 }", "a={b={c=1} d=2}"),
            ("\"server\" = true", "server=true"),
            ("\"ports\" { \"http\" = 1 }", "ports={http=1}"),
            ("a = 1 b = 2", "a=1 b=2"),
            ("a = { b = 1 c = 2 }", "a={b=1 c=2}"),
            ("a = [{ b = 1 c = 2 } , {}]", "a=[{b=1 c=2} {}]"),
            ("a = 0x1F", "a=31"),
            ("ports.http = 8500", "ports={http=8500}"),
            ("\"a.b\" = 1", "a.b=1"),
            ("\n {\"a\": [1, null]}", "a=[1 null]"),
            ("a = \"%{ x }\"", "a=\"%{ x }\""),
            ("ports { a = 1 } ports { b = 2 }", "ports={a=1} ports={b=2}"),
            ("a = 1\na = 2", "a=1 a=2"),
            (
                "service \"web\" \"x\" { port = 1 }",
                "service={web={x={port=1}}}",
            ),
        ],
    );
}

#[test]
fn hcl_values_of_every_kind_are_read() {
    check(
        Format::Hcl,
        &[
            ("a = -5 b = 0755 c = 0 d = -0x10", "a=-5 b=493 c=0 d=-16"),
            ("a = 1.5 b = 1e3 c = -2.5E-1", "a=1.5 b=1000.0 c=-0.25"),
            ("a = true b = false", "a=true b=false"),
            (
                "a = [] b = [1,] c = [ \"x\" , 2 ]",
                "a=[] b=[1] c=[\"x\" 2]",
            ),
            ("a = [[1], [[2]]]", "a=[[1] [[2]]]"),
            (
                r#"a = "x\"y\\z\n\t\u00e9\U0001F600\x41\101""#,
                "a=\"x\\\"y\\\\z\\n\\té😀AA\"",
            ),
            (
                r#"a = "${x("y", "{}")} z""#,
                "a=\"${x(\\\"y\\\", \\\"{}\\\")} z\"",
            ),
            ("a = \"$5 {\"", "a=\"$5 {\""),
            ("a-b_c = \"é\" ünï = 1", "a-b_c=\"é\" ünï=1"),
            (
                "a = <<EOF\none\n two\nEOF\nb = 1",
                "a=\"one\\n two\\n\" b=1",
            ),
            ("a = <<EOF\nEOF\n", "a=\"\""),
            (
                "a = <<-EOF\n    one\n      two\n    EOF\n",
                "a=\"one\\n  two\\n\"",
            ),
            ("a = <<-EOF\n  one\n    EOF\n", "a=\"  one\\n\""),
            ("a = <<EOF\r\none\r\nEOF\r\nb = 1\r\n", "a=\"one\\n\" b=1"),
            ("a = [<<EOF\none\nEOF\n, 2]", "a=[\"one\\n\" 2]"),
        ],
    );
}

#[test]
fn hcl_comments_count_as_whitespace() {
    let text = "# one\n// two\n/* three\n */ a /* x */ = /**/ [ # y\n 1, // z\n 2 ] # end";
    check(
        Format::Hcl,
        &[(text, "a=[1 2]"), ("#", ""), ("a = 1 //", "a=1")],
    );
    check(
        Format::Hcl,
        &[(
            "a = \"# no // comment /* */\"",
            "a=\"# no // comment /* */\"",
        )],
    );
}

#[test]
fn hcl_error_has_line_and_column() {
    const NO_QUOTE: &str = "the string that begins here has no closing quote on its line";
    let rows = [
        ("a = ", "1:5 expected a value, found the end of the file"),
        ("a = b", "1:5 a string needs quotes"),
        ("a = True", "1:5 a boolean is written in lower case: true"),
        ("a = 08", "1:5 this is not a number; a string needs quotes"),
        ("a = 5-3", "1:5 this is not a number; a string needs quotes"),
        (
            "a = 10.0.0.5",
            "1:5 this is not a number; a string needs quotes",
        ),
        (
            "a = 99999999999999999999",
            "1:5 this is not a number; a string needs quotes",
        ),
        ("a = 1.", "1:5 this is not a number; a string needs quotes"),
        ("a", "1:2 expected `=` or `{`, found the end of the file"),
        ("a : 1", "1:3 expected `=` or `{`, found ':'"),
        ("= 1", "1:1 expected a key, found '='"),
        ("a = 1 }", "1:7 expected a key, found '}'"),
        (
            "\n\nports {\n  http = 1\n",
            "3:7 the block that begins here is not closed",
        ),
        ("a = [1,\n 2", "1:5 the list that begins here is not closed"),
        ("a = [1 2]", "1:8 expected `,` or `]`, found '2'"),
        ("a = [,", "1:5 the list that begins here is not closed"),
        ("é = \"x\n\"", &format!("1:5 {NO_QUOTE}")),
        ("a = \"x", &format!("1:5 {NO_QUOTE}")),
        (
            "a = \"${x\"",
            "1:5 the string that begins here has `${` and no `}`",
        ),
        (
            "a = \"\\q\"",
            "1:6 unknown escape in a string; double a literal backslash",
        ),
        (
            "a = \"\\ud800\"",
            "1:6 the escape is not a Unicode character",
        ),
        ("a = \"\\19\"", "1:6 an octal escape needs three digits"),
        (
            "a = <<EOF\nx\n",
            "1:5 unterminated heredoc: `EOF` is missing",
        ),
        (
            "a = <<\nx\n",
            "1:5 `<<` needs a delimiter of letters and digits, then a new line",
        ),
        ("a = <EOF", "1:5 expected `<<`, found '<'"),
        ("/* a\n", "1:1 the comment that begins here is not closed"),
    ];
    check(Format::Hcl, &rows);
}

#[test]
fn json_is_read_strictly() {
    check(
        Format::Json,
        &[
            (
                r#"{"a": [1, -2.5, true, null, {"b": {}}], "c": "x\u00e9\ud83d\ude00\/"}"#,
                "a=[1 -2.5 true null {b={}}] c=\"xé😀/\"",
            ),
            ("{}", ""),
            ("", ""),
            ("{\"a\": 18446744073709551615}", "a=1.8446744073709552e19"),
            ("[]", "1:1 expected `{`, found '['"),
            ("{\"a\": 1,}", "1:8 trailing commas are not allowed"),
            ("{\"a\": [1,]}", "1:9 trailing commas are not allowed"),
            (
                "{\"a\" 1}",
                "1:6 expected colon after the string or word in object property",
            ),
            ("{a: 1}", "1:2 expected string for object property"),
            ("{\"a\": x}", "1:7 a string needs quotes"),
            (
                "{\"a\": False}",
                "1:7 a boolean is written in lower case: false",
            ),
            ("{\"a\": 01}", "1:8 expected comma"),
            ("{\n\"a\": 1\n\"b\": 2}", "2:7 expected comma"),
            ("{\"a\": 1", "1:1 unterminated object"),
            ("{} x", "1:4 text cannot contain more than one JSON value"),
            (
                "{\"a\": \"\t\"}",
                "1:8 unexpected control character in string literal",
            ),
            (
                "{\"a\": \"\\ude00\"}",
                "1:8 the escape is not a Unicode character",
            ),
            (
                "{\"a\": 1} // no",
                "1:10 comments are not allowed; JSON has no comments",
            ),
        ],
    );
}

#[test]
fn toml_parses_with_one_line_errors() {
    check(
        Format::Toml,
        &[
            ("a = 1\n[ports]\nhttp = -1\n", "a=1 ports={http=-1}"),
            ("a = [1.5, \"x\", true]", "a=[1.5 \"x\" true]"),
            ("a = [0x10, 1_000, +2, 1_0.5]", "a=[16 1000 2 10.5]"),
            ("[[a]]\nb = 1\n[[a]]\nb = 2", "a=[{b=1} {b=2}]"),
        ],
    );
    let error = Format::Toml
        .parse("# é\na = 1\nb = \"é\" = 2\n")
        .unwrap_err();
    assert_eq!((error.pos.line, error.pos.column), (3, 9));
    assert!(
        !error.why.is_empty() && !error.why.contains('\n'),
        "{}",
        error.why
    );
    for text in ["a = inf", "a = 9223372036854775808", "a = 1979-05-27"] {
        assert!(Format::Toml.parse(text).is_err(), "{text}");
    }
}

#[test]
fn keys_and_elements_have_positions() {
    let rows = [
        (Format::Hcl, "é = 1\nports {\n  http = [5,\n    6]\n}"),
        (Format::Json, "{\"é\":\n2,\n  \"http\": [5,\n    6]\n}"),
        (Format::Toml, "\nb = \"é\"\n  http = [5,\n    6]\n"),
    ];
    for (format, text) in rows {
        let mut entries = format.parse(text).unwrap();
        let mut last = entries.pop().unwrap();
        if let Tree::Block(inner) = &mut last.value {
            last = inner.pop().unwrap();
        }
        assert_eq!((last.pos.line, last.pos.column), (3, 3), "{format:?}");
        let Tree::List(items) = last.value else {
            panic!("{format:?}")
        };
        let pos = items[1].0;
        assert_eq!((pos.line, pos.column), (4, 5), "{format:?}");
    }
}

#[test]
fn nesting_depth_is_limited() {
    let deep = 100_000;
    let texts = [
        (Format::Hcl, format!("a = {}", "[".repeat(deep))),
        (Format::Hcl, "a {".repeat(deep)),
        (Format::Hcl, format!("{}{{}}", "a ".repeat(deep))),
        (Format::Hcl, format!("a{} = 1", ".a".repeat(deep))),
        (Format::Json, "{\"a\":".repeat(deep)),
        (Format::Json, format!("{{\"a\":{}", "[".repeat(deep))),
        (Format::Toml, format!("a = {}", "[".repeat(deep))),
        (Format::Toml, format!("a{} = 1", ".a".repeat(deep))),
    ];
    for (format, text) in texts {
        let start: String = text.chars().take(9).collect();
        assert!(format.parse(&text).is_err(), "{format:?} {start}");
    }
    let blocks = |count| format!("{}{}", "a {".repeat(count), "}".repeat(count));
    let lists = |count| format!("a = {}{}", "[".repeat(count), "]".repeat(count));
    let fits = |text: String| Format::Hcl.parse(&text).is_ok();
    assert!(fits(blocks(DEPTH_MAX)) && !fits(blocks(DEPTH_MAX + 1)));
    assert!(fits(lists(DEPTH_MAX)) && !fits(lists(DEPTH_MAX + 1)));
}

#[test]
fn error_in_copied_text_names_its_cause() {
    for (format, text, cause) in [
        (Format::Toml, "a = 1\nb =\u{a0}2", "non-breaking"),
        (Format::Hcl, "a = \u{201c}b\u{201d}", "typographic quotes"),
        (Format::Json, "```json\n{}", "Markdown"),
        (Format::Json, "{\n  // note\n}", "no comments"),
    ] {
        let reason = format.parse(text).unwrap_err().why;
        assert!(reason.contains(cause), "{reason}");
    }
}

#[test]
fn json_in_an_hcl_file_may_have_trailing_commas() {
    let wanted = Format::Json.parse(r#"{"a": [1]}"#).unwrap();
    assert_eq!(Format::Hcl.parse(r#"{"a": [1,],}"#).unwrap(), wanted);
}
