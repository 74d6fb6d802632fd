//! Contenders for two locks. A holder releases its lock, destroys its session, or just stops
//! renewing it.

use quorate_base::types::SessionId;
use serde_json::{Value, json};

use super::{FRESH_MS, Round, When, any};
use crate::checks::Check;
use crate::coverage::Event;
use crate::security::APPLICATION;
use crate::story;

/// What the end of a session does to its lock. Each behavior has the key `lock/BEHAVIOR`.
pub const BEHAVIORS: [&str; 2] = ["release", "delete"];
/// The TTL of a contender's session, in milliseconds. It is short, so that many expire in a run.
const TTL_MS: u64 = 1_500;
/// The lock delay of a contender's session, in milliseconds. It outlasts an election.
const DELAY_MS: u64 = 1_500;
/// The longest pause between two renewals, in milliseconds.
const PAUSE_MS: u64 = 700;

/// The renewals of a session with a TTL.
#[derive(Debug)]
pub struct Renewals {
    /// The index of the owner's computer.
    pub computer: usize,
    /// The session must not expire before this time; 0 once its owner destroys it.
    pub lasts_until: u64,
    /// When the last attempt to renew it began or ended.
    pub attempted: u64,
    /// How many attempts have no answer, and so may still reach the leader.
    pub unanswered: u32,
    /// When the last attempt began that took over a second. The agent may have sent it twice, and
    /// TCP can deliver the first copy after the second was answered.
    pub slow_since: Option<u64>,
}

/// One time that a lock was granted.
#[derive(Debug)]
pub struct Hold {
    key: String,
    session: SessionId,
    /// When the request began, and when it was granted.
    asked: u64,
    granted: u64,
    /// The last time at which the holder had proof that its session was valid.
    confirmed: u64,
    /// When the holder sent a release.
    released: Option<u64>,
    /// The key's `CreateIndex` and `LockIndex`, which users take as a fencing token.
    token: Option<(u64, u64)>,
}

struct Contender {
    round: Round,
    key: String,
    session: SessionId,
}

impl Round {
    /// Creates a session with these settings and a TTL, or none for 0.
    pub(super) async fn create_session(
        &self,
        ttl_ms: u64,
        mut settings: Value,
    ) -> Option<SessionId> {
        // Until a new agent is ready, its name may still stand for a dead node, whose end is the
        // session's.
        let (began, is_own) = (story::now(), self.agent.node.health().why().is_ready());
        if ttl_ms > 0 {
            settings["TTL"] = format!("{ttl_ms}ms").into();
        }
        let created = self
            .send("PUT /v1/session/create", settings.to_string())
            .await?;
        let session = created.json()["ID"].as_str()?.parse().unwrap();
        let renewals = Renewals {
            computer: self.users.computer,
            lasts_until: if is_own { began + 2 * ttl_ms } else { 0 },
            attempted: story::now(),
            unanswered: 0,
            slow_since: None,
        };
        if let Some(mut log) = self.log().filter(|_| ttl_ms > 0) {
            log.renewals.insert(session, renewals);
        }
        Some(session)
    }

    /// Renews a session. Returns whether it exists.
    pub(super) async fn renew(&self, session: SessionId, ttl_ms: u64) -> Option<bool> {
        let (began, history) = (story::now(), &self.users.history);
        if let Some(renewals) = history.lock().renewals.get_mut(&session) {
            renewals.attempted = began;
            renewals.unanswered += 1;
        }
        let response = self
            .send(&format!("PUT /v1/session/renew/{session}"), "")
            .await?;
        if let Some(renewals) = history.lock().renewals.get_mut(&session) {
            renewals.attempted = story::now();
            renewals.unanswered -= 1;
            if story::now() > began + 1_000 {
                renewals.slow_since = Some(began);
            }
            // A late renewal can succeed while the session's end is being committed.
            if response.status == 200 && story::now() < renewals.lasts_until {
                renewals.lasts_until = began + 2 * ttl_ms;
            }
        }
        Some(response.status == 200)
    }
}

