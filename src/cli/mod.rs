//! The command line, with one file per command. A command queries an agent over HTTP, or calls
//! another module, and prints the result; it contains no cluster logic.
//!
//! Commands, options, messages, columns and exit codes match Consul's; only the program name
//! differs.

mod absent;
mod acl;
mod acl_notes;
mod agent;
mod catalog;
mod completion;
mod connect;
mod dashes;
mod debug;
mod discover;
mod event;
mod explain;
mod fleet;
mod format;
mod groups;
mod help;
mod info;
mod join;
mod keygen;
mod keyring;
mod kv;
mod lasting_token;
mod leave;
mod live;
mod lock;
mod login;
mod maint;
mod man;
mod members;
mod monitor;
mod operator;
mod out;
mod parse;
mod preflight;
mod process;
mod progress;
mod reload;
mod reset;
mod revoke;
mod rotate;
mod rotation;
mod rtt;
mod screen;
mod secret_file;
mod secrets;
mod secure_join;
mod services;
mod setup;
mod snapshot;
mod status;
mod table;
#[cfg(test)]
mod tests;
mod tls;
mod ui;
mod validate;
mod values;
mod version;
mod watch;
mod why;

pub use out::Out;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;
use std::io::Read;
use std::path::Path;
use std::process::ExitCode;

use clap::{FromArgMatches, Subcommand};
use futures_util::future::LocalBoxFuture;

/// The summary at the top of `quorate -help`.
const ABOUT: &str = "Joins machines into one cluster, and serves its nodes, services and keys";

/// The exit code for success.
const DONE: u8 = 0;
/// The exit code for a failure or wrong usage.
const FAILED: u8 = 1;
/// The exit code if `members` finds no matching member, if `discover` finds fewer addresses than
/// `-at-least` requires, or if `acl explain` finds the access denied.
const NOTHING: u8 = 2;
/// The exit code of `status`, `setup` and `info -why` if the agent is not ready.
const NOT_READY: u8 = 2;
/// The exit code of `discover` if its result is incomplete.
const PARTIAL: u8 = 3;
/// The name of the `agent` command, whose options are generated from `config::settings`.
const AGENT: &str = "agent";
/// The name of the `config` command. `config explain` takes the same options as `agent`.
const CONFIG: &str = "config";
/// The exit code for an unknown command.
const NO_COMMAND: u8 = 127;

/// A command's standard streams and environment variables. Network access does not go through this
/// type.
pub struct World {
    /// Standard output and standard error.
    pub out: Out,
    /// Standard input.
    pub stdin: Box<dyn Read + Send>,
    /// The environment variables that start with `QUORATE_` or `CONSUL_`, and those for shell
    /// completion.
    pub env: BTreeMap<String, String>,
}

impl World {
    /// Creates a `World` from this process's standard streams and environment. Skips environment
    /// variables that are not valid UTF-8.
    pub fn of_process() -> Self {
        let is_ours = |name: &str| {
            name.starts_with("QUORATE_")
                || name.starts_with("CONSUL_")
                || [completion::LINE, completion::POINT].contains(&name)
        };
        let texts = std::env::vars_os().filter_map(|(name, value)| {
            let name = name.into_string().ok().filter(|name| is_ours(name))?;
            Some((name, value.into_string().ok()?))
        });
        Self {
            out: Out::of_process(),
            stdin: Box::new(std::io::stdin()),
            env: texts.collect(),
        }
    }

    /// The current time, for display.
    fn time_of_day() -> String {
        let since = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
        let seconds = since.as_secs().saturating_mul(1_000);
        quorate_base::telemetry::rfc3339(seconds).replace(".000Z", "Z")
    }
}

impl fmt::Debug for World {
    /// Omits the values of environment variables, because a value may be a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("World")
            .field("out", &self.out)
            .field("env", &self.env.keys())
            .finish_non_exhaustive()
    }
}

/// Why a command failed.
#[derive(Debug)]
struct Failure {
    text: String,
    /// Whether this is a usage error. If so, the command's usage is printed with the message.
    is_misuse: bool,
}

