//! Generates parts of the documentation from the table of settings. `UPDATE=1` in the environment
//! writes them.

use std::fmt::Write as _;

use crate::config::settings::{self, SETTINGS, Setting, Verdict};

fn check(page: &str, wanted: &str) {
    super::generated::check(page, "the table of settings in src/config/settings", wanted);
}

/// Escapes a text for a table cell.
fn cell(text: &str) -> String {
    text.replace('|', "\\|").replace('<', "\\<")
}

fn code(text: Option<&str>, dash: &str) -> String {
    text.map(|text| format!("`{dash}{text}`"))
        .unwrap_or_default()
}

#[test]
fn settings_page_is_up_to_date() {
    let mut page = String::new();
    let mut group = None;
    for setting in SETTINGS {
        if group != Some(setting.heading) {
            group = Some(setting.heading);
            let heading = setting.heading;
            let columns = "| setting in files | flag | default | what it is |\n|---|---|---|---|";
            write!(page, "\n## {heading}\n\n{columns}\n").unwrap();
        }
        let reload = if setting.is_reloaded {
            " Reloadable."
        } else {
            ""
        };
        let missing = match setting.verdict {
            Verdict::Missing(what) => format!(" Not yet: {what}."),
            _ => String::new(),
        };
        writeln!(
            page,
            "| `{}` | {} | {} | {}{missing}{reload} |",
            setting.key,
            code(setting.flag, "-"),
            code(setting.default, ""),
            cell(setting.doc),
        )
        .unwrap();
    }
    page.push('\n');
    check("settings.md", &page);
}

/// The settings with one verdict, one row for each reason.
fn rows(title: &str, tests: &str, reason: fn(&Setting) -> Option<&'static str>) -> String {
    let mut rows: Vec<(&str, Vec<String>)> = Vec::new();
    for setting in settings::all() {
        let Some(why) = reason(setting) else { continue };
        let mut name = format!("`{}`", setting.key);
        for former in setting.former {
            write!(name, " or `{former}`").unwrap();
        }
        if let Some(flag) = setting.flag {
            write!(name, " or `-{flag}`").unwrap();
        }
        if !setting.harmless.is_empty() {
            let held: Vec<String> = setting.harmless.iter().map(|word| held(word)).collect();
            write!(name, " (but {})", held.join(", ")).unwrap();
        }
        match rows.iter_mut().find(|row| row.0 == why) {
            Some((_, names)) => names.push(name),
            None => rows.push((why, vec![name])),
        }
    }
    let mut table = format!(
        "\n### {title}\n\nTested by {tests}.\n\n| settings and flags | note |\n|---|---|\n"
    );
    for (why, names) in rows {
        writeln!(table, "| {} | {} |", names.join(", "), cell(why)).unwrap();
    }
    table
}

/// A value that causes no warning or error.
fn held(word: &str) -> String {
    format!("`{word}`")
}

#[test]
fn compatibility_page_lists_all_consul_settings() {
    const TEST: &str = "`unused_settings_warn_or_fail_as_declared`";
    let tests = "`every_setting_has_effect_and_matches_its_flag` and \
                 `every_key_has_the_value_that_consul_reports`";
    let works = rows("Works", tests, |setting| {
        (setting.verdict == Verdict::Works).then_some(setting.heading)
    });
    let refused = rows("Refused", TEST, |setting| match setting.verdict {
        Verdict::Refused(why) => Some(why),
        _ => None,
    });
    let missing = rows("Accepted with a warning", TEST, |setting| {
        match setting.verdict {
            Verdict::Missing(what) => Some(what),
            _ => None,
        }
    });
    let idle = rows("Accepted, without effect", TEST, |setting| {
        match setting.verdict {
            Verdict::Idle(why) => Some(why),
            _ => None,
        }
    });
    check(
        "consul-settings.md",
        &format!("{works}{refused}{missing}{idle}\n"),
    );
}
