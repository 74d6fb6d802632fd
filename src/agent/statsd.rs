//! Sends the values of `/v1/agent/metrics` to statsd or Datadog.

use quorate_base::host::Refused;
use quorate_base::log::warn;
use quorate_base::telemetry::series::until_next_interval;
use quorate_http::{Metrics, Node};
use tokio::net::{UdpSocket, UnixDatagram};

/// Maximum datagram size in bytes, small enough to avoid IP fragmentation.
const DATAGRAM_BYTES: usize = 1_400;

/// Sends the metrics once per interval, forever. Returns immediately if no statsd server is
/// configured.
#[expect(clippy::infinite_loop, reason = "it ends by being dropped")]
pub(crate) async fn run(node: impl Node) {
    let to = node.telemetry();
    if to.statsd.is_none() && to.dogstatsd.is_none() {
        return;
    }
    let mut failed = Refused::default();
    loop {
        tokio::time::sleep(until_next_interval()).await;
        let metrics = Metrics::of(&node);
        let plain = to.statsd.iter().map(|addr| (addr, metrics.statsd(None)));
        let tagged = to.dogstatsd.iter();
        let tagged = tagged.map(|addr| (addr, metrics.statsd(Some(&to.dogstatsd_tags))));
        for (addr, lines) in plain.chain(tagged) {
            if let Err(error) = send(addr, &lines).await
                && let Some(count) = failed.tell()
            {
                warn!(target: "agent", addr, %error, count, "cannot send metrics");
            }
        }
    }
}

/// Sends metric lines to `addr`, packing as many as fit into each datagram. Every call resolves the
/// host name again, because its address may change.
async fn send(addr: &str, lines: &[String]) -> std::io::Result<()> {
    if let Some(path) = addr.strip_prefix("unix://") {
        let socket = UnixDatagram::unbound()?;
        socket.connect(path)?;
        for line in lines {
            socket.send(line.as_bytes()).await?;
        }
        return Ok(());
    }
    let found = tokio::net::lookup_host(addr).await?.next();
    let to = found.ok_or_else(|| std::io::Error::other("the name has no address"))?;
    let any = if to.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
    let socket = UdpSocket::bind(any).await?;
    socket.connect(to).await?;
    let mut datagram = String::new();
    for line in lines {
        if !datagram.is_empty() && datagram.len() + line.len() > DATAGRAM_BYTES {
            socket.send(datagram.as_bytes()).await?;
            datagram.clear();
        }
        datagram.push_str(line);
    }
    socket.send(datagram.as_bytes()).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn metrics_reach_unix_socket() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("statsd");
        let server = UnixDatagram::bind(&path).unwrap();
        send(&format!("unix://{}", path.display()), &["a:1|g".to_owned()])
            .await
            .unwrap();
        let mut buffer = [0; 5];
        server.recv(&mut buffer).await.unwrap();
        assert_eq!(&buffer, b"a:1|g");
    }

    #[tokio::test]
    async fn datagrams_end_at_line_boundaries() {
        let server = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let metrics = Metrics::of(&quorate_http::testing::FakeNode::default());
        let plain = [metrics.statsd(None), metrics.statsd(None)].concat();
        assert!(plain.concat().len() > DATAGRAM_BYTES);
        assert!(plain.contains(&"quorate.why.ready:0|g\n".to_owned()));
        assert!(plain.contains(&"quorate.warning.udp-blocked:1|g\n".to_owned()));
        let tagged = metrics.statsd(Some(&["env:prod".to_owned()]));
        assert!(tagged.contains(&"quorate.why:0|g|#code:ready,env:prod\n".to_owned()));
        let addr = server.local_addr().unwrap().to_string();
        send(&addr, &plain).await.unwrap();
        let mut got = String::new();
        let mut buffer = [0; 2_000];
        while got.len() < plain.concat().len() {
            let len = server.recv(&mut buffer).await.unwrap();
            assert!(len <= DATAGRAM_BYTES && buffer[..len].ends_with(b"\n"));
            got.push_str(std::str::from_utf8(&buffer[..len]).unwrap());
        }
        assert_eq!(got, plain.concat());
    }
}
