//! Cluster-wide keyring operations. The agent that receives the request contacts every live member
//! over TCP.
//!
//! A change takes two phases. First, the agent reads every member's keyring and checks that the
//! change is valid for all members. Only then does the agent apply the change. The check keeps a
//! key from becoming primary while a live member lacks that key. A member that fails in either phase
//! stops the change, unless it can fetch the keys by itself (ADR 22).

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, select};
use futures_util::{FutureExt as _, StreamExt, stream};
use quorate_base::host::{Location, lock, work_on};
use quorate_base::log::{debug, info};
use quorate_base::types::{Announcement, MemberStatus};

use super::Driver;
use super::exchange::request;
use crate::key::Key;
use crate::keys::{KeyChange, Keys};
use crate::wire::{Encryption, KeyringRequest, KeyringResponse, Message};

/// Maximum number of members contacted concurrently. At 20 ms per disk write, updating 1,000
/// members takes a third of a second.
const CALLS_AT_ONCE: usize = 64;

/// The timeout for sending a keyring request to one member and getting its response. The timeout
/// allows for a lost packet and a slow disk.
const DEADLINE: Duration = Duration::from_secs(5);

/// The result of a keyring operation on one member.
#[derive(Debug, Clone)]
pub struct MemberKeys {
    /// The member.
    pub member: Arc<Announcement>,
    /// The member's keys, or why the operation failed on that member.
    pub keys: Result<Keys, String>,
}

/// The result of a keyring operation.
#[derive(Debug, Default)]
pub struct KeyringReport {
    /// The members that took part. An error here means that the operation has failed.
    pub members: Vec<MemberKeys>,
    /// The members that were left to fetch the keys by themselves, each with its error.
    pub skipped: Vec<MemberKeys>,
}

/// Reads the keyrings of all live members, and applies the change if there is one. `fetching` gets
/// those members, and returns the names of the ones that may be skipped.
pub(crate) async fn operate<F: Future<Output = BTreeSet<String>>>(
    driver: &Arc<Driver>,
    change: Option<KeyChange>,
    fetching: impl Fn(Vec<Arc<Announcement>>) -> F,
) -> KeyringReport {
    let members = alive(driver);
    // It is asked at once, because a machine that goes may lose its enrolment before its call has
    // timed out. Only a failure makes the operation wait for the answer, which needs a leader.
    let fetching = fetching(members.clone()).shared();
    let reads = members.into_iter().map(|it| (it, None)).collect();
    let mut answers = match select(pin!(ask_all(driver, reads)), fetching.clone()).await {
        Either::Left((answers, _)) => answers,
        Either::Right((_, reading)) => reading.await,
    };
    let steps = change.map_or_else(Vec::new, |it| plan(it, &mut answers));
    let (mut steps, mut skipped, mut has_begun) = (steps.into_iter(), Vec::new(), false);
    loop {
        if answers.iter().any(|(_, answer)| answer.is_err()) {
            let names = fetching.clone().await;
            skipped.extend(answers.extract_if(.., |(it, answer)| {
                answer.is_err() && names.contains(it.name.as_str())
            }));
        }
        let is_possible = answers.iter().all(|(_, answer)| answer.is_ok());
        let Some(step) = steps.next().filter(|_| is_possible) else {
            break;
        };
        // They may lack an earlier change, on which this one builds.
        alert(driver, skipped.iter().map(|(member, _)| member));
        let mut writes: PerMember<KeyringRequest> = Vec::new();
        for (member, answer) in answers {
            writes.push((member, answer.ok().map(|(_, it)| (step.clone(), it))));
        }
        // Servers first, because the others may ask them at any time.
        writes.sort_by_key(|(member, _)| member.server().is_none());
        answers = ask_all(driver, writes).await;
        has_begun = true;
    }
    if has_begun {
        // This includes those that have joined meanwhile.
        let asked: BTreeSet<_> = answers.iter().map(|(it, _)| it.node_id).collect();
        let members = alive(driver);
        alert(
            driver,
            members.iter().filter(|it| !asked.contains(&it.node_id)),
        );
    }
    let result = |(member, answer): (_, KeyringResponse)| MemberKeys {
        member,
        keys: answer.map(|(keys, _)| keys),
    };
    KeyringReport {
        members: answers.into_iter().map(result).collect(),
        skipped: skipped.into_iter().map(result).collect(),
    }
}

fn alive(driver: &Driver) -> Vec<Arc<Announcement>> {
    let members = driver.published.members();
    let alive = members.iter().filter(|it| it.status == MemberStatus::Alive);
    alive.map(|member| Arc::clone(&member.info)).collect()
}

/// Returns the steps of a change, and turns the answer of each member that cannot take them into an
/// error. A key that nobody has is not installed on the way, because it is probably a mistake.
fn plan(change: KeyChange, answers: &mut PerMember<KeyringResponse>) -> Vec<KeyChange> {
    let mut steps = Vec::new();
    if let KeyChange::Use(key) = &change {
        let rings = || answers.iter().filter_map(|(_, it)| it.as_ref().ok());
        let having = rings().filter(|(keys, _)| keys.all().any(|it| it == key));
        if (1..rings().count()).contains(&having.count()) {
            steps.push(KeyChange::Install(key.clone()));
        }
    }
    steps.push(change);
    for (_, answer) in answers {
        if let Ok((keys, _)) = answer
            && let Err(error) = steps
                .iter()
                .try_fold(keys.clone(), |all, it| all.changed(it))
        {
            *answer = Err(error);
        }
    }
    steps
}

