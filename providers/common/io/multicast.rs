//! Multicast DNS queries to all machines on the local network.
//!
//! Each query is sent from a new ephemeral port, and responders reply directly to that port (RFC
//! 6762, sections 5.1 and 6.7). So there is no need to join a multicast group or to share port 5353
//! with a local mDNS daemon.

use std::fmt;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::net::UdpSocket;
use tokio::time::{Instant, timeout_at};

use super::BoxFuture;

/// Maximum message size (RFC 6762, section 17).
const MESSAGE_BYTES_MAX: usize = 9_000;

/// Maximum number of responses collected per mDNS query. A busy office has a few hundred machines.
const MESSAGES_MAX: usize = 1_000;

/// The multicast addresses and port of multicast DNS.
const GROUPS: [SocketAddr; 2] = [
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(224, 0, 0, 251)), 5353),
    SocketAddr::new(
        IpAddr::V6(Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 0xfb)),
        5353,
    ),
];

/// The messages that answered a query.
type Replies = Result<Vec<Vec<u8>>, Arc<io::Error>>;

/// Sends multicast queries.
pub trait Multicast: fmt::Debug + Send + Sync {
    /// Multicasts `message`, and returns all responses that arrive within `time`. Dropping the
    /// future closes the sockets.
    ///
    /// # Errors
    /// If the message could not be sent to any address.
    fn ask(&self, message: Vec<u8>, time: Duration) -> BoxFuture<'_, Replies>;
}

/// Sends over the system's default interface for multicast, with IPv4 and IPv6.
#[derive(Debug, Clone)]
pub struct SystemMulticast {
    groups: Vec<SocketAddr>,
}

impl Default for SystemMulticast {
    fn default() -> Self {
        Self::to(GROUPS.to_vec())
    }
}

impl SystemMulticast {
    /// Creates a sender that uses `groups` instead of the standard mDNS addresses, for example to
    /// reach a responder on loopback.
    pub fn to(groups: Vec<SocketAddr>) -> Self {
        Self { groups }
    }
}

impl Multicast for SystemMulticast {
    fn ask(&self, message: Vec<u8>, time: Duration) -> BoxFuture<'_, Replies> {
        Box::pin(async move {
            let until = Instant::now() + time;
            let asked = self.groups.iter().map(|group| one(*group, &message, until));
            let mut found = Vec::new();
            let (mut is_sent, mut failure) = (false, None);
            for outcome in join_all(asked).await {
                match outcome {
                    Ok(messages) => {
                        found.extend(messages);
                        is_sent = true;
                    }
                    // A machine may lack IPv6 or IPv4. It is an error only if both fail.
                    Err(error) => failure = Some(error),
                }
            }
            match failure.filter(|_error| !is_sent) {
                Some(error) => Err(Arc::new(error)),
                None => Ok(found),
            }
        })
    }
}

/// Sends `message` to `group` from a new socket, and collects responses until the deadline.
async fn one(group: SocketAddr, message: &[u8], until: Instant) -> io::Result<Vec<Vec<u8>>> {
    let any: IpAddr = if group.is_ipv4() {
        Ipv4Addr::UNSPECIFIED.into()
    } else {
        Ipv6Addr::UNSPECIFIED.into()
    };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.send_to(message, group).await?;
    let mut found = Vec::new();
    let mut buffer = vec![0; MESSAGE_BYTES_MAX];
    while found.len() < MESSAGES_MAX {
        let Ok(received) = timeout_at(until, socket.recv_from(&mut buffer)).await else {
            break;
        };
        let (length, _from) = received?;
        found.extend(buffer.get(..length).map(<[u8]>::to_vec));
    }
    Ok(found)
}

/// Multicast that is disabled.
#[derive(Debug)]
pub(super) struct Shut;

impl Multicast for Shut {
    fn ask(&self, _message: Vec<u8>, _time: Duration) -> BoxFuture<'_, Replies> {
        let error = io::Error::other("multicast is disabled for this lookup");
        Box::pin(std::future::ready(Err(Arc::new(error))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn responses_are_collected_until_timeout() {
        let responder = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let nobody = SocketAddr::from((Ipv4Addr::BROADCAST, 9));
        let groups = vec![nobody, responder.local_addr().unwrap()];
        let answers = async {
            let mut buffer = [0; 9];
            let (length, from) = responder.recv_from(&mut buffer).await.unwrap();
            for answer in [&buffer[..length], b"more"] {
                responder.send_to(answer, from).await.unwrap();
            }
        };
        let multicast = SystemMulticast::to(groups);
        let asked = multicast.ask(b"who".to_vec(), Duration::from_millis(300));
        let (found, ()) = tokio::join!(asked, answers);
        assert_eq!(found.unwrap(), [b"who".to_vec(), b"more".to_vec()]);
        let multicast = SystemMulticast::to(vec![nobody]);
        assert!(
            multicast
                .ask(b"who".to_vec(), Duration::ZERO)
                .await
                .is_err()
        );
    }
}
