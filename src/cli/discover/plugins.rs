//! Loads the plug-ins that a `discover` command needs, and prints their conformance checks.

use std::path::Path;

use quorate_discovery::{Io, Limits, Query, plugins};

use super::{DONE, Discover, FAILED, Failure, World, chain, query_error, strings};

/// Loads the plug-ins that the command names. For `-providers` it loads all, and only reports one
/// that is broken.
pub(super) fn load(folder: &Path, command: &Discover, world: &mut World) -> Result<(), Failure> {
    let unreadable = |error| {
        Failure::new(format!(
            "-provider-dir {} cannot be read: {error}",
            folder.display()
        ))
    };
    let names = plugins::names(folder).map_err(unreadable)?;
    let load =
        |text: &str| plugins::load(folder, text).map_err(|it| chain("Error in the plug-in", &it));
    for name in names.iter().filter(|_| command.providers) {
        if let Err(problem) = load(&format!("provider={name}")) {
            world.out.problem(problem);
        }
    }
    let words = command
        .words
        .strip_prefix(&["addrs".to_owned()])
        .unwrap_or(&command.words);
    let explained = command
        .help_provider
        .iter()
        .map(|name| format!("provider={name}"));
    let mut texts = strings::of_words(words).into_iter().chain(explained);
    texts.try_for_each(|text| {
        load(&text).map_err(Failure::new)?;
        if let Some(hint) = plugins::hint(folder, &text) {
            world.out.problem(hint);
        }
        Ok(())
    })
}

/// Prints one line for each rule, and returns the exit code.
pub(super) async fn check(
    texts: &[String],
    limits: &Limits,
    world: &mut World,
) -> Result<u8, Failure> {
    let mut code = DONE;
    for text in texts {
        let query = Query::parse(text).map_err(|error| Failure::new(query_error(text, &error)))?;
        let built_in = || Failure::new(format!("{} is built in, and no plug-in", query.provider()));
        for (rule, verdict) in plugins::check(&query, &Io::real(), limits)
            .await
            .ok_or_else(built_in)?
        {
            match verdict {
                Ok(()) => world.out.line(format!("ok      {rule}")),
                Err(seen) => {
                    world.out.line(format!("FAILED  {rule}: {seen}"));
                    code = FAILED;
                }
            }
        }
    }
    Ok(code)
}
