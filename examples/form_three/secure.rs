//! With `--secure`: follows the manual's page on deployment, command by command. Three servers start
//! from one secret file, and a client that holds only a join token serves a service in DNS. Where
//! the page runs `setup`, the example starts a plain agent with the same flags.
//!
//! To run the commands of an operator, the example starts itself as the program `quorate`. A path
//! after `--secure` names another program, such as that of a release.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{Name, RecordType};
use tokio::net::UdpSocket;
use tokio::process::{Child, Command};

use super::manual::{SETUP, SUDO_SOCKET, Shell, Step, steps};
use super::{FORMATION_TIMEOUT, Failure, log};

/// Makes this example act as the program `quorate`.
pub(super) const AS_PROGRAM: &str = "FORM_THREE_IS_QUORATE";
const PAGE: &str = include_str!("../../docs/deploy.md");
const RETRY: Duration = Duration::from_millis(100);

pub(super) async fn run(ip: impl Fn(u8) -> Ipv4Addr, dir: &Path) -> Result<(), Failure> {
    let [a, b, c, _] = ip(1).octets();
    let named = std::env::args().skip_while(|it| it != "--secure").nth(1);
    let named = named.filter(|it| !it.starts_with('-'));
    let mut shell = Shell {
        program: named.map_or_else(std::env::current_exe, std::path::absolute)?,
        dir: dir.to_owned(),
        env: vec![
            (AS_PROGRAM.to_owned(), "1".to_owned()),
            (SUDO_SOCKET.to_owned(), "node-1/admin.sock".to_owned()),
        ],
        replacements: vec![
            ("/etc/consul.d", ".".to_owned()),
            ("10.0.0.", format!("{a}.{b}.{c}.")),
        ],
    };
    let started = Some(Instant::now());
    let mut agents = Vec::new();
    for step in steps(PAGE) {
        match step {
            Step::File(text) => return Err(format!("the page has a new file: {text}").into()),
            Step::Command(line) if line.contains(SETUP) => {
                let flags = shell.agent_flags(&line).await?;
                for n in if agents.is_empty() { 1..=3 } else { 4..=4 } {
                    log(started, &format!("starting node-{n} at {}", ip(n)));
                    agents.push(start(&shell, n, ip(n), &flags)?);
                }
                until(async || {
                    shell
                        .run("sudo quorate info -why")
                        .await
                        .map_err(Failure::from)
                })
                .await?;
            }
            Step::Command(line) if line.starts_with("getent ") => {
                let name = line.rsplit(' ').next().unwrap_or_default();
                let address = until(async || look_up((ip(4), 8600).into(), name).await).await?;
                log(started, &format!("the client resolves {name} to {address}"));
            }
            Step::Command(line) if line.contains(" admit ") => {
                log(started, &line);
                until(async || Ok(shell.admit(&line).await.map(|()| String::new())?)).await?;
            }
            Step::Command(line) => {
                log(started, &line);
                shell.run(&line).await?;
            }
        }
    }
    let nodes = shell.run("sudo quorate secure-join list").await?;
    log(started, &format!("quorate secure-join list\n{nodes}"));
    for agent in &mut agents {
        agent.kill().await?;
    }
    Ok(())
}

/// Starts the n-th agent with the flags of the page.
fn start(shell: &Shell, n: u8, own: Ipv4Addr, flags: &[String]) -> Result<Child, Failure> {
    let machine = format!("agent -node=node-{n} -data-dir=node-{n} -bind={own} -client={own}");
    let mut command = Command::new(&shell.program);
    command.args(machine.split(' ')).args(flags);
    command.env(AS_PROGRAM, "1").current_dir(&shell.dir);
    Ok(command.stdout(Stdio::null()).kill_on_drop(true).spawn()?)
}

/// Repeats an attempt until it succeeds.
pub(super) async fn until(
    mut attempt: impl AsyncFnMut() -> Result<String, Failure>,
) -> Result<String, Failure> {
    let (started, mut tick) = (Instant::now(), tokio::time::interval(RETRY));
    loop {
        tick.tick().await;
        let result = attempt().await;
        if result.is_ok() || started.elapsed() > FORMATION_TIMEOUT {
            return result;
        }
    }
}

/// Asks the agent itself, because this machine's resolver does not know it.
pub(super) async fn look_up(agent: SocketAddr, name: &str) -> Result<String, Failure> {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    socket.connect(agent).await?;
    let mut question = Message::query();
    question.add_query(Query::query(Name::from_ascii(name)?, RecordType::A));
    socket.send(&question.to_vec()?).await?;
    let mut bytes = Vec::with_capacity(512);
    tokio::time::timeout(RETRY * 10, socket.recv_buf(&mut bytes)).await??;
    let answer = Message::from_vec(&bytes)?;
    let record = answer.answers.first().ok_or("the name has no address")?;
    Ok(record.data.to_string())
}
