//! One plug-in as a [`Provider`]: runs its program, and reads its answer.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::description::{Description, PROTOCOL, leak, message};
use super::machines::{NOTICES, PLACE, STATES};
use super::secrets::{BYTES_MIN, Scrubber};
use crate::list::{self, Entry, or_empty};
use crate::program::{self, with_exit_status, with_last_line};
use crate::{
    ADDRESS_KEYS, About, BoxFuture, ExecError, Instance, Io, Keys, Kind, Limits, Lookup, Machines,
    Output, Pace, Phase, Provider, ResolveError, Secret, Seen, is_secret,
};

const DESCRIBE: &str = "describe the plug-in";
const RUN: &str = "run the plug-in";

pub(super) const RESOLVE: &str = "resolve";

const START_HINT: &str = "the file exists; it must be executable, and a script's first line must be `#!` and an \
                          installed interpreter, without a byte order mark or a Windows line ending";

const LINE_ENDING_HINT: &str = "the script has Windows line endings (CRLF); save it with LF";

/// A description needs no network, and the agent's start waits for it.
const DESCRIBE_LIMITS: Limits = Limits {
    deadline: Duration::from_secs(5),
    pages: 1,
    body_bytes: 64 << 10,
};

#[derive(Debug, Clone)]
pub(super) struct Plugin {
    name: &'static str,
    program: String,
    about: &'static About,
    keys: Keys,
    /// The keys that the program gets, and whether each is required.
    pub(super) inputs: Vec<(&'static str, bool)>,
    environment: Vec<String>,
    calls: Vec<String>,
}

/// A complete or partial answer.
pub(super) struct Reply<T> {
    pub(super) body: T,
    /// Why the answer is partial.
    pub(super) gap: Option<ResolveError>,
}

#[derive(Deserialize)]
struct List {
    instances: Option<Vec<Entry>>,
    /// The ids of stopped machines. In `instances`, version 0.6 would take them for running.
    #[serde(default, deserialize_with = "or_empty")]
    stopped: Vec<String>,
    /// The ids of machines that are being created or started.
    #[serde(default, deserialize_with = "or_empty")]
    starting: Vec<String>,
}

/// What the answers to all calls have in common.
#[derive(Deserialize)]
struct Answer {
    status: Status,
    #[serde(default, deserialize_with = "or_empty")]
    error: Failure,
}

#[derive(Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
enum Status {
    Complete,
    Partial,
    Failed,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Failure {
    kind: String,
    message: String,
    retry_after_seconds: Option<f64>,
}

/// The values of a lookup's keys and variables.
#[derive(Clone)]
pub(super) struct Input {
    pub(super) keys: BTreeMap<&'static str, String>,
    pub(super) variables: BTreeMap<String, String>,
    /// The values of the secret keys, and of the variables whose names suggest a secret.
    pub(super) secrets: Vec<Secret>,
}

impl Input {
    pub(super) fn request(&self, limits: &Limits) -> Value {
        let seconds = limits.deadline.mul_f64(0.9).as_secs();
        json!({"protocol": PROTOCOL, "keys": self.keys, "timeout_seconds": seconds})
    }

    /// The request with one field added or replaced.
    pub(super) fn request_with(&self, limits: &Limits, name: &str, value: Value) -> Value {
        let mut request = self.request(limits);
        if let Some(fields) = request.as_object_mut() {
            fields.insert(name.to_owned(), value);
        }
        request
    }

    pub(super) fn scrubber(&self) -> Scrubber {
        Scrubber::new(self.secrets.iter().map(Secret::reveal))
    }

    /// Prepares a text for an error. It hides all variables too, because nothing declares which of
    /// them are secret.
    fn scrub(&self, text: &str) -> String {
        let variables = self.variables.values().map(String::as_str);
        let variables = variables.filter(|value| value.len() >= BYTES_MIN);
        let secrets = self.secrets.iter().map(Secret::reveal);
        Scrubber::new(secrets.chain(variables)).scrub(text)
    }

