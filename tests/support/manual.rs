//! Runs the commands of a page of the manual. The example `form_three` includes this file by its
//! path.

use std::path::PathBuf;
use std::process::Stdio;

use tokio::process::Command;

/// How a page starts an agent on a machine.
pub(crate) const SETUP: &str = "sudo quorate setup ";
/// Names the socket that `sudo quorate` would find on a real machine.
pub(crate) const SUDO_SOCKET: &str = "SUDO_SOCKET";

/// The file with what the operator would paste when `setup` asks for the token.
const TYPED: &str = "typed";

/// A command of an `sh` block, or a whole `hcl` block.
#[derive(Debug)]
pub(crate) enum Step {
    Command(String),
    File(String),
}

/// The steps of a text, in their order.
pub(crate) fn steps(text: &str) -> Vec<Step> {
    let mut steps = Vec::new();
    for block in text.replace("\\\n", "").split("```").skip(1).step_by(2) {
        match block.split_once('\n') {
            Some(("hcl", file)) => steps.push(Step::File(file.to_owned())),
            Some(("sh", lines)) => {
                let commands = lines.lines().filter_map(|line| line.split('#').next());
                steps.extend(commands.map(|it| Step::Command(it.trim().to_owned())));
            }
            _ => {}
        }
    }
    steps
}

/// An operator's shell.
#[derive(Debug)]
pub(crate) struct Shell {
    /// What `quorate` stands for.
    pub(crate) program: PathBuf,
    pub(crate) dir: PathBuf,
    pub(crate) env: Vec<(String, String)>,
    /// The page's paths, addresses and placeholders, each with what takes its place.
    pub(crate) replacements: Vec<(&'static str, String)>,
}

impl Shell {
    pub(crate) fn localise(&self, text: &str) -> String {
        let replace = |text: String, (from, to): &(&str, String)| text.replace(*from, to);
        self.replacements.iter().fold(text.to_owned(), replace)
    }

    /// The flags of a page's `setup` command, for an agent that runs without systemd and in any
    /// folder.
    pub(crate) async fn agent_flags(&mut self, line: &str) -> Result<Vec<String>, String> {
        let (_, flags) = line.split_once(SETUP).ok_or("this is no `setup`")?;
        let flags = flags.replace("-file=- ", &format!("-file={TYPED} "));
        let words = self.run(&format!("printf '%s\\n' {flags}")).await?;
        let absolute = format!("-file={}/", self.dir.display());
        let flags = words.lines().filter(|word| *word != "-resolver");
        let flags = flags.map(|word| word.replace("-file=", &absolute));
        Ok(flags.collect())
    }

    /// Runs `secure-join admit`, and keeps the token that it prints for the next `setup`.
    pub(crate) async fn admit(&mut self, line: &str) -> Result<(), String> {
        let printed = self.run(line).await?;
        let token = printed
            .split_whitespace()
            .find(|word| word.starts_with("quorate-join-"));
        let token = token.ok_or(printed.as_str())?;
        std::fs::write(self.dir.join(TYPED), token).map_err(|error| error.to_string())
    }

    /// Runs a line, and returns its output; as the error if it fails. `export` lasts.
    pub(crate) async fn run(&mut self, line: &str) -> Result<String, String> {
        let exported = line.strip_prefix("export ");
        let exported = exported.and_then(|rest| Some(rest.split_once('=')?.0));
        let echo = exported.map(|name| format!("echo \"${name}\""));
        let sudo = format!(
            "if [ \"${SUDO_SOCKET}\" ]; then unset QUORATE_HTTP_TOKEN; export QUORATE_HTTP_ADDR=unix://${SUDO_SOCKET}; fi"
        );
        let script = format!(
            "set -e\nquorate() {{ \"$0\" \"$@\"; }}\nsudo() ({sudo}; \"$@\")\n{}\n{}",
            self.localise(line),
            echo.unwrap_or_default()
        );
        let mut command = Command::new("/bin/sh");
        command.args(["-c", &script]).arg(&self.program);
        command.current_dir(&self.dir).stdin(Stdio::null());
        command.env_clear().envs(self.env.iter().cloned());
        let output = command.kill_on_drop(true).output().await;
        let output = output.map_err(|error| error.to_string())?;
        let text = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        if !output.status.success() {
            let errors = String::from_utf8_lossy(&output.stderr);
            return Err(format!("{line}: {text}\n{errors}"));
        }
        self.env
            .extend(exported.map(|name| (name.to_owned(), text.clone())));
        Ok(text)
    }
}
