//! Maps IP addresses back to DNS names, to answer PTR queries.
//!
//! The catalogue has no index by address, so a lookup reads the whole catalogue. Concurrent lookups
//! are batched: a single read answers all queries that were waiting when the read began.

use std::collections::HashMap;
use std::net::IpAddr;

use hickory_proto::rr::Name;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::zone::Zone;
use crate::state::{CatalogNode, Instance};

/// Caches the DNS name of each IP address in the catalogue, for reverse lookups.
#[derive(Debug, Default)]
pub(super) struct Names {
    last: Mutex<Option<Reading>>,
}

#[derive(Debug)]
struct Reading {
    begun: Instant,
    names: HashMap<IpAddr, Name>,
}

impl Names {
    /// Returns the DNS name for an IP address.
    ///
    /// `read` fetches all names from the catalogue. To share that work, this call skips `read` if a
    /// concurrent lookup has fetched the names. That fetch must have started after this call did,
    /// so sharing it does not make the result any older.
    ///
    /// # Errors
    /// Returns the errors of `read`.
    pub(super) async fn get<E>(
        &self,
        address: IpAddr,
        read: impl Future<Output = Result<HashMap<IpAddr, Name>, E>>,
    ) -> Result<Option<Name>, E> {
        let asked = Instant::now();
        let mut last = self.last.lock().await;
        if let Some(reading) = last.as_ref().filter(|reading| reading.begun >= asked) {
            return Ok(reading.names.get(&address).cloned());
        }
        let begun = Instant::now();
        let names = read.await?;
        let name = names.get(&address).cloned();
        *last = Some(Reading { begun, names });
        Ok(name)
    }
}

/// Parses a reverse lookup name, such as `1.0.0.127.in-addr.arpa.`. Returns `None` unless the name
/// denotes exactly one IP address.
pub(super) fn address(name: &Name) -> Option<IpAddr> {
    let net = name.parse_arpa_name().ok()?;
    Some(net.addr()).filter(|_| net.prefix_len() == net.max_prefix_len())
}

/// Whether a name is below `arpa.`, the domain of reverse look-ups.
pub(super) fn is_reverse(name: &Name) -> bool {
    let last = name.iter().next_back();
    last.is_some_and(|label| label.eq_ignore_ascii_case(b"arpa"))
}

/// Maps each IP address to a name. If a node and a service share an address, the node's name wins.
pub(super) fn names(
    nodes: &[CatalogNode],
    instances: &[Instance],
    zone: &Zone,
) -> HashMap<IpAddr, Name> {
    let nodes = nodes.iter().map(|node| &node.info);
    let nodes = nodes.filter_map(|node| Some((&node.address, zone.node(node.name.as_str())?)));
    let services = instances.iter().map(|instance| &instance.service.service);
    let services =
        services.filter_map(|service| Some((&service.address, zone.service(&service.name)?)));
    let mut names = HashMap::new();
    for (address, name) in nodes.chain(services) {
        if let Ok(address) = address.parse() {
            names.entry(address).or_insert(name);
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use super::*;
    use crate::dns::zone::host_name;

    #[test]
    fn only_the_name_of_a_whole_address_is_one() {
        let address = |text: &str| address(&host_name(text).unwrap());
        assert_eq!(
            address("71.11.0.127.in-addr.arpa"),
            "127.0.11.71".parse().ok()
        );
        assert_eq!(address("0.127.in-addr.arpa"), None);
        assert_eq!(address("web.service.consul"), None);
        let digits = format!("5.{}8.b.d.0.1.0.0.2.ip6.arpa", "0.".repeat(23));
        assert_eq!(address(&digits), "2001:db8::5".parse().ok());
    }

    #[tokio::test(start_paused = true)]
    async fn questions_that_wait_for_a_reading_share_the_next_one() {
        let names = Names::default();
        let readings = std::cell::Cell::new(0);
        let ask = || {
            names.get([127, 0, 0, 1].into(), async {
                readings.set(readings.get() + 1);
                tokio::time::sleep(std::time::Duration::from_secs(1)).await;
                Ok::<_, Infallible>(HashMap::new())
            })
        };
        let late = async {
            tokio::time::sleep(std::time::Duration::from_millis(500)).await;
            tokio::join!(ask(), ask(), ask())
        };
        let _names = tokio::join!(ask(), late);
        assert_eq!(readings.get(), 2);
    }
}
