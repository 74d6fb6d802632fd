//! Generates parts of the documentation from the table of settings. `UPDATE=1` in the environment
//! writes them.

use std::fmt::Write as _;

use crate::settings::{self, SETTINGS, Setting, Verdict};

fn check(page: &str, wanted: &str) {
    quorate_formats::check_page(page, "the table of settings in src/config/settings", wanted);
}

/// Keeps Markdown from taking a placeholder for an HTML tag.
fn escaped(text: &str) -> String {
    text.replace('<', "\\<")
}

fn entry(setting: &Setting) -> String {
    let flag = setting.flag.map(|flag| format!("`-{flag}`"));
    let default = setting.default.filter(|value| *value != "false");
    let default = default.map(|value| format!("default `{value}`"));
    let reload = setting.is_reloaded.then(|| "reloadable".to_owned());
    let facts: Vec<String> = [flag, default, reload].into_iter().flatten().collect();
    let mut entry = format!("- **`{}`**", setting.key);
    if !facts.is_empty() {
        write!(entry, " ({})", facts.join(", ")).unwrap();
    }
    format!("{entry}: {}\n", escaped(setting.doc))
}

#[test]
fn settings_page_is_up_to_date() {
    let mut page = String::new();
    for section in SETTINGS.chunk_by(|first, second| first.heading == second.heading) {
        write!(page, "\n## {}\n\n", section[0].heading).unwrap();
        page.extend(section.iter().map(entry));
    }
    page.push('\n');
    check("settings.md", &page);
}

/// The settings with one verdict, in one item for each reason.
fn section(title: &str, reason: fn(Verdict) -> Option<&'static str>) -> String {
    let mut items: Vec<(&str, Vec<String>)> = Vec::new();
    for setting in settings::all() {
        let Some(why) = reason(setting.verdict) else {
            continue;
        };
        let mut name = format!("`{}`", setting.key);
        if !setting.harmless.is_empty() {
            write!(name, " (unless `{}`)", setting.harmless.join("` or `")).unwrap();
        }
        match items.iter_mut().find(|(known, _)| *known == why) {
            Some((_, names)) => names.push(name),
            None => items.push((why, vec![name])),
        }
    }
    let mut section = format!("\n## {title}\n\n");
    for (why, names) in items {
        writeln!(section, "- {}: {}.", names.join(", "), escaped(why)).unwrap();
    }
    section
}

#[test]
fn compatibility_page_lists_all_consul_settings() {
    let refused = section("Refused", |verdict| match verdict {
        Verdict::Refused(why) => Some(why),
        _ => None,
    });
    let missing = section("Accepted with a warning", |verdict| match verdict {
        Verdict::Missing(what) => Some(what),
        _ => None,
    });
    let idle = section("Accepted, without effect", |verdict| match verdict {
        Verdict::Idle(why) => Some(why),
        _ => None,
    });
    check("consul-settings.md", &format!("{refused}{missing}{idle}\n"));
}