/// Sends each member a datagram that it cannot decrypt, which makes it fetch the keys. If that is
/// lost, the first probe that it cannot decrypt has the same effect.
fn alert<'a>(driver: &Driver, members: impl Iterator<Item = &'a Arc<Announcement>>) {
    for member in members {
        let key = Key::new(&rand::random::<[u8; 32]>()).ok();
        let encryption = key.map(|key| Encryption::new(Some(Keys::new(key, Vec::new()))));
        if let Some(datagram) = encryption.and_then(|it| it.wrap(member.cluster, &[]))
            && let Err(error) = driver.socket.send(member.gossip_addr, &datagram)
        {
            debug!(addr = %member.gossip_addr, %error, "failed to send a gossip datagram");
        }
    }
}

type PerMember<T> = Vec<(Arc<Announcement>, T)>;

async fn ask_all(
    driver: &Arc<Driver>,
    requests: PerMember<KeyringRequest>,
) -> PerMember<KeyringResponse> {
    let calls = stream::iter(requests).map(|(member, request)| async move {
        let answer = ask(driver, &member, request).await;
        (member, answer)
    });
    let mut answers: Vec<_> = calls.buffer_unordered(CALLS_AT_ONCE).collect().await;
    answers.sort_by(|(a, _), (b, _)| a.name.cmp(&b.name));
    answers
}

async fn ask(
    driver: &Arc<Driver>,
    member: &Announcement,
    asked: KeyringRequest,
) -> KeyringResponse {
    // Fail if this agent has no key, because the request would be sent unencrypted.
    current(driver)?;
    if member.node_id == driver.step(|machine, _| machine.own().node_id) {
        return answer(driver, asked).await;
    }
    let (addr, message) = (member.gossip_addr, Message::Keyring(member.node_id, asked));
    let error = match request(driver, addr, DEADLINE, |_| Some(message)).await {
        Ok(Message::Keys(answer)) => return answer,
        Ok(other) => other.into_error(addr),
        Err(error) => error,
    };
    let cause = std::error::Error::source(&error).map(|cause| format!(": {cause}"));
    Err(format!("{error}{}", cause.unwrap_or_default()))
}

/// Reads or changes this agent's own keyring, as requested. A change is written to disk before it
/// takes effect or is acknowledged.
pub(super) async fn answer(driver: &Arc<Driver>, request: KeyringRequest) -> KeyringResponse {
    let storage = Location::simulated_by(&*driver.host);
    let driver = Arc::clone(driver);
    let work = move || {
        let mut keyring = lock(&driver.keyring);
        let generation = driver.step(|machine, _| machine.own().generation);
        let keys = current(&driver)?;
        if let Some((change, version)) = request
            && let next = keys.changed(&change)?
            && next != keys
        {
            if version != (generation, keyring.revision()) {
                return Err("the keyring was changed at the same time; try again".to_owned());
            }
            keyring.store(&next)?;
            let removed = keys.all().filter(|key| next.all().all(|it| it != *key));
            lock(&driver.removed_keys).extend(removed.map(Key::fingerprint));
            renew(&driver, next);
        }
        Ok((current(&driver)?, (generation, keyring.revision())))
    };
    work_on(storage.as_ref(), work).await
}

/// Applies the keys of a reloaded configuration. May block on the disk.
pub(crate) fn configure(driver: &Driver, keys: Keys) -> Result<(), String> {
    let mut keyring = lock(&driver.keyring);
    if let Some(keys) = keyring.configure(Some(keys))?
        && keys != current(driver)?
    {
        renew(driver, keys);
    }
    Ok(())
}

/// Writes the keys that are in use to the keyring file.
pub(crate) async fn store_current(driver: &Arc<Driver>) {
    let (storage, driver) = (Location::simulated_by(&*driver.host), Arc::clone(driver));
    let work = move || {
        let mut keyring = lock(&driver.keyring);
        let stored = keyring.adopt(current(&driver).ok().as_ref());
        lock(&driver.removed_keys).extend(keyring.removed.iter().flatten());
        stored
    };
    if let Err(error) = work_on(storage.as_ref(), work).await {
        quorate_base::log::warn!(target: "agent", error, "cannot update the keyring file");
    }
}

/// Whether an operator has removed this key from this agent, and has not installed it again.
pub(crate) fn was_removed(driver: &Driver, key: &Key) -> bool {
    let is_listed = lock(&driver.removed_keys).contains(&key.fingerprint());
    is_listed && current(driver).is_ok_and(|keys| keys.all().all(|it| it != key))
}

fn current(driver: &Driver) -> Result<Keys, String> {
    let keys = driver.step(|machine, _| machine.encryption().keys().cloned());
    keys.ok_or_else(|| "Keyring is empty (encryption not enabled)".to_owned())
}

fn renew(driver: &Driver, keys: Keys) {
    let accepted = keys.all().skip(1).map(|key| key.fingerprint().to_string());
    let (key, accepted) = (keys.own().fingerprint(), accepted.collect::<Vec<_>>());
    driver.step(|machine, _| machine.renew_keys(keys));
    info!(target: "agent", %key, accepted = accepted.join(", "), "gossip keys changed");
}