/// Tries a few times to take a lock with a new session, and holds it for a while.
pub(super) async fn contend(round: Round) -> Option<()> {
    let behavior = any(&BEHAVIORS);
    let settings = json!({"Behavior": behavior, "LockDelay": format!("{DELAY_MS}ms")});
    let contender = Contender {
        session: round.create_session(TTL_MS, settings).await?,
        key: round.key(&format!("lock/{behavior}")),
        round,
    };
    for _ in 0..5 {
        let asked = story::now();
        if contender.change("acquire").await? {
            return contender.hold(asked, behavior).await;
        }
        contender.wait(asked).await?;
    }
    let is_released = contender.change("release").await?;
    contender.require(
        Check::LockHasOneHolder,
        !is_released,
        "released without holding",
    );
    contender.destroy().await
}

impl Contender {
    /// Acquires or releases the lock, by itself or in a transaction. Returns whether that was done.
    async fn change(&self, verb: &str) -> Option<bool> {
        let (key, session) = (&self.key, self.session);
        if rand::random_bool(0.75) {
            let request = format!("PUT /v1/kv/{key}?{verb}={session}");
            return Some(self.round.send(&request, "").await?.json() == true);
        }
        let verb = if verb == "acquire" { "lock" } else { "unlock" };
        let operations =
            json!([{"KV": {"Verb": verb, "Key": key, "Session": session.to_string()}}]);
        let response = self
            .round
            .send("PUT /v1/txn", operations.to_string())
            .await?;
        Some(response.status == 200)
    }

    /// Waits after a refusal, and checks that it had a reason.
    async fn wait(&self, asked: u64) -> Option<()> {
        self.round.pause(PAUSE_MS).await;
        self.round
            .renew(self.session, TTL_MS)
            .await?
            .then_some(())?;
        let held = self.round.log()?.last_held.get(&self.key).copied();
        let was_taken = held.is_some_and(|held| held + DELAY_MS + FRESH_MS >= asked);
        let (key, when) = (&self.key, When::LocksAreOpen);
        self.round
            .expect(when, Check::FreeLockIsGranted, was_taken, || {
                format!("{key} was refused at {asked} ms, and last held at {held:?}")
            });
        Some(())
    }

    async fn hold(&self, asked: u64, behavior: &str) -> Option<()> {
        let hold = Hold {
            key: self.key.clone(),
            session: self.session,
            asked,
            granted: story::now(),
            confirmed: asked,
            released: None,
            token: None,
        };
        self.round.log()?.holds.push(hold);
        self.update(|_| {})?;
        for _ in 0..rand::random_range(1..3) {
            self.round.pause(PAUSE_MS).await;
            self.confirm().await?;
        }
        match rand::random_range(0..6) {
            0 => return None,
            1 | 2 => {
                self.destroy_while_watched().await?;
                let entry = self.entry().await?;
                let is_free = entry["Session"] != self.session.to_string();
                let is_deleted = entry.is_null() || entry["CreateIndex"] != self.update(|_| {})?;
                let fits = is_free && is_deleted == (behavior == "delete");
                self.require(Check::LockEndsWithSession, fits, &format!("left {entry}"));
            }
            _ => {
                self.update(|hold| hold.released = Some(story::now()))?;
                let is_released = self.change("release").await?;
                let is_valid = self.round.renew(self.session, TTL_MS).await?;
                self.require(
                    Check::LockHasOneHolder,
                    is_released || !is_valid,
                    "cannot release",
                );
                self.destroy().await?;
            }
        }
        Some(())
    }

    /// Checks that the key names this holder for as long as its session is valid.
    async fn confirm(&self) -> Option<()> {
        let entry = self.entry().await?;
        let began = story::now();
        self.round
            .renew(self.session, TTL_MS)
            .await?
            .then_some(())?;
        let is_holder = entry["Session"] == self.session.to_string();
        self.require(
            Check::LockHasOneHolder,
            is_holder,
            &format!("found {entry}"),
        );
        let token = entry["CreateIndex"]
            .as_u64()
            .zip(entry["LockIndex"].as_u64());
        self.update(|hold| (hold.confirmed, hold.token) = (began, token))?;
        Some(())
    }