impl Failure {
    fn new(text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            is_misuse: false,
        }
    }

    /// Returns a closure for `map_err`. The closure prefixes the error message with `what` and a
    /// colon.
    fn context<E: fmt::Display>(what: &str) -> impl Fn(E) -> Self {
        move |error| Self::new(format!("{what}: {error}"))
    }

    fn misuse(text: impl Into<String>) -> Self {
        Self {
            is_misuse: true,
            ..Self::new(text)
        }
    }
}

/// The commands.
#[derive(Debug, clap::Subcommand)]
enum Command {
    Join(join::Join),
    Members(members::Members),
    Leave(leave::Leave),
    ForceLeave(leave::ForceLeave),
    Info(info::Info),
    Status(status::Status),
    Ui(ui::Ui),
    Reload(reload::Reload),
    Reset(reset::Reset),
    /// Read, write and delete keys
    #[command(subcommand, arg_required_else_help = true)]
    Kv(kv::Kv),
    /// Manage the servers: raft, autopilot, limits and recovery
    #[command(subcommand, arg_required_else_help = true)]
    Operator(operator::Operator),
    /// Show the catalog of nodes and services
    #[command(subcommand, arg_required_else_help = true)]
    Catalog(catalog::Catalog),
    /// Register and deregister services with the agent
    #[command(subcommand, arg_required_else_help = true)]
    Services(services::Services),
    /// Manage access control: tokens, policies, roles and auth methods
    #[command(subcommand, arg_required_else_help = true)]
    Acl(Box<acl::Acl>),
    Event(event::Event),
    Lock(lock::Lock),
    Maint(maint::Maint),
    Monitor(monitor::Monitor),
    /// Save, restore and inspect backups of the cluster's state
    #[command(subcommand, arg_required_else_help = true)]
    Snapshot(snapshot::Snapshot),
    Watch(watch::Watch),
    Debug(debug::Record),
    Discover(discover::Discover),
    Keygen(keygen::Keygen),
    Keyring(keyring::Keyring),
    Login(login::Login),
    Logout(login::Logout),
    /// Manage the secret file, join tokens, enrolled nodes and the node CA
    #[command(subcommand, arg_required_else_help = true)]
    SecureJoin(secure_join::SecureJoin),
    Rtt(rtt::Rtt),
    /// Create a CA and certificates for servers and clients
    #[command(subcommand, arg_required_else_help = true)]
    Tls(tls::Tls),
    Validate(validate::Validate),
    Version(version::Version),
    Completion(completion::Completion),
    Man(man::Man),
}

/// Runs a command. The first argument is the name of the program.
pub async fn run(args: Vec<OsString>, world: World) -> ExitCode {
    run_boxed(args, world).await
}

/// An async function is compiled in each program that awaits it, with all that it awaits. Behind this
/// box, the commands are compiled only here.
#[inline(never)]
fn run_boxed(args: Vec<OsString>, mut world: World) -> LocalBoxFuture<'static, ExitCode> {
    Box::pin(async move {
        let code = run_to_code(args, &mut world).await;
        let is_printed = world.out.finish();
        ExitCode::from(if is_printed { code } else { code.max(FAILED) })
    })
}

/// Like [`run`], with the exit code as a number.
async fn run_to_code(words: Vec<OsString>, world: &mut World) -> u8 {
    let program = words.first().map(Path::new).and_then(Path::file_name);
    let as_consul = program.is_some_and(|name| name == "consul");
    // The definitions of all commands take over a megabyte, which an agent would hold for good.
    let is_agent = words.get(1).is_some_and(|word| word == AGENT);
    let mut command = if is_agent {
        complete(root().subcommand(quorate_config::command()))
    } else {
        command()
    };
    if completion::answer_shell(&command, world) {
        return DONE;
    }
    let matches = match parse::parse(&mut command, words.clone()) {
        Ok(matches) => matches,
        Err(exit) => return exit.print(world),
    };
    let ended = match (matches.subcommand(), Command::from_arg_matches(&matches)) {
        (Some((AGENT, matches)), _) => Box::pin(agent::run(matches, as_consul, world)).await,
        (Some((preflight::NAME, matches)), _) => Box::pin(preflight::run(matches, world)).await,
        (Some((setup::NAME, matches)), _) => Box::pin(setup::run(matches, world)).await,
        (Some((CONFIG, matches)), _) => {
            let inner = matches.subcommand().map_or(matches, |(_, inner)| inner);
            explain::run(inner, world).map(|()| DONE)
        }
        (_, Ok(command)) => {
            let running = Box::pin(command.run(as_consul, world));
            let (ended, seen) = quorate_http::noting_acls(running).await;
            acl_notes::explain(ended, seen, &mut world.out)
        }
        (_, Err(error)) => Err(Failure::new(error.to_string())),
    };
    ended.unwrap_or_else(|failure| {
        world.out.problem(&failure.text);
        if failure.is_misuse {
            let help = parse::named(&command, &words).clone().render_help();
            world.out.problem(format_args!("\n{help}"));
        }
        FAILED
    })
}

