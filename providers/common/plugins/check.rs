//! The conformance checks for a plug-in. They run its real program, so they cannot play the faults
//! of its API, as the suite for providers in Rust does.

use serde_json::json;

use super::machines::{NOTICES, PLACE, STATES};
use super::plugin::{Input, Plugin, RESOLVE};
use crate::error::chain;
use crate::resolve;
use crate::{
    Io, Limits, Lookup, MachineId, MachineState, Machines as _, Output, Place, Provider as _,
    Query, ResolveError, Secret, Seen,
};

/// Sent in place of each secret. It must be refused or ignored, but never printed.
const WRONG_SECRET: &str = "wrong-secret-of-the-conformance-check";

/// An id that no machine has. It is a number because many APIs accept nothing else.
const INVENTED_ID: &str = "999999999";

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
    Some(verdicts(plugin, Lookup { query, io, limits }).await)
}

pub(super) async fn verdicts(
    plugin: &Plugin,
    lookup: Lookup<'_>,
) -> Vec<(String, Result<(), String>)> {
    let found = match resolve::run(plugin, lookup).await {
        Ok(answer) if answer.contacts.is_empty() => Err("it found no address".to_owned()),
        Ok(answer) => answer
            .gaps
            .first()
            .map_or(Ok(()), |gap| Err(chain(&gap.error))),
        Err(error) => Err(chain(&error)),
    };
    let mut results = vec![
        ("it describes itself and its keys".to_owned(), Ok(())),
        (
            "the query gets a complete answer with an address".to_owned(),
            found,
        ),
    ];
    let Ok(mut input) = plugin.input_for(lookup, RESOLVE).await else {
        return results;
    };
    input.secrets.push(Secret::new(WRONG_SECRET));
    let scrubber = input.scrubber();
    let mut is_discreet = true;
    let mut inspect = |output: &Output| {
        let printed = [&*output.stdout, &*output.stderr].concat();
        let printed = String::from_utf8_lossy(&printed);
        is_discreet &= scrubber.scrub(&printed) == printed;
    };
    for trial in trials(plugin, &input, lookup.limits) {
        let output = plugin
            .send(lookup, RESOLVE, &trial.input, &trial.request)
            .await;
        let verdict = output.map_err(|error| chain(&error)).and_then(|output| {
            inspect(&output);
            let mut seen = Seen::default();
            let failure = plugin
                .interpret(lookup, output, &trial.input, &mut seen)
                .err();
            trial.wanted.judge(failure.as_ref(), &seen)
        });
        results.push((trial.rule, verdict));
    }
    if plugin.has_call(PLACE) {
        let mut place = Place::default();
        results.extend(optional_calls(plugin, lookup, &input, &mut place).await);
        let id = place.machine.id;
        for (call, request) in [
            (PLACE, input.request(lookup.limits)),
            (
                STATES,
                input.request_with(lookup.limits, "ids", json!([id])),
            ),
            (NOTICES, input.request_with(lookup.limits, "id", json!(id))),
        ] {
            if plugin.has_call(call)
                && let Ok(output) = plugin
                    .send(lookup, call, &input, &request.to_string())
                    .await
            {
                inspect(&output);
            }
        }
    }
    let shown = || "a secret is in its standard output or error".to_owned();
    results.push((
        "it prints no secret".to_owned(),
        is_discreet.ok_or_else(shown),
    ));
    results
}

