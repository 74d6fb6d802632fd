//! Reads at which addresses the programs of this machine listen.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader};
use std::net::{IpAddr, SocketAddr};

/// The state of a listening TCP socket in Linux's tables.
const LISTEN: &str = "0A";

/// The addresses of listening TCP sockets and of all UDP sockets. Does blocking I/O.
///
/// # Errors
/// The system is not Linux, or hides its tables.
pub fn listening_sockets() -> io::Result<Vec<SocketAddr>> {
    let mut all = Vec::new();
    for table in ["tcp", "udp", "tcp6", "udp6"] {
        let file = match File::open(format!("/proc/net/{table}")) {
            Err(_no_ipv6) if table.ends_with('6') => continue,
            opened => opened?,
        };
        for line in BufReader::new(file).lines().skip(1) {
            let line = line?;
            let mut fields = line.split_whitespace();
            let (local, state) = (fields.nth(1), fields.nth(1));
            // Listening sockets come first, and a busy machine has very many others.
            if table.starts_with("tcp") && state != Some(LISTEN) {
                break;
            }
            all.extend(local.and_then(parse_address));
        }
    }
    Ok(all)
}

/// Reads an address such as `0100007F:1F90`, whose words of 32 bits have the machine's byte order.
fn parse_address(text: &str) -> Option<SocketAddr> {
    let (ip, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for word in ip.as_bytes().chunks(8) {
        let word = u32::from_str_radix(str::from_utf8(word).ok()?, 16).ok()?;
        bytes.extend(word.to_ne_bytes());
    }
    let ip = match <[u8; 4]>::try_from(bytes) {
        Ok(v4) => IpAddr::from(v4),
        Err(longer) => IpAddr::from(<[u8; 16]>::try_from(longer).ok()?),
    };
    Some(SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?))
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
