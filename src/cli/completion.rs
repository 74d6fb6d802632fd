//! `completion`: completes commands and flags in bash, zsh and fish.
//!
//! The shell runs the program with the unfinished line in `COMP_LINE`, and reads one candidate per
//! line. Consul works in the same way, so an existing `complete -C consul consul` stays valid.
//! Generated scripts (`clap_complete`) are not used, because they cannot complete single-dash flags
//! such as `-server`.

use clap::{Arg, Command};

use super::World;

/// The environment variables that a shell sets for completion. `LINE` names the variable with the
/// line typed so far, and `POINT` the one with the cursor position, measured in characters.
pub(super) const LINE: &str = "COMP_LINE";
pub(super) const POINT: &str = "COMP_POINT";

const BASH: &str = "complete -o default -C PROGRAM PROGRAM";
const ZSH: &str = r#"#compdef PROGRAM
_PROGRAM() {
    local -a found
    found=(${(f)"$(COMP_LINE="${words[1,CURRENT]}" PROGRAM)"})
    compadd -a found || _files
}
if [[ $funcstack[1] == _PROGRAM ]]; then _PROGRAM; else compdef _PROGRAM PROGRAM; fi"#;
const FISH: &str = "function __PROGRAM_candidates
    env COMP_LINE=(commandline -cp | string join ' ') PROGRAM | string match -r '.+'
end
complete -c PROGRAM -f -n '__PROGRAM_candidates >/dev/null' -a '(__PROGRAM_candidates)'";

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Shell {
    Bash,
    Zsh,
    Fish,
}

/// Print a shell completion script
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  quorate completion bash >>~/.bashrc\n  \
                        quorate completion zsh >>~/.zshrc\n  \
                        quorate completion fish >~/.config/fish/completions/quorate.fish")]
pub(super) struct Completion {
    /// Shell to print the script for
    shell: Shell,
}

impl Completion {
    /// Prints the shell completion script. If the binary was invoked as `consul`, the script sets
    /// up completion for that name instead of `quorate`.
    pub(super) fn run(&self, as_consul: bool, world: &mut World) {
        let script = match self.shell {
            Shell::Bash => BASH,
            Shell::Zsh => ZSH,
            Shell::Fish => FISH,
        };
        let program = if as_consul { "consul" } else { "quorate" };
        world.out.line(script.replace("PROGRAM", program));
    }
}

/// Handles tab completion. If a shell started this process to complete a command line, prints the
/// suggestions and returns true.
pub(super) fn answer_shell(root: &Command, world: &mut World) -> bool {
    let Some(line) = world.env.get(LINE).filter(|line| !line.is_empty()) else {
        return false;
    };
    let point = world.env.get(POINT).and_then(|point| point.parse().ok());
    let line: String = line.chars().take(point.unwrap_or(usize::MAX)).collect();
    world.out.lines(candidates(root, &line));
    true
}

/// Returns the tab completions for the last word of the command line `line`.
fn candidates(root: &Command, line: &str) -> Vec<String> {
    let (before, last) = line.rsplit_once(char::is_whitespace).unwrap_or_default();
    let words = before.split_whitespace().skip(1);
    let command = words.fold(root, |above, word| {
        above.find_subcommand(word).unwrap_or(above)
    });
    let mut flags = command.get_arguments().filter(|arg| !arg.is_hide_set());
    let mut all: Vec<String> = if last.starts_with('-') {
        let dashes = if last.starts_with("--") { "--" } else { "-" };
        let names = flags.filter_map(Arg::get_long);
        names.map(|name| format!("{dashes}{name}")).collect()
    } else if command.has_subcommands() {
        let names = command.get_subcommands().map(Command::get_name);
        names.map(str::to_owned).collect()
    } else {
        // If the previous word is a flag, suggest that flag's values. Otherwise suggest the
        // positional argument's values.
        let flag = before
            .split_whitespace()
            .next_back()
            .filter(|word| word.starts_with('-'));
        let flag = flag.map(|word| word.trim_start_matches('-'));
        let arg = flags.find(|arg| arg.get_long() == flag && !arg.is_require_equals_set());
        let values = arg.map_or_default(Arg::get_possible_values);
        values
            .iter()
            .map(|value| value.get_name().to_owned())
            .collect()
    };
    all.retain(|word| word.starts_with(last));
    all.sort();
    all
}