    fn scrub_stderr(&self, stderr: &[u8]) -> Vec<u8> {
        self.scrub(&String::from_utf8_lossy(stderr)).into()
    }
}

/// Whether the file is a script whose first line ends as in Windows.
fn has_windows_line_ending(program: &str) -> bool {
    // Linux reads this much of that line.
    let mut start = [0; 256];
    let read = std::fs::File::open(program).and_then(|mut file| file.read(&mut start));
    let line = start
        .split(|byte| *byte == b'\n')
        .next()
        .unwrap_or_default();
    read.is_ok() && line.starts_with(b"#!") && line.ends_with(b"\r")
}

impl Plugin {
    /// Asks the program for its description. Callers may or may not run in a runtime, so this starts
    /// its own, on another thread.
    pub(super) fn describe(name: &str, program: &Path) -> Result<Self, ResolveError> {
        let (name, program) = (leak(name), program.to_string_lossy().into_owned());
        let error = |kind| ResolveError::new(kind, name, DESCRIBE).with("program", &program);
        let (io, argv) = (Io::real(), vec![program.clone(), "describe".to_owned()]);
        let command = program::command(&io, &DESCRIBE_LIMITS, argv, std::iter::empty());
        let mut stderr = Vec::new();
        let running = io.exec().run(command, None, &mut stderr);
        let ask = move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build();
            Some(runtime.ok()?.block_on(running))
        };
        let output = std::thread::scope(|scope| scope.spawn(ask).join().ok().flatten());
        let output = output.ok_or_else(|| error(Kind::Internal))?;
        let output = output.map_err(|cause| match cause {
            ExecError::Failed { .. } if matches!(Path::new(&program).try_exists(), Ok(false)) => {
                error(Kind::Unavailable).with("cause", "it is a link to a missing file")
            }
            // The file exists, so the system has not found or recognised its interpreter.
            ExecError::Failed { .. } => error(Kind::Unavailable)
                .with("hint", START_HINT)
                .with_source(cause),
            ExecError::Deadline { .. } => with_last_line(error(Kind::Timeout), &stderr)
                .with(
                    "hint",
                    "make `describe` answer at once, without the network",
                )
                .with_source(cause),
            _ => error(program::kind(&cause)).with_source(cause),
        })?;
        if output.code != Some(0) {
            let mut error = error(Kind::Unavailable);
            if has_windows_line_ending(&program) {
                error = error.with("hint", LINE_ENDING_HINT);
            }
            return Err(with_exit_status(error, &output));
        }
        let invalid = |why: String| error(Kind::Answer).with("reply", &format!("the output {why}"));
        let description: Description = message(&output.stdout).map_err(invalid)?;
        let has = |call: &str| description.calls.iter().any(|name| name == call);
        if (has(STATES) || has(NOTICES)) && !has(PLACE) {
            return Err(invalid(
                "lacks `place` in `calls`, which the other calls need".to_owned(),
            ));
        }
        let own: &[_] = description.keys().map_err(invalid)?.leak();
        Ok(Self {
            name,
            about: Box::leak(Box::new(description.about())),
            keys: vec![own, ADDRESS_KEYS].leak(),
            inputs: description.inputs(),
            environment: description.environment,
            calls: description.calls,
            program,
        })
    }

    pub(super) fn has_call(&self, call: &str) -> bool {
        self.calls.iter().any(|name| name == call)
    }

    /// Takes each key's value from the query, its file or its variable.
    pub(super) async fn input_for(
        &self,
        lookup: Lookup<'_>,
        call: &str,
    ) -> Result<Input, ResolveError> {
        let (mut keys, mut secrets) = (BTreeMap::new(), Vec::new());
        for &(name, is_required) in &self.inputs {
            // Clients make these calls too, and have no credentials for the platform's API.
            let is_required = is_required && ![PLACE, NOTICES].contains(&call);
            let value = match (
                lookup.query.key(name).is_some_and(|it| it.secret),
                is_required,
            ) {
                (true, true) => Some(lookup.needed_secret(name).await?),
                (true, false) => lookup.secret(name).await?,
                (false, _) => None,
            };
            secrets.extend(value.clone());
            let value = value
                .map(|it| it.reveal().to_owned())
                .or_else(|| lookup.value(name));
            if value.is_none() && is_required {
                // `Kind::Query` would end the retries, and with the last source the agent.
                return Err(self
                    .error(Kind::Unavailable)
                    .with("cause", &format!("no `{name}`")));
            }
            keys.extend(value.map(|value| (name, value)));
        }
        let mut variables = BTreeMap::new();
        for name in &self.environment {
            if let Some(value) = lookup.io.environment().value(name) {
                if value.len() >= BYTES_MIN && is_secret(self.name, &name.to_lowercase()) {
                    secrets.push(Secret::new(&value));
                }
                variables.insert(name.clone(), value);
            }
        }
        Ok(Input {
            keys,
            variables,
            secrets,
        })
    }

    /// Runs the program with a request. Its output may contain secrets.
    pub(super) async fn send(
        &self,
        lookup: Lookup<'_>,
        call: &str,
        input: &Input,
        request: &str,
    ) -> Result<Output, ResolveError> {
        let argv = vec![self.program.clone(), call.to_owned()];
        let mut command = program::command(lookup.io, lookup.limits, argv, std::iter::empty());
        command.environment.extend(input.variables.clone());
        let request = Some(format!("{request}\n").into());
        let mut stderr = Vec::new();
        let output = lookup.io.exec().run(command, request, &mut stderr).await;
        output.map_err(|cause| {
            let error = self.error(program::kind(&cause)).with_source(cause);
            if error.kind() == Kind::Timeout {
                with_last_line(error, &input.scrub_stderr(&stderr))
            } else {
                error
            }
        })
    }

