//! The threads that serve users, apart from those that run raft and gossip.
//!
//! A tokio runtime has no priorities. When one write wakes thousands of requests, a heartbeat on the
//! same runtime would wait for all of them. Between two runtimes, the operating system is fair.

use std::sync::{Once, OnceLock};
use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};
use tokio_util::context::TokioContext;

/// Each lookup of a host name blocks a thread, for half a minute if the name servers are down. With
/// tokio's limit of 512 threads, the lookups of many checks would hold up all work on files. Threads
/// start only when they are needed.
const BLOCKING_THREADS_MAX: usize = 16_384;

/// An idle agent checks some file every few seconds. With tokio's ten seconds, those threads would
/// never end, and each holds pages of its own in the allocator.
const BLOCKING_THREAD_IDLE_MAX: Duration = Duration::from_millis(250);

/// Prepares a runtime for agents.
pub fn runtime_builder() -> Builder {
    let mut builder = Builder::new_multi_thread();
    builder
        .max_blocking_threads(BLOCKING_THREADS_MAX)
        .thread_keep_alive(BLOCKING_THREAD_IDLE_MAX)
        .on_thread_stop(|| mimalloc::collect(true))
        .enable_all();
    builder
}

/// The runtime for users' requests. All agents of a process share it.
///
/// It is the current runtime if that has a single thread, as in the simulation, or if no threads can
/// be started.
pub fn for_users() -> Handle {
    static USERS: OnceLock<Option<Runtime>> = OnceLock::new();
    let threads = Handle::current().metrics().num_workers();
    shared(&USERS, "quorate-users", threads)
}

/// Runs a client with one thread for all tasks except users' requests.
///
/// These tasks handle one datagram or timer at a time. With more threads, tokio wakes a second one
/// for many of them, which costs CPU time on every machine of a fleet.
pub fn as_client<F: Future>(client: F) -> TokioContext<F> {
    static CLIENT: OnceLock<Option<Runtime>> = OnceLock::new();
    static COLLECTOR: Once = Once::new();
    // The users' runtime copies the number of threads from where it is first asked for.
    for_users();
    let runtime = shared(&CLIENT, "quorate-client", 1);
    if runtime.runtime_flavor() == RuntimeFlavor::MultiThread {
        COLLECTOR.call_once(|| drop(runtime.spawn(return_free_pages())));
    }
    TokioContext::new(client, runtime)
}

/// mimalloc returns free pages to the system only during later work. An idle client would keep those
/// of its last exchange of member lists: 10 MiB among 10,000 members. Returning every page at once
/// would halve the rate of large reads.
#[expect(clippy::infinite_loop, reason = "it ends with the process")]
async fn return_free_pages() {
    loop {
        quorate_base::host::sleep_to_tick(Duration::from_secs(10)).await;
        mimalloc::collect(true);
    }
}

fn shared(runtime: &OnceLock<Option<Runtime>>, name: &str, threads: usize) -> Handle {
    let current = Handle::current();
    if current.runtime_flavor() == RuntimeFlavor::CurrentThread {
        return current;
    }
    let runtime = runtime.get_or_init(|| {
        let mut builder = runtime_builder();
        builder.worker_threads(threads).thread_name(name);
        builder.build().ok()
    });
    runtime
        .as_ref()
        .map_or(current, |runtime| runtime.handle().clone())
}
