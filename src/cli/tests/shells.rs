//! Shell completion and manual pages.

use super::{Captured, done, run_alone, run_in};

#[tokio::test]
async fn completion_offers_commands_flags_and_values() {
    for (line, point, offered) in [
        ("consul mem", "", "members\n"),
        ("consul operator raft re", "", "recover\nremove-peer\n"),
        (
            "consul agent -server -bootstrap-e",
            "",
            "-bootstrap-expect\n",
        ),
        ("consul kv get --rec", "", "--recurse\n"),
        ("consul members -format ", "", "json\npretty\n"),
        ("consul completion ", "", "bash\nfish\nzsh\n"),
        ("consul kv g app/mode", "11", "get\n"),
        ("consul validate /etc/", "", ""),
    ] {
        let (world, captured) = Captured::world([("COMP_LINE", line), ("COMP_POINT", point)]);
        assert_eq!(run_in(world, captured, &[]).await, done(offered), "{line}");
    }
    let script = "complete -o default -C quorate quorate\n";
    assert_eq!(run_alone(&["completion", "bash"]).await, done(script));
}

#[tokio::test]
async fn commands_and_subcommands_have_manual_pages_with_their_flags() {
    let dir = tempfile::tempdir().unwrap();
    let pages = dir.path().join("man1");
    assert_eq!(run_alone(&["man", pages.to_str().unwrap()]).await, done(""));
    for (page, text) in [
        ("quorate.1", r"quorate\-members(1)"),
        ("quorate-agent.1", r"\-bootstrap\-expect"),
        ("quorate-operator-raft-list-peers.1", r"\-stale"),
    ] {
        let found = std::fs::read_to_string(pages.join(page)).unwrap();
        assert!(found.contains(text), "{page}: {found}");
    }
}
