//! The program of `lock` ends with the command, and can use its terminal.

use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, Command};

use crate::agents::recovery::failures::has_health;
use crate::support::{Agent, World, eventually, our_program};

/// Leaves an orphan and a child with an empty environment, and notes the command's id and all others.
const PROGRAM: &str = "orphan=$(sleep 100 >/dev/null & echo $!)
env -i sleep 100 &
echo $PPID $$ $orphan $! >ids
read -r answer </dev/tty && echo $answer >answer
wait";

/// A command that holds a lock on a server of its own.
struct Holder {
    launcher: Child,
    command: Pid,
    program: Vec<Pid>,
    server: Agent,
    world: World,
}

impl Holder {
    async fn start(has_terminal: bool, prelude: &str) -> Self {
        let world = World::new();
        let server = world.agent(1, &["-server", "-bootstrap"]);
        has_health(&server, "n1", "passing").await;
        world.write("program", &format!("{prelude}\n{PROGRAM}"));
        let lock = format!("'{}' lock -shell=false job sh program", our_program());
        // The shell controls jobs and stays, as an interactive one does. Its exit would hang up on all.
        let job = format!("set -m; {lock}; read -r _");
        let alone = format!("exec {lock}");
        let words = if has_terminal {
            ["script", "-qc", &job, "/dev/null"]
        } else {
            ["setsid", "sh", "-c", &alone]
        };
        let launcher = Command::new(words[0])
            .args(&words[1..])
            .current_dir(world.path(""))
            .env("QUORATE_HTTP_ADDR", server.url(""))
            .env("SHELL", "/bin/sh")
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let ids = line_in(&world, "ids").await;
        let mut ids = ids
            .split_whitespace()
            .map(|id| Pid::from_raw(id.parse().unwrap()).unwrap());
        Self {
            launcher,
            command: ids.next().unwrap(),
            program: ids.collect(),
            server,
            world,
        }
    }

    async fn types(&mut self, keys: &[u8]) {
        let terminal = self.launcher.stdin.as_mut().unwrap();
        terminal.write_all(keys).await.unwrap();
    }

    /// Waits until all processes of the program have this state. One that is gone counts as a zombie.
    async fn program_is(&self, state: &str) {
        let has_state = |pid: &Pid| {
            let stat = std::fs::read_to_string(format!("/proc/{}/stat", pid.as_raw_nonzero()));
            stat.map_or(state == "Z", |stat| stat.contains(&format!(") {state} ")))
        };
        eventually(&format!("the program has the state {state}"), || async {
            self.program.iter().all(has_state).then_some(())
        })
        .await;
    }
}

async fn line_in(world: &World, file: &str) -> String {
    eventually(&format!("{file} is written"), || async {
        std::fs::read_to_string(world.path(file))
            .ok()
            .filter(|text| text.ends_with('\n'))
    })
    .await
}

#[tokio::test]
async fn program_ends_with_a_killed_command() {
    for has_terminal in [false, true] {
        for kill in [kill_process, kill_process_group] {
            let holder = Holder::start(has_terminal, "").await;
            kill(holder.command, Signal::KILL).unwrap();
            holder.program_is("Z").await;
        }
    }
}

#[tokio::test]
async fn program_that_ignores_sigterm_ends_with_a_killed_command() {
    let check = async |has_terminal| {
        let holder = Holder::start(has_terminal, "trap '' TERM").await;
        kill_process(holder.command, Signal::KILL).unwrap();
        holder.program_is("Z").await;
    };
    tokio::join!(check(false), check(true));
}

#[tokio::test]
async fn command_survives_user_signals_and_then_stops_its_program() {
    let holder = Holder::start(true, "").await;
    for signal in [Signal::USR1, Signal::USR2, Signal::TERM] {
        kill_process(holder.command, signal).unwrap();
    }
    holder.program_is("Z").await;
    eventually("the lock is released", || async {
        (holder.server.read("job/.lock").await.0 == 404).then_some(())
    })
    .await;
}

#[tokio::test]
async fn program_reads_its_terminal_and_is_suspended_by_ctrl_z() {
    let mut holder = Holder::start(true, "").await;
    holder.types(b"yes\n").await;
    assert_eq!(line_in(&holder.world, "answer").await, "yes\n");
    holder.types(b"\x1a").await;
    holder.program_is("T").await;
    kill_process_group(holder.command, Signal::KILL).unwrap();
}
