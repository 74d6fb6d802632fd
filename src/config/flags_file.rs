//! Turns an agent's command line into a configuration file with the same meaning, for `setup`.

use std::fmt::Write as _;
use std::path::PathBuf;

use quorate_base::types::parse_switch;

use super::command::CommandLine;
use super::report::Report;
use super::settings::{self, Kind, Setting};
use super::{ConfigErrors, Unchecked, files};

impl CommandLine {
    /// The value of a setting's flag.
    pub fn flag(&self, key: &str) -> Option<&str> {
        let given = self.flags.iter().find(|(setting, _)| setting.key == key);
        given.map(|(_, text)| text.as_str())
    }

    /// Gives a setting this value, as its flag would.
    pub fn set_flag(&mut self, key: &str, text: String) {
        match self
            .flags
            .iter_mut()
            .find(|(setting, _)| setting.key == key)
        {
            Some((_, given)) => *given = text,
            None => self
                .flags
                .extend(settings::by_key(key).map(|setting| (setting, text))),
        }
    }

    /// Whether a flag or a file gives the setting a value.
    pub fn states(&self, key: &str) -> bool {
        Unchecked::read(self.clone()).is_ok_and(|read| read.merged.is_stated(key))
    }

    /// The files that `paths` stand for, in the order in which they are read.
    pub fn files(&self) -> Result<Vec<PathBuf>, ConfigErrors> {
        let mut report = Report::default();
        let found = files::find(&self.paths, None, &mut report);
        let paths = found.into_iter().map(|file| file.path).collect();
        ConfigErrors::from_list(report.errors).map_or(Ok(paths), Err)
    }

    /// The settings of the flags, followed by the text of each `-hcl`. It may contain secrets.
    pub fn to_hcl(&self) -> String {
        let mut text = String::new();
        for given in self
            .flags
            .chunk_by(|(one, _), (other, _)| one.key == other.key)
        {
            let [(setting, _), ..] = given else { continue };
            let values = given.iter().map(|(_, value)| value.as_str());
            let mut names = setting.key.rsplit('.');
            let entry = format!(
                "{} = {}",
                names.next().unwrap_or_default(),
                value(setting, values)
            );
            text += &names.fold(entry, |entry, block| format!("{block} {{ {entry} }}"));
            text.push('\n');
        }
        for fragment in &self.fragments {
            let _infallible = writeln!(text, "\n{}", fragment.trim_end());
        }
        text
    }
}

fn value<'a>(setting: &Setting, values: impl Iterator<Item = &'a str>) -> String {
    let one = |text: &str| match (setting.kind, parse_switch(text), text.parse::<i64>()) {
        (Kind::Switch, Some(is_on), _) => is_on.to_string(),
        (Kind::Integer, _, Ok(number)) if number.to_string() == text => number.to_string(),
        (Kind::Map, ..) => {
            let (name, value) = text.split_once(':').unwrap_or((text, ""));
            format!("{} = {}", quoted(name), quoted(value))
        }
        _ => quoted(text),
    };
    // An empty flag adds nothing to a list.
    let values = values.filter(|text| setting.kind != Kind::List || !text.is_empty());
    let joined = values.map(one).collect::<Vec<_>>().join(", ");
    match setting.kind {
        Kind::List => format!("[{joined}]"),
        Kind::Map => format!("{{ {joined} }}"),
        _ => joined,
    }
}

/// JSON's escapes are also HCL's. But HCL takes `${` for the start of an expression, in which
/// escapes do not apply.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text)
        .to_string()
        .replace("${", "\\u0024{")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngSeed};

    use super::*;
    use crate::command;
    use crate::syntax::{Format, Tree};

    fn parse(words: &[&str]) -> CommandLine {
        let matches = command().try_get_matches_from([&["agent"], words].concat());
        CommandLine::from_matches(&matches.unwrap())
    }

    #[test]
    fn file_means_what_the_flags_do() {
        let given = parse(&[
            "--server",
            "--bootstrap-expect=3",
            "--data-dir=/my \"data\"",
            "--retry-join=10.0.0.1",
            "--retry-join=",
            "--retry-join=10.0.0.2",
            "--node-meta=rack:r:1",
            "--node-meta=empty",
            "--http-port=-1",
            "--dns-port=0x35",
            "--rejoin=0",
            "--datacenter=first",
            "--hcl=datacenter = \"last\" # A comment.",
            "--hcl=ports { server = 8310 }",
        ]);
        let text = given.to_hcl();
        for line in [
            "server = true",
            "ports { http = -1 }",
            "retry_join = [\"10.0.0.1\", \"10.0.0.2\"]",
        ] {
            assert!(text.lines().any(|written| written == line), "{text}");
        }
        let from_file = parse(&[&format!("--hcl={text}")]).check_anywhere(|_| Ok(()));
        assert_eq!(
            from_file.unwrap().0,
            given.check_anywhere(|_| Ok(())).unwrap().0
        );
    }

    proptest! {
        #![proptest_config(Config { rng_seed: RngSeed::Fixed(1), ..Config::default() })]

        #[test]
        fn any_text_stays_one_string(text in r#"[$"{}\\\n\x00 a=#é]{0,12}"#) {
            let entries = Format::Hcl.parse(&format!("a = {}", quoted(&text))).ok().unwrap();
            let values: Vec<_> = entries.into_iter().map(|entry| entry.value).collect();
            prop_assert_eq!(values, [Tree::Text(text)]);
        }
    }
}
