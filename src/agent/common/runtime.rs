//! The threads that serve users, apart from those that run raft and gossip.
//!
//! A tokio runtime has no priorities. When one write wakes thousands of requests, a heartbeat on the
//! same runtime would wait for all of them. Between two runtimes, the operating system is fair.

use std::sync::OnceLock;

use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};

/// The runtime for users' requests. All agents of a process share it.
///
/// It is the current runtime if that has a single thread, as in the simulation, or if no threads can
/// be started.
pub(crate) fn for_users() -> Handle {
    static USERS: OnceLock<Option<Runtime>> = OnceLock::new();
    let current = Handle::current();
    if current.runtime_flavor() == RuntimeFlavor::CurrentThread {
        return current;
    }
    let users = USERS.get_or_init(|| {
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads(current.metrics().num_workers());
        builder
            .thread_name("quorate-users")
            .enable_all()
            .build()
            .ok()
    });
    users
        .as_ref()
        .map_or(current, |users| users.handle().clone())
}