    async fn entry(&self) -> Option<Value> {
        let response = self
            .round
            .send(&format!("GET /v1/kv/{}", self.key), "")
            .await?;
        Some(response.json()[0].clone())
    }

    /// Changes the record of this hold, and compares it with all others of the same lock. Returns
    /// the key's `CreateIndex`, or 0 if that is not known yet.
    fn update(&self, change: impl FnOnce(&mut Hold)) -> Option<u64> {
        let holds = &mut self.round.log()?.holds;
        let at = holds.iter().rposition(|it| it.session == self.session)?;
        change(&mut holds[at]);
        let own = &holds[at];
        for other in holds
            .iter()
            .filter(|it| it.key == own.key && it.session != own.session)
        {
            check_order(own, other);
            check_order(other, own);
        }
        let previous = holds[..at].iter().rfind(|it| it.key == own.key);
        if own.token.is_none() && previous.is_some_and(|it| it.released.is_none()) {
            Event::LockTakenOver.count();
        }
        Some(own.token.map_or(0, |(created, _)| created))
    }

    /// Destroys the holder's session, which must wake whoever waits for the lock.
    async fn destroy_while_watched(&self) -> Option<()> {
        let (round, read) = (&self.round, format!("GET /v1/kv/{}", self.key));
        let before = round.send(&read, "").await?;
        let is_held = before.json()[0]["Session"] == self.session.to_string();
        let wait = format!("{read}?index={}&wait=3s", before.index);
        let waiting = async {
            if is_held {
                round.send(&wait, "").await;
            }
            story::now()
        };
        let destroying = async { (self.destroy().await, story::now()) };
        let (woken, (destroyed, at)) = tokio::join!(waiting, destroying);
        round.expect(
            When::Quiet,
            Check::WatcherLearns,
            woken <= at + FRESH_MS,
            || format!("{wait} ended at {woken} ms, and the holder's session at {at} ms"),
        );
        destroyed
    }

    /// Destroys the session. Afterwards it must be of no use, and a query bound to it must be gone.
    async fn destroy(&self) -> Option<()> {
        let (round, session) = (&self.round, self.session);
        let mut query = None;
        if rand::random_bool(0.1) && round.renew(session, TTL_MS).await? {
            let body =
                json!({"Session": session.to_string(), "Service": {"Service": "web"}}).to_string();
            query = Some(round.send("POST /v1/query", body).await?.json()["ID"].clone());
        }
        round.log()?.renewals.get_mut(&session)?.lasts_until = 0;
        round
            .send(&format!("PUT /v1/session/destroy/{session}"), "")
            .await?;
        let request = match query.as_ref().and_then(Value::as_str) {
            Some(id) => format!("GET /v1/query/{id}"),
            None if rand::random() => format!("PUT /v1/session/renew/{session}"),
            None => format!("PUT /v1/kv/{}?acquire={session}", self.key),
        };
        let response = round.agent.send(APPLICATION, &request, "").await;
        let is_refused = response.status != 200 || response.json() == false;
        let failure = format!("is destroyed, but {request} gave {response}");
        self.require(Check::DestroyedSessionIsGone, is_refused, &failure);
        Some(())
    }

    fn require(&self, check: Check, holds: bool, failure: &str) {
        let (key, session) = (&self.key, self.session);
        self.round.require(check, holds, || {
            format!("{key}: session {session} {failure}")
        });
    }
}

/// If `next` asked for the lock after `first` had got it, checks that it waited for its turn.
fn check_order(first: &Hold, next: &Hold) {
    if next.asked <= first.granted {
        return;
    }
    let failure = || format!("{next:?} follows {first:?}");
    let released = first.released.unwrap_or(u64::MAX);
    Check::LockHasOneHolder.that(next.granted >= first.confirmed, failure);
    Check::LockDelayHolds.that(
        next.granted >= released.min(first.confirmed + DELAY_MS),
        failure,
    );
    if let (Some(earlier), Some(later)) = (first.token, next.token) {
        Check::FencingTokenGrows.that(later > earlier, failure);
    }
}
