//! `quorate preflight`: a working deployment passes, and the lack of one thing is named.

#[cfg(feature = "aws")]
mod aws;
#[cfg(all(feature = "azure", feature = "gce"))]
mod clouds;
mod local;
#[cfg(any(feature = "aws", all(feature = "azure", feature = "gce")))]
mod vendor;

use serde::Deserialize;

use crate::support::{Agent, Output, World, quorate, quorate_with};

type Env = Vec<(String, String)>;

#[derive(Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "PascalCase")]
struct Finding {
    check: String,
    outcome: String,
    detail: String,
    remedy: Option<String>,
}

#[derive(Debug)]
struct Report {
    findings: Vec<Finding>,
    output: Output,
}

impl Report {
    async fn of(flags: &[String], env: Env) -> Self {
        let mut words = vec!["preflight", "-format=json"];
        words.extend(
            flags
                .iter()
                .map(String::as_str)
                .filter(|word| *word != "agent"),
        );
        let output = quorate_with(&words, env).await;
        let json: serde_json::Value = serde_json::from_str(&output.stdout).expect(&output.stderr);
        let findings = serde_json::from_value(json["Checks"].clone()).unwrap();
        let report = Self { findings, output };
        assert_eq!(
            report.output.code,
            Some(i32::from(!report.with("failed").is_empty()))
        );
        // Every credential of the mocks has this word.
        assert!(
            !format!("{:?}", report.output).contains("hush"),
            "{report:#?}"
        );
        report
    }

    fn with(&self, outcome: &str) -> Vec<&str> {
        let findings = self
            .findings
            .iter()
            .filter(|finding| finding.outcome == outcome);
        findings.map(|finding| finding.check.as_str()).collect()
    }

    /// Asserts that nothing has failed, and that these checks have passed.
    #[track_caller]
    fn passes(&self, checks: &str) {
        let passed = self.with("passed");
        let has_all = checks.split(' ').all(|check| passed.contains(&check));
        assert!(
            has_all && self.with("failed").is_empty(),
            "{}",
            self.output.stdout
        );
    }

    /// Asserts that only these checks have failed, and that each names `thing`. If there is a
    /// remedy, only that counts.
    #[track_caller]
    fn blames(&self, checks: &str, thing: &str) {
        let text = &self.output.stdout;
        assert_eq!(self.with("failed").join(" "), checks, "{thing}: {text}");
        for finding in self
            .findings
            .iter()
            .filter(|finding| finding.outcome == "failed")
        {
            assert!(
                finding
                    .remedy
                    .as_ref()
                    .unwrap_or(&finding.detail)
                    .contains(thing),
                "{thing}: {text}"
            );
        }
    }
}

/// Creates a secret file, and returns its path.
async fn secret_file(world: &World, name: &str) -> String {
    let path = world.path(name).display().to_string();
    assert_eq!(
        quorate(&["secure-join", "init", &path], None).await.code,
        Some(0)
    );
    path
}

async fn show(part: &str, file: &str) -> String {
    let shown = quorate(&["secure-join", "show", part, file], None).await;
    assert_eq!(shown.code, Some(0), "{shown:?}");
    shown.stdout.trim().to_owned()
}

fn secured_by(file: &str) -> String {
    format!("-hcl=secure_join {{ secret_file = {file:?} allow_tokens = true }}")
}

/// Starts agent 1 as the only server of a secured cluster.
async fn server(world: &World, file: &str, more: &[&str]) -> Agent {
    let server = world.agent(
        1,
        &[&["-server", "-bootstrap", &secured_by(file)], more].concat(),
    );
    server.led().await;
    server
}