    /// Makes one of the optional calls.
    pub(super) async fn call<T: DeserializeOwned>(
        &self,
        lookup: Lookup<'_>,
        call: &str,
        input: &Input,
        request: &Value,
    ) -> Result<Reply<T>, ResolveError> {
        let output = self.send(lookup, call, input, &request.to_string()).await?;
        self.reply(output, input, Ok)
    }

    pub(super) fn error(&self, kind: Kind) -> ResolveError {
        ResolveError::new(kind, self.name, RUN).with("program", &self.program)
    }

    fn failure(&self, failure: &Failure, input: &Input) -> ResolveError {
        // No kind ends the retries, because the operator may repair the plug-in while agents run.
        let kind = match failure.kind.as_str() {
            "credentials" => Kind::Credentials,
            "denied" => Kind::Denied,
            "throttled" => Kind::Throttled,
            "absent" => Kind::Absent,
            _ => Kind::Unavailable,
        };
        let error = self
            .error(kind)
            .with("message", &input.scrub(&failure.message));
        match failure.retry_after_seconds.map(Duration::try_from_secs_f64) {
            Some(Ok(pause)) => error.with_pause(pause),
            _ => error,
        }
    }

    async fn resolve(&self, lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
        let input = self.input_for(lookup, RESOLVE).await?;
        let request = input.request(lookup.limits).to_string();
        let output = self.send(lookup, RESOLVE, &input, &request).await?;
        self.interpret(lookup, output, &input, seen)
    }

    /// Reads the output of any call. `convert` checks the fields that belong to that call.
    fn reply<T: DeserializeOwned, U>(
        &self,
        mut output: Output,
        input: &Input,
        convert: impl FnOnce(T) -> Result<U, String>,
    ) -> Result<Reply<U>, ResolveError> {
        output.stderr = input.scrub_stderr(&output.stderr);
        let invalid = |why: String| {
            let why = input.scrub(&format!("the output {why}"));
            with_exit_status(self.error(Kind::Answer).with("reply", &why), &output)
        };
        let answer = match message::<Answer>(&output.stdout) {
            Ok(answer) if answer.status == Status::Failed => {
                return Err(self.failure(&answer.error, input));
            }
            _ if output.code != Some(0) => {
                return Err(with_exit_status(self.error(Kind::Unavailable), &output));
            }
            answer => answer.map_err(invalid)?,
        };
        let is_partial = answer.status == Status::Partial || !answer.error.message.is_empty();
        Ok(Reply {
            body: message(&output.stdout).and_then(convert).map_err(invalid)?,
            gap: is_partial.then(|| self.failure(&answer.error, input)),
        })
    }

    /// Decides what the output of `resolve` means, for lookups and for the conformance checks.
    pub(super) fn interpret(
        &self,
        lookup: Lookup<'_>,
        output: Output,
        input: &Input,
        seen: &mut Seen,
    ) -> Result<(), ResolveError> {
        let reply = self.reply(output, input, |list: List| {
            let mut instances = list::instances(list.instances.ok_or("lacks `instances`")?, RUN)?;
            for (state, phase, ids) in [
                ("stopped", Phase::Stopped, list.stopped),
                ("starting", Phase::Starting, list.starting),
            ] {
                instances.extend(ids.into_iter().map(|id| Instance {
                    state: Some(state.to_owned()),
                    phase,
                    dropped: (!lookup.io.keeps_stopped).then(|| format!("is {state}")),
                    ..Instance::from_call(RUN).with_id(id)
                }));
            }
            Ok(instances)
        })?;
        let scrubber = input.scrubber();
        for mut it in reply.body {
            let texts = [&mut it.id, &mut it.name, &mut it.zone]
                .into_iter()
                .flatten();
            texts
                .chain(it.tags.values_mut())
                .for_each(|text| *text = scrubber.scrub(text));
            seen.add(it);
        }
        if let Some(gap) = reply.gap {
            seen.gap("part of the plug-in's results", gap);
        }
        Ok(())
    }
}

impl Provider for Plugin {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static About {
        self.about
    }

    fn keys(&self) -> Keys {
        self.keys
    }

    fn pace(&self, _query: &crate::Query) -> Pace {
        // Its API is unknown, so this is the pace of most large clouds.
        Pace::every(1)
    }

    fn machines(&self) -> Option<Arc<dyn Machines>> {
        self.has_call(PLACE)
            .then(|| -> Arc<dyn Machines> { Arc::new(self.clone()) })
    }

    fn read<'a>(
        &'a self,
        lookup: Lookup<'a>,
        seen: &'a mut Seen,
    ) -> BoxFuture<'a, Result<(), ResolveError>> {
        Box::pin(self.resolve(lookup, seen))
    }
}
