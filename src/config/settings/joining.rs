//! Settings that say which agents to join and how gossip is encrypted.

use std::time::Duration;

use serde_json::json;

use super::needs::JOIN_ENTRY;
use super::reader::{Reader, duration};
use crate::network::parse_network;
use crate::{GossipKey, JoinSource, Texts};

/// Maximum number of extra gossip keys in `encrypt_accept`. Each key adds a decryption attempt per
/// datagram. Key rotation needs only one extra key, so a long list means that old keys were never
/// removed.
const ACCEPTED_MAX: usize = 8;

/// Minimum `reconnect_timeout`. Consul documents this minimum but does not enforce it.
const RECONNECT_MIN: Duration = Duration::from_hours(8);

settings! {
    /// Agents to join, retrying until successful: addresses, DNS names, or cloud auto-join strings
    /// such as `provider=aws tag_key=role tag_value=prod-server`. Give each cluster its own tag.
    /// May be repeated.
    "retry_join" => retry_join = sources, flag("retry-join"), reloaded;

    /// Maximum delay between join attempts for each retry_join entry. Early retries come sooner.
    "retry_interval" => retry_interval = retry_interval, flag("retry-interval"), default("30s");

    /// Number of join attempts after which an agent that has never joined exits with an error. 0
    /// retries forever.
    "retry_max" => retry_max = |it| it.limit::<u32>().filter(|max| *max > 0),
        flag("retry-max"), default("0"), show(|c| json!(c.retry_max.unwrap_or_default())),
        needs(&[JOIN_ENTRY]);

    /// Alias for retry_join. May be repeated.
    "start_join" => start_join = sources, flag("join"), reloaded;

    /// Rejoin the previously known members at startup, even after this agent has left the cluster.
    "rejoin_after_leave" => rejoin_after_leave, flag("rejoin"), default("false");

    /// How long to keep reconnecting to a failed member before removing it. At least 8h; 0s means
    /// 72h. Use the same value on all members.
    "reconnect_timeout" => reconnect_timeout = reconnect_timeout, default("72h"), zero_is_default;

    /// Key that encrypts gossip, from `quorate keygen`. Use the same key on all members. Set it in
    /// a file, because flags are visible in `ps`. Turning encryption on or off needs a restart.
    "encrypt" => encrypt = |it| it.parse(GossipKey::parse), flag("encrypt"), secret, reloaded,
        weaker_if_empty;

    /// Up to 8 additional gossip keys, used only to decrypt. To rotate keys, first add the new key
    /// here on all members. Then, on each member, put the new key in encrypt and the old key here.
    "encrypt_accept" => encrypt_accept = accepted_keys, secret, reloaded;

    /// If a gossip key is set, refuse unencrypted gossip. Set to false while encryption is turned
    /// on or off in a running cluster.
    "encrypt_verify_incoming" => encrypt_verify_incoming, default("true");

    /// If a gossip key is set, encrypt outgoing gossip. Set to false while some members have no
    /// key.
    "encrypt_verify_outgoing" => encrypt_verify_outgoing, default("true");

    /// The only networks whose agents may join, such as 10.0.0.0/8. By default, an agent without
    /// credentials admits private networks, the members, and the machines that it is told to join.
    "serf_lan_allowed_cidrs" => gossip_lan.allowed = |reader| reader.list(parse_network),
        flag("serf-lan-allowed-cidrs"), weaker_if_empty, reloaded;

    /// Neither read nor write the keyring in the data directory. A restart then undoes the changes
    /// made with `quorate keyring`.
    "disable_keyring_file" => disable_keyring_file, flag("disable-keyring-file"), default("false");

    /// Do not compute network coordinates. This agent then ignores `?near` and refuses
    /// `/v1/coordinate`.
    "disable_coordinates" => disable_coordinates, default("false");
}

/// Reads the `retry_join` or `start_join` setting, and reports every invalid entry. An entry with a
/// `{{ ... }}` address template may expand to several addresses.
pub(super) fn sources(it: &mut Reader<'_>) -> Option<Texts> {
    let mut sources = Vec::new();
    for value in it.elements()? {
        let text = value.as_str().unwrap_or_default().trim();
        let Some(expanded) = it.accept(value, it.machine.expand(text)) else {
            continue;
        };
        let given: Vec<&str> = match text {
            "" => Vec::new(),
            _ if text.contains("{{") && !JoinSource::is_query(text) => {
                expanded.split_whitespace().collect()
            }
            _ => vec![text],
        };
        for source in given {
            let checked = match JoinSource::parse(source) {
                Ok(JoinSource::Query(query)) => super::cloud::check_query(it, query),
                Ok(address @ JoinSource::Address(_)) => {
                    // The ports of `auto_config` are server ports.
                    let is_gossip = !it.setting.key.starts_with("auto_config.");
                    if let Some(flaw) = address.flaw().filter(|_| is_gossip) {
                        it.report
                            .warn(format!("the join address \"{source}\" {flaw}"));
                    }
                    Ok(())
                }
                Err(error) => Err(error.why.to_owned()),
            };
            sources.extend(it.accept(value, checked.map(|()| source.to_owned())));
        }
    }
    Some(Texts::new(sources))
}

fn retry_interval(it: &mut Reader<'_>) -> Option<Duration> {
    it.config.has_retry_interval = it.merged.place(it.value()?) != "default";
    it.parse_required(|text| match duration(text)? {
        Duration::ZERO => Err("must be greater than zero, such as 30s".to_owned()),
        time => Ok(time),
    })
}

fn reconnect_timeout(it: &mut Reader<'_>) -> Option<Duration> {
    let time = it.parse_required(duration)?;
    if time < RECONNECT_MIN {
        it.report
            .warn("reconnect_timeout is too short; using the minimum of 8h");
    }
    Some(time.max(RECONNECT_MIN))
}

/// Reads `encrypt_accept`, the gossip keys that are used only to decrypt. Skips duplicates, and
/// skips the key that is set in `encrypt`.
fn accepted_keys(it: &mut Reader<'_>) -> Option<Vec<GossipKey>> {
    let mut accepted = Vec::new();
    for value in it.elements()? {
        let key = GossipKey::parse(value.as_str().unwrap_or_default());
        let Some(key) = it.accept(value, key) else {
            continue;
        };
        if it.merged.text("encrypt").is_none() {
            it.refuse(value, "requires encrypt to be set");
            return None;
        }
        if it.config.encrypt.as_ref() == Some(&key) || accepted.contains(&key) {
            continue;
        }
        if accepted.len() == ACCEPTED_MAX {
            let why = "exceeds the limit of 8 keys; remove the keys that are no longer in use";
            it.refuse(value, why);
            return None;
        }
        accepted.push(key);
    }
    Some(accepted)
}
