//! Reads at which addresses the programs of this machine listen.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader};
use std::net::SocketAddr;

use procfs_core::net::{TcpNetEntries, TcpNetEntry, UdpNetEntries};
use procfs_core::{ExplicitSystemInfo, FromReadSI as _, ProcError, ProcResult};

/// The parsers of socket tables use only the byte order.
const SYSTEM: ExplicitSystemInfo = ExplicitSystemInfo {
    is_little_endian: cfg!(target_endian = "little"),
    boot_time_secs: 0,
    ticks_per_second: 0,
    page_size: 0,
};

/// The addresses of listening TCP sockets and of all UDP sockets. Does blocking I/O.
///
/// # Errors
/// The system is not Linux, or hides its tables.
pub fn listening_sockets() -> io::Result<Vec<SocketAddr>> {
    let tcp = tcp_listeners().map_err(io::Error::other)?;
    let udp = both_families("udp", |path| Ok(UdpNetEntries::from_file(path, &SYSTEM)?.0));
    let udp = udp.map_err(io::Error::other)?;
    let tcp = tcp.iter().map(|socket| socket.local_address);
    Ok(tcp
        .chain(udp.iter().map(|socket| socket.local_address))
        .collect())
}

pub(super) fn tcp_listeners() -> ProcResult<Vec<TcpNetEntry>> {
    both_families("tcp", |path| {
        // Listening sockets, whose state is 0A, come first, and a busy machine has very many others.
        let lines = BufReader::new(File::open(path)?)
            .lines()
            .map_while(Result::ok);
        let is_wanted = |line: &String| line.contains("local_address") || line.contains(" 0A ");
        let listeners = lines.take_while(is_wanted).collect::<Vec<_>>().join("\n");
        Ok(TcpNetEntries::from_read(listeners.as_bytes(), &SYSTEM)?.0)
    })
}

fn both_families<T>(
    table: &str,
    read: impl Fn(String) -> ProcResult<Vec<T>>,
) -> ProcResult<Vec<T>> {
    let mut sockets = read(format!("/proc/net/{table}"))?;
    match read(format!("/proc/net/{table}6")) {
        Err(ProcError::NotFound(_no_ipv6)) => {}
        ipv6 => sockets.extend(ipv6?),
    }
    Ok(sockets)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::net::{TcpListener, TcpStream, UdpSocket};

    use super::*;

    #[test]
    fn listeners_of_both_families_are_found_and_a_connection_is_not() {
        let listeners = ["127.0.0.2:0", "[::1]:0"].map(|addr| TcpListener::bind(addr).unwrap());
        let [v4, v6] = listeners.each_ref().map(|it| it.local_addr().unwrap());
        let udp = UdpSocket::bind("127.0.0.3:0").unwrap();
        let connection = TcpStream::connect(v4).unwrap();
        let found = listening_sockets().unwrap();
        for wanted in [v4, v6, udp.local_addr().unwrap()] {
            assert!(found.contains(&wanted), "{wanted} in {found:?}");
        }
        assert!(!found.contains(&connection.local_addr().unwrap()));
    }
}
