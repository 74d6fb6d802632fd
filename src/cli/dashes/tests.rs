//! Conversion of Go's flags, and errors.

use super::*;

fn program() -> Command {
    let switch = |name: &'static str| Arg::new(name).long(name).action(ArgAction::SetTrue);
    let maybe = Arg::new("server")
        .long("server")
        .num_args(0..=1)
        .require_equals(true)
        .default_missing_value("true");
    let put = Command::new("put")
        .arg(switch("base64"))
        .arg(Arg::new("flags").long("flags").alias("bits"))
        .arg(Arg::new("words").num_args(0..));
    Command::new("quorate")
        .subcommand(
            Command::new("agent")
                .arg(maybe)
                .arg(Arg::new("node").long("node"))
                .arg(Arg::new("join").long("join").action(ArgAction::Append)),
        )
        .subcommand(Command::new("kv").subcommand(put))
        .subcommand(Command::new("bare").arg(Arg::new("k").short('k')))
}

fn turned(line: &str) -> Result<String, String> {
    let words = format!("quorate {line}");
    let words = words.split_whitespace().map(OsString::from);
    let (taken, errors) = from_go_style(&program(), words);
    if !errors.is_empty() {
        let lines: Vec<String> = errors.iter().map(ToString::to_string).collect();
        return Err(lines.join("\n"));
    }
    let taken: Vec<_> = taken.iter().skip(1).map(|w| w.to_string_lossy()).collect();
    Ok(taken.join(" "))
}

#[test]
fn go_style_flags_convert_to_clap() {
    let rows = [
        ("", ""),
        ("agent", "agent"),
        ("agent -node a", "agent --node=a"),
        ("agent --node a", "agent --node=a"),
        ("agent -node=a=b", "agent --node=a=b"),
        ("agent -node=", "agent --node="),
        ("agent -node -x", "agent --node=-x"),
        ("agent -server -node a", "agent --server --node=a"),
        ("agent -server=false", "agent --server=false"),
        ("agent -server false", "agent --server -- false"),
        ("agent -join a -join b", "agent --join=a --join=b"),
        ("agent -- -node", "agent -- -node"),
        ("agent x -node y", "agent -- x -node y"),
        ("kv put -base64 k -1", "kv put --base64 -- k -1"),
        ("kv put -base64=false k", "kv put -- k"),
        ("kv put -bits 3 - -flags", "kv put --flags=3 -- - -flags"),
        ("bare -k v", "bare -k=v"),
        ("kv nothing -x", "kv nothing -x"),
        ("agent -help", "agent --help"),
        ("-h", "--help"),
    ];
    for (line, wanted) in rows {
        assert_eq!(turned(line).as_deref(), Ok(wanted), "{line}");
    }
}

#[test]
fn invalid_flags_give_go_error_texts() {
    let rows = [
        (
            "agent -nod a",
            "flag provided but not defined: -nod; did you mean -node?",
        ),
        ("agent -zzzzzz", "flag provided but not defined: -zzzzzz"),
        ("agent -version", "flag provided but not defined: -version"),
        ("agent -node", "flag needs an argument: -node"),
        ("agent ---node a", "bad flag syntax: ---node"),
        ("agent -=a", "bad flag syntax: -=a"),
        (
            "kv put -base64=maybe",
            "invalid boolean value \"maybe\" for -base64; use true or false",
        ),
    ];
    for (line, wanted) in rows {
        let error = turned(line).expect_err(line);
        assert_eq!(error, wanted, "{line}");
    }
}

#[test]
fn clap_parses_converted_flags() {
    let words = [
        "quorate",
        "agent",
        "-server=false",
        "-node",
        "-x",
        "-join=a",
    ];
    let taken = from_go_style(&program(), words.map(OsString::from)).0;
    let matches = program().try_get_matches_from(taken).unwrap();
    let (_, agent) = matches.subcommand().unwrap();
    let text = |id| agent.get_one::<String>(id).map(String::as_str);
    assert_eq!(
        [text("server"), text("node"), text("join")],
        [Some("false"), Some("-x"), Some("a")]
    );
}

#[cfg(unix)]
#[test]
fn non_utf8_flag_is_rejected_and_value_kept() {
    use std::os::unix::ffi::OsStringExt as _;
    let odd = || OsString::from_vec(vec![b'x', 0xff]);
    let words = |last| {
        ["quorate", "agent", "-node"]
            .map(OsString::from)
            .into_iter()
            .chain([last])
    };
    let taken = from_go_style(&program(), words(odd())).0;
    let mut wanted = OsString::from("--node=");
    wanted.push(odd());
    assert_eq!(taken.last(), Some(&wanted));
    let flag = OsString::from_vec(vec![b'-', 0xff]);
    let words = ["quorate", "agent"].map(OsString::from).into_iter();
    let refused = from_go_style(&program(), words.chain([flag]));
    assert!(matches!(refused.1[..], [FlagError::Encoding { .. }]));
}

#[test]
fn all_invalid_flags_are_reported() {
    let line = "kv put -flagz 3 -base64=maybe -baze64 -1 -flags 2 -what=2";
    let told = turned(line).unwrap_err();
    let lines: Vec<&str> = told.lines().collect();
    assert_eq!(lines.len(), 4, "{told}");
    assert!(lines[0].ends_with("-flagz; did you mean -flags?"), "{told}");
    assert!(lines[1].starts_with("invalid boolean value"), "{told}");
    let told = turned("-nonsense agent -node a").unwrap_err();
    assert_eq!(told, "flag provided but not defined: -nonsense");
}