/// Checks the declared calls about machines, and fills in `place`.
async fn optional_calls(
    plugin: &Plugin,
    lookup: Lookup<'_>,
    input: &Input,
    place: &mut Place,
) -> Vec<(String, Result<(), String>)> {
    let verdict = |rule: &str, read: Result<(), ResolveError>| {
        (rule.to_owned(), read.map_err(|error| chain(&error)))
    };
    let read = plugin.place(lookup, place).await;
    let mut results = vec![verdict("`place` names this machine", read)];
    let own = &place.machine;
    if own.id.is_empty() {
        return results;
    }
    if plugin.has_call(NOTICES) {
        let read = plugin.notices(lookup, place, &mut Vec::new()).await;
        results.push(verdict("`notices` gets a complete answer", read));
    }
    if !plugin.has_call(STATES) {
        return results;
    }
    let invented = MachineId {
        scope: own.scope.clone(),
        id: INVENTED_ID.to_owned(),
    };
    let machines = [own.clone(), invented];
    let found = match plugin.states(lookup, own, &machines).await.as_deref() {
        Err(error) | Ok([Err(error), _] | [_, Err(error)]) => Err(chain(error)),
        Ok([Ok(MachineState::Exists), Ok(MachineState::Absent { .. })]) => Ok(()),
        Ok(_) => Err(format!(
            "it must answer `exists` for {}, and `absent` for {INVENTED_ID}",
            own.id
        )),
    };
    results.push((
        "`states` tells this machine from an invented one".to_owned(),
        found,
    ));
    for (name, wrong) in with_wrong_secrets(input) {
        let answers = plugin.ask_states(lookup, &wrong, own, &machines).await;
        let found = match answers.as_deref() {
            Ok([Ok(state), _]) if *state != MachineState::Exists => {
                Err("it reported this machine as gone; use the status `failed`".to_owned())
            }
            _ => Ok(()),
        };
        results.push((format!("a wrong `{name}` makes no machine gone"), found));
    }
    results
}

/// A rule, and the run that tests it.
struct Trial {
    rule: String,
    input: Input,
    request: String,
    wanted: Wanted,
}

/// What a lookup must make of the program's output.
#[derive(Clone, Copy)]
enum Wanted {
    Complete,
    Failure,
    /// Anything but a complete answer without instances.
    NoEmptyList,
}

impl Wanted {
    fn judge(self, failure: Option<&ResolveError>, seen: &Seen) -> Result<(), String> {
        let error = failure.or_else(|| seen.gaps.first().map(|gap| &gap.error));
        let answer = match self {
            Self::Complete => return error.map_or(Ok(()), |error| Err(chain(error))),
            Self::Failure if error.is_none() || !seen.instances.is_empty() => "a list",
            Self::NoEmptyList if error.is_none() && seen.instances.is_empty() => "an empty list",
            Self::Failure | Self::NoEmptyList => return Ok(()),
        };
        Err(format!(
            "it answered with {answer}; use the status `failed`, or an exit code other than 0"
        ))
    }
}

fn trials(plugin: &Plugin, input: &Input, limits: &Limits) -> Vec<Trial> {
    let with_input = |rule: String, input: Input, wanted| Trial {
        rule,
        request: input.request(limits).to_string(),
        input,
        wanted,
    };
    let with_request = |rule: &str, request, wanted| Trial {
        request,
        ..with_input(rule.to_owned(), input.clone(), wanted)
    };
    let field = |name: &str, value: u64| input.request_with(limits, name, json!(value)).to_string();
    let mut all = vec![
        with_request(
            "an unknown field is ignored",
            field("later", 1),
            Wanted::Complete,
        ),
        with_request(
            "an unknown version fails",
            field("protocol", 999),
            Wanted::Failure,
        ),
        with_request(
            "a request that is not JSON fails",
            "{".to_owned(),
            Wanted::Failure,
        ),
    ];
    for (name, _) in plugin.inputs.iter().filter(|(_, is_required)| *is_required) {
        let mut other = input.clone();
        other.keys.remove(name);
        all.push(with_input(
            format!("a request without `{name}` fails"),
            other,
            Wanted::Failure,
        ));
    }
    for (name, wrong) in with_wrong_secrets(input) {
        let rule = format!("a wrong `{name}` gets no empty list");
        all.push(with_input(rule, wrong, Wanted::NoEmptyList));
    }
    all
}

/// The name of each secret, with an input in which that secret is wrong.
fn with_wrong_secrets(input: &Input) -> Vec<(&str, Input)> {
    let mut all = Vec::new();
    let keys = input.keys.iter().map(|(name, value)| (*name, value));
    let variables = input
        .variables
        .iter()
        .map(|(name, value)| (name.as_str(), value));
    for (name, value) in keys.chain(variables) {
        if input.secrets.iter().any(|secret| secret.reveal() == value) {
            let mut other = input.clone();
            let values = other.keys.values_mut().chain(other.variables.values_mut());
            for copy in values.filter(|copy| *copy == value) {
                WRONG_SECRET.clone_into(copy);
            }
            all.push((name, other));
        }
    }
    all
}
