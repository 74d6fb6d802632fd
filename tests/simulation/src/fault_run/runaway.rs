//! A program that writes ever new keys. The usual checks show that it costs the others nothing.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use serde_json::json;

use super::{FAMILY, FaultRun};
use crate::checks::Check;
use crate::operator::Run as _;
use crate::process::{Response, Running};
use crate::security::EXPIRING;

/// Each new leader takes the program for modest until it has written 256 KiB. The room that this
/// quota keeps for modest callers is four times that.
const QUOTA: u64 = 16 << 20;
const VALUE_BYTES: usize = 128 << 10;
/// The sizes of the values that fill the room which the large ones leave.
const SMALL_VALUE_BYTES: [usize; 5] = [32 << 10, 8 << 10, 2 << 10, 512, 0];
/// Each size fits about four times. This bound is for a quota that refuses nothing.
const SMALL_VALUES_MAX: usize = 16;
const CONNECTIONS: usize = 4;
/// The writes per second that the operator finally allows.
const RATE: u64 = 2;
/// How long each step may take, in milliseconds.
const STEP_MS: u64 = 20_000;
const LIMITS: &str = "/v1/operator/limits";

/// How often the program got each status. It ends when this is dropped.
type Counts = Mutex<BTreeMap<u16, u64>>;

impl FaultRun {
    /// Lets the program fill the state under two leaders, then slows it down and deletes its keys.
    pub(super) fn run_away(&mut self) -> Option<()> {
        let set = format!("PUT {LIMITS}");
        self.request(FAMILY, &set, json!({ "Quota": QUOTA }).to_string())?;
        let policies = json!({"Policies": [{"Name": "application"}]}).to_string();
        let bystander = self.request(FAMILY, "PUT /v1/acl/token", policies)?.json();
        let (leader, servers) = (
            self.world.leader(FAMILY)?,
            self.world.server_numbers(FAMILY),
        );
        let at = *servers.iter().find(|it| **it != leader)?;
        let statuses = self.start_loop(at)?;
        let count = |status| statuses.lock().unwrap().get(&status).copied().unwrap_or(0);
        self.expect(STEP_MS * 2, "a loop: no refusal", |_| count(507) > 0)?;
        // Only the leader counts what a token adds, so the others must have asked it once.
        self.pass_until(self.world.now + 6_000);
        self.world.computers[leader].kill();
        self.expect_write(STEP_MS, "the leader of a full cluster was killed")?;
        self.world.start(leader);
        // Long enough for the other programs to be held to the promises of a quiet cluster.
        self.pass_until(self.world.now + 12_000);

        let report = self.request(FAMILY, &format!("GET {LIMITS}"), "")?.json();
        let stored = report["Prefixes"][0]["Keys"].as_u64().unwrap_or(0) * VALUE_BYTES as u64;
        Check::StateStaysWithinQuota
            .that((QUOTA / 2..QUOTA).contains(&stored), || report.to_string());
        let own = self
            .send(FAMILY, EXPIRING, "GET /v1/acl/token/self", "")?
            .json();
        let token = self.security.as_ref()?.management_token();
        let why = self.act(at, |it| async move {
            it.send(&token, "GET /v1/agent/why", "").await
        })?;
        let is_named = why.contains(own["AccessorID"].as_str()?) && why.contains("app/flood/");
        Check::RunawayProgramIsNamed.that(is_named, || format!("{}", why.json()["Warnings"]));
        self.check_reserves(at, bystander["SecretID"].as_str()?)?;

        let limit =
            |rate| json!({ "AccessorID": own["AccessorID"], "WriteRate": rate }).to_string();
        self.request(FAMILY, &set, limit(RATE))?;
        let (began, before) = (self.world.now, count(200));
        self.request(FAMILY, "DELETE /v1/kv/app/flood/?recurse", "")?;
        self.expect(STEP_MS, "a delete: no room", |_| {
            count(200) > before + RATE * 3
        })?;
        let (written, ms) = (count(200) - before, self.world.now - began);
        let most = RATE * (ms / 1_000 + 2) + CONNECTIONS as u64;
        Check::RateLimitHolds.that(count(429) > 0 && written <= most, || {
            format!("{written} writes in {ms} ms")
        });
        drop(statuses);
        self.request(FAMILY, &set, limit(0)).map(drop)
    }

    /// Lets the program take its last bytes. Its release of a lock, which is vital, and another
    /// token's key must still fit.
    fn check_reserves(&mut self, at: usize, bystander: &str) -> Option<()> {
        let session = self.put(at, bystander, "PUT /v1/session/create", 0)?;
        Check::QuotaKeepsRoomForOthers.that(session.status == 200, || session.to_string());
        let session = session.json()["ID"].as_str()?.to_owned();
        let lock = "PUT /v1/kv/app/flood/lock";
        self.put(at, bystander, &format!("{lock}?acquire={session}"), 0)?;
        for bytes in SMALL_VALUE_BYTES {
            for number in 0..SMALL_VALUES_MAX {
                let request = format!("PUT /v1/kv/app/flood/small-{bytes}-{number}");
                if self.put(at, EXPIRING, &request, bytes)?.status != 200 {
                    break;
                }
            }
        }
        // Both values are larger than the room that the other programs free meanwhile.
        let released = self.put(at, EXPIRING, &format!("{lock}?release={session}"), 1 << 10)?;
        Check::QuotaKeepsRoomForVitalWrites
            .that(released.json() == json!(true), || released.to_string());
        let written = self.put(at, bystander, "PUT /v1/kv/app/flood/bystander", 8 << 10)?;
        Check::QuotaKeepsRoomForOthers.that(written.status == 200, || written.to_string());
        self.request(FAMILY, &format!("PUT /v1/session/destroy/{session}"), "")
            .map(drop)
    }

    /// Sends a body of this size. The quota counts a token at each node, so the caller names the agent.
    fn put(&mut self, at: usize, token: &str, request: &str, bytes: usize) -> Option<Response> {
        let token = token.to_owned();
        let request = request.to_owned();
        self.act(at, move |agent| async move {
            agent.send(&token, &request, vec![b'x'; bytes]).await
        })
    }

    fn start_loop(&mut self, at: usize) -> Option<Arc<Counts>> {
        let (computer, statuses) = (&self.world.computers[at], Arc::default());
        for connection in 0..CONNECTIONS {
            computer.spawn(write_keys(
                computer.agent()?,
                connection,
                Arc::downgrade(&statuses),
            ));
        }
        Some(statuses)
    }
}

async fn write_keys(agent: Running, connection: usize, statuses: Weak<Counts>) {
    for n in 0_u64.. {
        let request = format!("PUT /v1/kv/app/flood/{connection}-{n}");
        let response = agent
            .send(EXPIRING, &request, vec![b'x'; VALUE_BYTES])
            .await;
        match statuses.upgrade() {
            Some(it) => *it.lock().unwrap().entry(response.status).or_default() += 1,
            None => return,
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
