//! Says on standard error what Consul's terse answers leave out: that ACLs may have hidden results,
//! why a token is unknown, and how to get one.

use quorate_http::Seen;

use super::{Failure, Out};

const GET_TOKEN: &str = "Pass a token with -token-file or QUORATE_HTTP_TOKEN. Or give neither a \
    token nor an address, and run the command with sudo on a server that has a secret file.";

const UNKNOWN: &str = "the servers do not know this token. Check that it is a SecretID and not an \
    AccessorID, and that it has not expired or been deleted. An agent's recovery token works only \
    for that agent's own endpoints. A token of another datacenter needs the same \
    `primary_datacenter` in both.";

fn note(seen: Seen) -> Option<String> {
    let what = if seen.is_unknown {
        UNKNOWN
    } else if seen.is_filtered {
        "ACLs hide some results from this token."
    } else if seen.may_hide() {
        "ACLs may hide results, because no token was given."
    } else if seen.is_denied && !seen.has_token {
        "no token was given."
    } else {
        return None;
    };
    let remedy = if seen.has_empty_file {
        "The token file is empty. Write a token's SecretID into it."
    } else {
        GET_TOKEN
    };
    Some(format!("Note: {what}\n{remedy}"))
}

/// Prints the note now, for a command that runs until it is interrupted.
pub(super) fn print(out: &mut Out) {
    if let Some(note) = note(Seen::so_far()) {
        out.note_once(note);
    }
}

/// Adds the note to the result of a command. It follows the error, if there is one.
pub(super) fn explain(
    mut ended: Result<u8, Failure>,
    seen: Seen,
    out: &mut Out,
) -> Result<u8, Failure> {
    match (&mut ended, note(seen)) {
        (Err(failure), Some(note)) => failure.text = format!("{}\n{note}", failure.text),
        (Ok(_), Some(note)) => out.note_once(note),
        (_, None) => {}
    }
    ended
}
