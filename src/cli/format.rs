//! `-format`: prints a result for people, or as JSON for programs.

use serde::Serialize;

use super::{Failure, World};

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Style {
    Pretty,
    Json,
}

// The `-format` option, shared by several commands. This is not a doc comment, because clap would
// use it as those commands' description.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(super) struct Format {
    /// Output format
    #[arg(long, value_name = "FORMAT", default_value = "pretty")]
    format: Style,
}

impl Format {
    pub(super) fn is_json(self) -> bool {
        self.format == Style::Json
    }

    /// Prints a result as JSON, or else its `lines` for people.
    pub(super) fn print(
        self,
        result: &impl Serialize,
        lines: Vec<String>,
        world: &mut World,
    ) -> Result<(), Failure> {
        if self.is_json() {
            return print_json(result, world);
        }
        world.out.lines(lines);
        Ok(())
    }
}

/// Prints a value as indented JSON. Strings need no sanitizing, because JSON escapes control
/// characters.
pub(super) fn print_json(value: &impl Serialize, world: &mut World) -> Result<(), Failure> {
    let text =
        serde_json::to_string_pretty(value).map_err(Failure::context("Error printing JSON"))?;
    world.out.raw_line(text);
    Ok(())
}