fn root() -> clap::Command {
    clap::Command::new("quorate")
        .after_help("`quorate help COMMAND` explains a command. Options take one dash or two.")
        // As in Go, if a flag is repeated, its last value is used.
        .args_override_self(true)
        .subcommand_required(true)
        .arg_required_else_help(true)
        .disable_help_subcommand(true)
}

fn command() -> clap::Command {
    // Call `augment_subcommands` before setting `about`, because that call overwrites `about` with
    // the doc comment of `Command`.
    let root = Command::augment_subcommands(root()).about(ABOUT);
    help::grouped(complete(root.subcommands([
        preflight::command(),
        setup::command(),
        quorate_config::command(),
        explain::command(),
    ])))
}

/// Makes clap compute each subcommand's full name, such as `quorate kv get`, for usage messages.
fn complete(mut root: clap::Command) -> clap::Command {
    root.build();
    root
}

impl Command {
    /// Runs the command and returns its exit code. `as_consul` is true if the program was invoked
    /// under the name `consul`.
    #[expect(clippy::cognitive_complexity, reason = "one arm for each command")]
    async fn run(self, as_consul: bool, world: &mut World) -> Result<u8, Failure> {
        let done = match self {
            Self::Members(members) => return members.run(world).await,
            Self::Info(info) => return info.run(world).await,
            Self::Status(status) => return status.run(world).await,
            Self::Discover(discover) => return discover.run(world).await,
            Self::Acl(acl) => return Box::pin(acl.run(world)).await,
            Self::Lock(lock) => return lock.run(world).await,
            Self::Reload(reload) => return reload.run(world).await,
            Self::Catalog(catalog) => catalog.run(world).await,
            Self::Services(services) => services.run(world).await,
            Self::Debug(record) => record.run(world).await,
            Self::Event(event) => event.run(world).await,
            Self::Maint(maint) => maint.run(world).await,
            Self::Monitor(monitor) => monitor.run(world).await,
            Self::Snapshot(snapshot) => snapshot.run(world).await,
            Self::Watch(watch) => watch.run(world).await,
            Self::Join(join) => join.run(world).await,
            Self::Leave(leave) => leave.run(world).await,
            Self::ForceLeave(force_leave) => force_leave.run(world).await,
            Self::Kv(kv) => kv.run(world).await,
            Self::Operator(operator) => operator.run(world).await,
            Self::Keygen(keygen) => keygen.run(world),
            Self::Keyring(keyring) => keyring.run(world).await,
            Self::Login(login) => login.run(world).await,
            Self::Logout(logout) => logout.run(world).await,
            Self::SecureJoin(command) => command.run(world).await,
            Self::Ui(ui) => ui.run(world).await,
            Self::Reset(reset) => reset.run(world),
            Self::Rtt(rtt) => rtt.run(world).await,
            Self::Tls(tls) => tls.run(world),
            Self::Validate(validate) => validate.run(world),
            Self::Completion(completion) => {
                completion.run(as_consul, world);
                Ok(())
            }
            Self::Man(man) => man.run(command()),
            Self::Version(version) => version.run(as_consul, world),
        };
        done.map(|()| DONE)
    }
}
