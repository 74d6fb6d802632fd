//! One plug-in as a [`Provider`]: runs its program, and reads its answer.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};

use super::description::{Description, PROTOCOL, leak, message};
use crate::common::grammar::MASK;
use crate::common::list::{self, Entry, or_empty};
use crate::exec::run::{self, with_exit_status};
use crate::{
    ADDRESS_KEYS, About, BoxFuture, ExecError, Io, Keys, Kind, Limits, Lookup, Output, Pace,
    Provider, ResolveError, Secret, Seen,
};

const DESCRIBE: &str = "describe the plug-in";
const RESOLVE: &str = "run the plug-in";

const START_HINT: &str = "the file exists; it must be executable, and a script's first line must be `#!` and an \
                          installed interpreter, without a byte order mark or a Windows line ending";

/// A description needs no network, and the agent's start waits for it.
const DESCRIBE_LIMITS: Limits = Limits {
    deadline: Duration::from_secs(5),
    pages: 1,
    body_bytes: 64 << 10,
};

#[derive(Debug)]
pub(super) struct Plugin {
    name: &'static str,
    program: String,
    about: &'static About,
    keys: Keys,
    /// The keys that the program gets, and whether each is required.
    pub(super) inputs: Vec<(&'static str, bool)>,
    environment: Vec<String>,
}

#[derive(Deserialize)]
pub(super) struct Answer {
    pub(super) status: Status,
    #[serde(default)]
    instances: Option<Vec<Entry>>,
    #[serde(default, deserialize_with = "or_empty")]
    error: Failure,
}

#[derive(Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub(super) enum Status {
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

/// The values of a lookup's keys.
#[derive(Clone)]
pub(super) struct Input {
    pub(super) keys: BTreeMap<&'static str, String>,
    pub(super) secrets: Vec<Secret>,
}

impl Input {
    pub(super) fn request(&self, limits: &Limits) -> Value {
        let seconds = limits.deadline.mul_f64(0.9).as_secs();
        json!({"protocol": PROTOCOL, "keys": self.keys, "timeout_seconds": seconds})
    }

    /// Hides the secrets, also where a program has printed them as JSON.
    pub(super) fn scrub(&self, text: &str) -> String {
        self.secrets.iter().fold(text.to_owned(), |text, secret| {
            let quoted = Value::from(secret.reveal()).to_string();
            let escaped = quoted.get(1..quoted.len() - 1).unwrap_or_default();
            text.replace(secret.reveal(), MASK).replace(escaped, MASK)
        })
    }
}

impl Plugin {
    /// Asks the program for its description. Callers may or may not run in a runtime, so this starts
    /// its own, on another thread.
    pub(super) fn describe(name: &str, program: &Path) -> Result<Self, ResolveError> {
        let (name, program) = (leak(name), program.to_string_lossy().into_owned());
        let error = |kind| ResolveError::new(kind, name, DESCRIBE).with("program", &program);
        let (io, argv) = (Io::real(), vec![program.clone(), "describe".to_owned()]);
        let command = run::command(&io, &DESCRIBE_LIMITS, argv, std::iter::empty());
        let ask = move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build();
            Some(runtime.ok()?.block_on(io.exec().run(command)))
        };
        let output = std::thread::spawn(ask).join().ok().flatten();
        let output = output.ok_or_else(|| error(Kind::Internal))?;
        let output = output.map_err(|cause| match cause {
            // The file exists, so the system has not found or recognised its interpreter.
            ExecError::Absent { .. } | ExecError::Failed { .. } => error(Kind::Unavailable)
                .with("hint", START_HINT)
                .with_source(cause),
            ExecError::Deadline { .. } => error(Kind::Timeout)
                .with(
                    "hint",
                    "make `describe` answer at once, without the network",
                )
                .with_source(cause),
            _ => error(run::kind(&cause)).with_source(cause),
        })?;
        if output.code != Some(0) {
            return Err(with_exit_status(error(Kind::Unavailable), &output));
        }
        let invalid = |why: String| error(Kind::Answer).with("reply", &format!("the output {why}"));
        let description: Description = message(&output.stdout).map_err(invalid)?;
        let own: &[_] = description.keys().map_err(invalid)?.leak();
        Ok(Self {
            name,
            about: Box::leak(Box::new(description.about())),
            keys: vec![own, ADDRESS_KEYS].leak(),
            inputs: description.inputs(),
            environment: description.environment,
            program,
        })
    }

    /// Takes each key's value from the query, its file or its variable.
    pub(super) async fn input(&self, lookup: Lookup<'_>) -> Result<Input, ResolveError> {
        let (mut keys, mut secrets) = (BTreeMap::new(), Vec::new());
        for &(name, is_required) in &self.inputs {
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
                return Err(self
                    .error(Kind::Query)
                    .with("cause", &format!("no `{name}`")));
            }
            keys.extend(value.map(|value| (name, value)));
        }
        Ok(Input { keys, secrets })
    }

    /// Runs the program with a request. Its output may contain secrets.
    pub(super) async fn send(
        &self,
        lookup: Lookup<'_>,
        request: &str,
    ) -> Result<Output, ResolveError> {
        let argv = vec![self.program.clone(), "resolve".to_owned()];
        let variables = self.environment.iter().map(String::as_str);
        let command = run::command(lookup.io, lookup.limits, argv, variables);
        let output = lookup
            .io
            .exec()
            .run_with(command, format!("{request}\n").into());
        output
            .await
            .map_err(|cause| self.error(run::kind(&cause)).with_source(cause))
    }

    fn error(&self, kind: Kind) -> ResolveError {
        ResolveError::new(kind, self.name, RESOLVE).with("program", &self.program)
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
        let input = self.input(lookup).await?;
        let mut output = self
            .send(lookup, &input.request(lookup.limits).to_string())
            .await?;
        output.stderr = input.scrub(&String::from_utf8_lossy(&output.stderr)).into();
        let invalid = |why: String| {
            let why = input.scrub(&format!("the output {why}"));
            with_exit_status(self.error(Kind::Answer).with("reply", &why), &output)
        };
        let answer = match message::<Answer>(&output.stdout) {
            Ok(answer) if answer.status == Status::Failed => {
                return Err(self.failure(&answer.error, &input));
            }
            _ if output.code != Some(0) => {
                return Err(with_exit_status(self.error(Kind::Unavailable), &output));
            }
            answer => answer.map_err(invalid)?,
        };
        let entries = answer
            .instances
            .ok_or_else(|| invalid("lacks `instances`".to_owned()))?;
        for mut it in list::instances(entries, RESOLVE).map_err(invalid)? {
            let texts = [&mut it.id, &mut it.name, &mut it.zone]
                .into_iter()
                .flatten();
            texts
                .chain(it.tags.values_mut())
                .for_each(|text| *text = input.scrub(text));
            seen.add(it);
        }
        if answer.status == Status::Partial || !answer.error.message.is_empty() {
            seen.gap(
                "part of the plug-in's results",
                self.failure(&answer.error, &input),
            );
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

    fn read<'a>(
        &'a self,
        lookup: Lookup<'a>,
        seen: &'a mut Seen,
    ) -> BoxFuture<'a, Result<(), ResolveError>> {
        Box::pin(self.resolve(lookup, seen))
    }
}
