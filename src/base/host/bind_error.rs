//! Explains why binding an address failed, so that the operator can fix it.

use std::net::SocketAddr;
use std::{fs, io};

use super::sockets::tcp_listeners;
use super::{Host as _, Real};
use crate::types::join_with;

/// Adds a hint to a bind error. If the port is in use, the hint names the process that uses it. If
/// the address is not local, the hint lists this machine's addresses.
pub fn why_not_bound(addr: SocketAddr, error: io::Error) -> io::Error {
    let more = match error.kind() {
        io::ErrorKind::AddrInUse => holder(addr.port()),
        io::ErrorKind::AddrNotAvailable => Some(format!(
            "this machine has {}; an address that a NAT forwards here belongs in -advertise",
            join_with(Real.addresses().iter(), ", ")
        )),
        _ => None,
    };
    match more {
        Some(more) => io::Error::new(error.kind(), format!("{error}: {more}")),
        None => error,
    }
}

/// Describes the process that listens on `port`. Returns `None` if the process cannot be found, for
/// example because it belongs to another user.
fn holder(port: u16) -> Option<String> {
    let links: Vec<String> = tcp_listeners()
        .ok()?
        .iter()
        .filter(|socket| socket.local_address.port() == port)
        .map(|socket| format!("socket:[{}]", socket.inode))
        .collect();
    let processes = fs::read_dir("/proc").ok()?.flatten();
    let mut pids = processes.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.find_map(|pid: u32| {
        let mut files = fs::read_dir(format!("/proc/{pid}/fd")).ok()?.flatten();
        let is_holder = files.any(|file| {
            let link = fs::read_link(file.path()).unwrap_or_default();
            links.iter().any(|one| link.as_os_str() == one.as_str())
        });
        let name = fs::read_to_string(format!("/proc/{pid}/comm")).ok()?;
        is_holder.then(|| format!("used by {} (pid {pid})", name.trim()))
    })
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn bind_error_names_process_or_available_addresses() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let addr = listener.local_addr().unwrap();
        let error = TcpListener::bind(addr).unwrap_err();
        let message = why_not_bound(addr, error).to_string();
        let this_process = format!("(pid {})", std::process::id());
        assert!(message.ends_with(&this_process), "{message}");
        let elsewhere = "192.0.2.1:0".parse().unwrap();
        let error = io::ErrorKind::AddrNotAvailable.into();
        let message = why_not_bound(elsewhere, error).to_string();
        assert!(
            message.contains("this machine has ") && message.contains("127.0.0.1"),
            "{message}"
        );
    }
}
