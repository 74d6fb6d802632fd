//! Help for each provider, generated from the same tables that validate `provider=...` strings.

use quorate_discovery::{Key, Need, Provider, Query, providers};

use super::{Failure, World};
use crate::cli::table::columns;

/// Prints one line for each provider.
pub(super) fn list(world: &mut World) {
    let row = |provider: &&dyn Provider| {
        vec![
            provider.name().to_owned(),
            provider.about().finds.to_owned(),
        ]
    };
    let rows: Vec<Vec<String>> = providers().iter().map(row).collect();
    world.out.lines(columns(&rows));
}

/// Prints the documentation of a provider.
///
/// # Errors
/// If the provider does not exist. The error suggests similar names.
pub(super) fn one(name: &str, world: &mut World) -> Result<(), Failure> {
    let Some(provider) = providers()
        .into_iter()
        .find(|provider| provider.name() == name)
    else {
        // The parser already has an error message for an unknown provider. Get that message by
        // parsing `provider=<name>`.
        let quoted = name.replace(['"', '\\'], "");
        let refused = Query::parse(&format!("provider=\"{quoted}\""));
        let why = refused.map_or_else(|error| error.to_string(), |query| query.to_string());
        return Err(Failure::new(why));
    };
    let about = provider.about();
    world.out.line(format!("provider={name}: {}", about.finds));
    for (title, text) in [
        ("Credentials", about.credentials),
        ("Permissions", about.permissions),
        ("Link", about.link),
    ] {
        if !text.is_empty() {
            world.out.line(format!("\n{title}: {text}"));
        }
    }
    world.out.line("\nKeys:");
    let rows: Vec<Vec<String>> = provider.keys().iter().copied().flatten().map(row).collect();
    for line in columns(&rows) {
        world.out.line(format!("  {line}"));
    }
    Ok(())
}

fn row(key: &Key) -> Vec<String> {
    let need = match key.need {
        Need::Required | Need::Filled => "required",
        Need::Optional => "optional",
    };
    let secret = if key.secret { "secret" } else { "" };
    let mut doc = key.doc.to_owned();
    if !key.choices.is_empty() {
        doc = format!("{doc}; one of {}", key.choices.join(", "));
    }
    if let Some(variable) = key.variable {
        doc = format!("{doc}; defaults to the environment variable {variable}");
    }
    vec![key.name.to_owned(), need.to_owned(), secret.to_owned(), doc]
}
