//! Computes a service's `ContentHash`. Clients pass it as `?hash` to wait for the service to
//! change. The algorithm matches Consul's, so the hash stays the same when Quorate replaces a
//! Consul agent.
//!
//! Strings and numbers are hashed with FNV-1. A list combines the hashes of its items in order. A
//! map or struct combines the hashes of its entries with XOR.
//!
//! There is one difference from Consul: service mesh settings and named ports are hashed as JSON
//! text. A service that has them therefore gets a different hash.

use quorate_base::types::Service;

/// The hash in hexadecimal digits.
pub(crate) fn content_hash(service: &Service) -> String {
    let tags = service.tags.iter().map(|tag| text(tag)).fold(0, pair);
    let meta = service.meta.iter();
    let meta = meta.map(|(key, value)| (key.as_str(), text(value)));
    let tagged = service.tagged_addresses.iter().map(|(key, tagged)| {
        let fields = [
            ("Address", text(&tagged.address)),
            ("Port", number(tagged.port)),
        ];
        (key.as_str(), text("ServiceAddress") ^ map(fields))
    });
    let weights = [
        ("Passing", number(service.weights.passing)),
        ("Warning", number(service.weights.warning)),
    ];
    let zero = number(0_u64);
    let optional = |json: &str| if json.is_empty() { zero } else { text(json) };
    let fields = map([
        ("Kind", text(&service.kind)),
        ("ID", text(&service.id)),
        ("Service", text(&service.name)),
        ("Tags", tags),
        ("Meta", map(meta)),
        ("Port", number(service.port)),
        ("Address", text(&service.address)),
        ("SocketPath", text(&service.socket_path)),
        ("TaggedAddresses", map(tagged)),
        ("Weights", text("AgentWeights") ^ map(weights)),
        (
            "EnableTagOverride",
            fnv([u8::from(service.enable_tag_override)]),
        ),
        ("CreateIndex", zero),
        ("ModifyIndex", zero),
        ("ContentHash", text("")),
        ("Proxy", optional(&service.proxy)),
        ("Connect", optional(&service.connect)),
        ("PeerName", text("")),
    ]);
    format!("{:x}", text("AgentService") ^ fields)
}

fn fnv(bytes: impl IntoIterator<Item = u8>) -> u64 {
    let step = |hash: u64, byte| hash.wrapping_mul(0x0100_0000_01b3) ^ u64::from(byte);
    bytes.into_iter().fold(0xcbf2_9ce4_8422_2325, step)
}

fn text(text: &str) -> u64 {
    fnv(text.bytes())
}

fn number(number: impl Into<u64>) -> u64 {
    fnv(number.into().to_le_bytes())
}

fn pair(first: u64, second: u64) -> u64 {
    fnv([first, second].into_iter().flat_map(u64::to_le_bytes))
}

fn map<'a>(entries: impl IntoIterator<Item = (&'a str, u64)>) -> u64 {
    let hashes = entries
        .into_iter()
        .map(|(key, value)| pair(text(key), value));
    hashes.fold(0, |all, one| all ^ one)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_has_the_hash_that_consul_reports_for_it() {
        let service = Service {
            id: "foo".to_owned(),
            name: "foo".to_owned(),
            tags: vec!["bar".to_owned(), "baz".to_owned()],
            port: 8000,
            ..Service::default()
        };
        assert_eq!(content_hash(&service), "3e352f348d44f7eb");
    }
}
