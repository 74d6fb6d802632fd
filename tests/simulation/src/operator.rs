//! The operator's procedures, step by step as the manual gives them: rotations, restores and
//! recoveries. Fault runs and the runs with datacenters share them.

mod recovery;
mod rotation;

use std::sync::{Arc, Mutex};

use bytes::Bytes;

use crate::process::{Response, Running};
use crate::security::Security;
use crate::story;
use crate::world::World;
pub use recovery::{recover_from_backup, recover_quorum, restore};
pub use rotation::{replace_ca, restart_server, rotate_gossip_key, rotate_secret_file};

/// How long the operator repeats a request that fails, in milliseconds.
const PATIENCE_MS: u64 = 20_000;
/// How soon a server must be back as a voter, in milliseconds.
pub const VOTERS_MS: u64 = 40_000;

/// A run in which an operator works. Every method that returns `None` has failed the run.
pub trait Run: Sized {
    /// The world.
    fn world(&self) -> &World;

    /// The world, to change it.
    fn world_mut(&mut self) -> &mut World;

    /// Lets time pass, with the faults or requests that go on meanwhile.
    fn pass(&mut self, ms: u64);

    /// Ends all faults.
    fn end_faults(&mut self);

    /// Adds a server with an empty disk, which starts within a few seconds.
    fn launch_server(&mut self, family: char) -> usize;

    /// Ends all faults, and waits until all is well.
    fn calm(&mut self) -> Option<()> {
        self.end_faults();
        self.world_mut().settle();
        (!story::has_failed()).then_some(())
    }

    /// Lets time pass until a condition holds, and fails the run if that takes too long.
    fn expect(&mut self, within_ms: u64, lack: &str, is_so: impl Fn(&World) -> bool) -> Option<()> {
        let until = self.world().now + within_ms;
        while !story::has_failed() && !is_so(self.world()) {
            if self.world().now >= until {
                self.world()
                    .explain(&format!("after {lack} within {within_ms} ms"));
            }
            self.pass(50);
        }
        (!story::has_failed()).then_some(())
    }

    /// Runs requests at a computer's agent, and waits for their result.
    fn act<T, F>(&mut self, at: usize, requests: impl FnOnce(Running) -> F) -> Option<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        self.expect(PATIENCE_MS, "a start: no agent", |it| {
            it.computers[at].is_running()
        })?;
        let computer = &self.world().computers[at];
        let (result, asking) = (Arc::new(Mutex::new(None)), requests(computer.agent()?));
        let slot = Arc::clone(&result);
        computer.spawn(async move {
            let answer = asking.await;
            *slot.lock().unwrap() = Some(answer);
        });
        self.expect(PATIENCE_MS, "a request: no response", |_| {
            result.lock().unwrap().is_some()
        })?;
        result.lock().unwrap().take()
    }

    /// Sends one request at one of the family's servers.
    fn send(
        &mut self,
        family: char,
        token: &str,
        request: &str,
        body: impl Into<Bytes>,
    ) -> Option<Response> {
        let servers = self.world().server_numbers(family);
        let at = self.world_mut().choose(&servers)?;
        let (token, request, body) = (token.to_owned(), request.to_owned(), body.into());
        self.act(at, |agent| async move {
            agent.send(&token, &request, body).await
        })
    }

    /// Sends a request with the operator's token, and repeats it while the cluster cannot serve it.
    fn request(&mut self, family: char, request: &str, body: impl Into<Bytes>) -> Option<Response> {
        let (until, body) = (self.world().now + PATIENCE_MS, body.into());
        loop {
            let token = self.security(family).map(|it| it.management_token());
            let response = self.send(family, &token.unwrap_or_default(), request, body.clone())?;
            if matches!(response.status, 200 | 404) {
                return Some(response);
            } else if response.status < 500 || self.world().now >= until {
                self.world().explain(&format!("{request} gave {response}"));
                return None;
            }
            self.pass(500);
        }
    }

    /// The secrets of a family, if it is secured.
    fn security(&self, family: char) -> Option<Arc<Security>> {
        self.world().members(family).next()?.role.security.clone()
    }

    /// Makes all servers of a family read their settings and files again.
    fn reload_servers(&mut self, family: char) {
        for at in self.world().server_numbers(family) {
            self.world_mut().computers[at].reload();
            self.pass(200);
        }
    }
}
