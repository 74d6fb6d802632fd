//! The conformance checks for a plug-in. They run its real program, so they cannot play the faults
//! of its API, as the suite for providers in Rust does.

use serde_json::json;

use super::description::message;
use super::plugin::{Answer, Input, Status};
use crate::common::error::causes;
use crate::{Io, Limits, Lookup, Provider as _, Query, Secret, resolve_within};

/// Sent in place of each secret. It must be refused or ignored, but never printed.
const WRONG_SECRET: &str = "wrong-secret-of-the-conformance-check";

/// Checks a loaded plug-in with a query for which it finds an address. Returns each rule, with
/// what the plug-in did if it broke the rule; `None` if the query's provider is no plug-in.
pub async fn check(
    query: &Query,
    io: &Io,
    limits: &Limits,
) -> Option<Vec<(String, Result<(), String>)>> {
    let plugin = super::all()
        .into_iter()
        .find(|it| it.name() == query.provider())?;
    let lookup = Lookup { query, io, limits };
    let found = match resolve_within(query, io, limits).await {
        Ok(answer) if answer.contacts.is_empty() => Err("it found no address".to_owned()),
        Ok(answer) => answer
            .gaps
            .first()
            .map_or(Ok(()), |it| Err(causes(&it.error))),
        Err(error) => Err(causes(&error)),
    };
    let mut results = vec![
        ("it describes itself and its keys".to_owned(), Ok(())),
        (
            "the query gets a complete answer with an address".to_owned(),
            found,
        ),
    ];
    let Ok(input) = plugin.input(lookup).await else {
        return Some(results);
    };
    let mut is_discreet = true;
    for (rule, request, status) in trials(&plugin.inputs, &input, limits) {
        let output = plugin
            .send(lookup, &request)
            .await
            .map_err(|it| causes(&it));
        let verdict = output.and_then(|output| {
            let printed = [&*output.stdout, &*output.stderr].concat();
            let printed = String::from_utf8_lossy(&printed);
            is_discreet &= input.scrub(&printed) == printed && !printed.contains(WRONG_SECRET);
            let answer = message::<Answer>(&output.stdout);
            let answer = answer.map_err(|why| input.scrub(&format!("the output {why}")))?;
            let fits = status.is_none_or(|it| it == answer.status);
            fits.then_some(())
                .ok_or_else(|| "the answer has another status".to_owned())
        });
        results.push((rule, verdict));
    }
    let shown = || "a secret is in its standard output or error".to_owned();
    results.push((
        "it prints no secret".to_owned(),
        is_discreet.then_some(()).ok_or_else(shown),
    ));
    Some(results)
}

/// A rule, the request that tests it, and the status that the answer must have.
type Trial = (String, String, Option<Status>);

fn trials(keys: &[(&'static str, bool)], input: &Input, limits: &Limits) -> Vec<Trial> {
    let with = |name: &str, value| {
        let mut request = input.request(limits);
        if let Some(fields) = request.as_object_mut() {
            fields.insert(name.to_owned(), value);
        }
        request.to_string()
    };
    let mut all = vec![
        (
            "an unknown field is ignored".to_owned(),
            with("later", json!(1)),
            Some(Status::Complete),
        ),
        (
            "an unknown version fails".to_owned(),
            with("protocol", json!(999)),
            Some(Status::Failed),
        ),
        (
            "a request that is not JSON fails".to_owned(),
            "{".to_owned(),
            Some(Status::Failed),
        ),
    ];
    for &(name, is_required) in keys {
        let mut other = input.keys.clone();
        let value = other.remove(name);
        if is_required {
            let rule = format!("a request without `{name}` fails");
            all.push((rule, with("keys", json!(other)), Some(Status::Failed)));
        }
        if input
            .secrets
            .iter()
            .map(Secret::reveal)
            .any(|it| Some(it) == value.as_deref())
        {
            other.insert(name, WRONG_SECRET.to_owned());
            let rule = format!("a wrong `{name}` gets a valid answer");
            all.push((rule, with("keys", json!(other)), None));
        }
    }
    all
}
