//! Revocations must cross the links while servers disagree about the primary datacenter: by mistake,
//! and because the operator changes it.

use serde_json::{Value, json};

use super::{Wan, datacenter};
use crate::checks::Check;
use crate::operator::{self, Run as _, VOTERS_MS};

/// How long the datacenters get to find a new leader of another, in milliseconds.
const RELINK_MS: u64 = 10_000;

/// The flag that makes a family's datacenter the primary. The last such flag wins.
pub(super) fn flag(family: char) -> String {
    format!(r#"--hcl=primary_datacenter = "{}""#, datacenter(family))
}

impl Wan {
    /// Lets a server with a misspelt primary lead while another voter is gone.
    pub(super) fn lead_with_wrong_primary(&mut self, family: char) -> Option<()> {
        self.world.tell("a server gets a misspelt primary");
        let old = self.world.leader(family)?;
        let servers = self.world.server_numbers(family);
        let wrong = servers.into_iter().find(|it| *it != old)?;
        self.world.computers[wrong].role.words.push(flag('x'));
        operator::restart_server(self, wrong)?;
        self.world.terminate(old);
        self.expect(VOTERS_MS, "a lost leader: no new one", |it| {
            it.leader(family) != Some(old)
        })?;
        if self.world.leader(family) != Some(wrong) {
            let id = self.world.computers[wrong].raft_status()?.id;
            let transfer = format!("POST /v1/operator/raft/transfer-leader?id={id}");
            self.request(family, &transfer, "")?;
        }
        self.pass(RELINK_MS);
        self.check_global_token()?;
        self.launch_server(family);
        self.calm()
    }

    /// Makes `b` the primary. Before `a` follows, it deletes a token that `b` then edits.
    pub(super) fn change_primary(&mut self) -> Option<()> {
        self.world.tell("the primary changes");
        let token = self.request('b', "PUT /v1/acl/token", "{}")?.json();
        let path = format!("/v1/acl/token/{}", token["AccessorID"].as_str()?);
        let edit = json!({"Description": "edited"}).to_string();
        self.restart_with_new_primary('b')?;
        self.request('b', &format!("PUT {path}"), edit)?;
        self.request('a', &format!("DELETE {path}"), "")?;
        self.restart_with_new_primary('a')?;
        self.restart_with_new_primary('c')?;
        self.pass(RELINK_MS);
        self.check_refused('a', &token)?;
        // The repeated deletion reaches the new primary, and ends the hold.
        self.request('a', &format!("DELETE {path}"), "")?;
        self.check_refused('b', &token)?;
        self.calm()?;
        self.check_global_token()
    }

    fn restart_with_new_primary(&mut self, family: char) -> Option<()> {
        for at in self.world.server_numbers(family) {
            self.world.computers[at].role.words.push(flag('b'));
            operator::restart_server(self, at)?;
        }
        Some(())
    }

    fn check_refused(&mut self, family: char, token: &Value) -> Option<()> {
        let secret = token["SecretID"].as_str()?;
        let own = self.send(family, secret, "GET /v1/acl/token/self", "")?;
        Check::NewPrimaryRevivesNoToken.that(own.status == 403, || {
            format!("{} gave {own}", datacenter(family))
        });
        Some(())
    }
}
