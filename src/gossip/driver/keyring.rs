//! Cluster-wide keyring operations. The agent that receives the request contacts every live member
//! over TCP.
//!
//! A change takes two phases. First, the agent reads every member's keyring and checks that the
//! change is valid for all members. Only then does the agent apply the change. The check keeps a
//! key from becoming primary while a live member lacks that key.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use tracing::info;

use super::Driver;
use super::exchange::request;
use crate::gossip::keys::{KeyChange, Keys};
use crate::gossip::wire::{KeyringRequest, KeyringResponse, Message};
use crate::host::{Volume, lock};
use crate::types::{Announcement, MemberStatus};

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

/// Reads the keyrings of all live members, and applies the change if there is one.
pub(crate) async fn operate(driver: &Arc<Driver>, change: Option<KeyChange>) -> Vec<MemberKeys> {
    let members = driver.published.members();
    let alive = members.iter().filter(|it| it.status == MemberStatus::Alive);
    let reads = alive.map(|it| (Arc::clone(&it.says), None)).collect();
    let mut answers = ask_all(driver, reads).await;
    if let Some(change) = change {
        let mut writes = Vec::new();
        for (member, answer) in &mut answers {
            let Ok((keys, version)) = answer else {
                continue;
            };
            match keys.changed(&change) {
                Ok(_) => writes.push((Arc::clone(member), Some((change.clone(), *version)))),
                Err(error) => *answer = Err(error),
            }
        }
        if writes.len() == answers.len() {
            answers = ask_all(driver, writes).await;
        }
    }
    let results = answers.into_iter().map(|(member, answer)| MemberKeys {
        member,
        keys: answer.map(|(keys, _)| keys),
    });
    results.collect()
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
    if member.build.starts_with("0.1.") {
        return Err("version 0.1 has no keyring; upgrade it, or use `encrypt_accept`".to_owned());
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
    let storage = Volume::of(&*driver.host);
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
            renew(&driver, next);
        }
        Ok((current(&driver)?, (generation, keyring.revision())))
    };
    storage.work(work).await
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

/// Takes the keys that a server has sent. May block on the disk.
pub(crate) fn adopt(driver: &Driver, keys: Option<Keys>) {
    let mut keyring = lock(&driver.keyring);
    if let Err(error) = keyring.adopt(keys.as_ref()) {
        tracing::warn!(target: "agent", error, "cannot update the keyring file");
    }
    driver.step(|machine, _| machine.replace_keys(keys));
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
