//! The runtime of a simulated process.
//!
//! The agent hands some work to a blocking thread: large reads, backups and restores. A thread that
//! ran beside the tasks would make a run depend on the scheduler of the real machine. So that thread
//! runs only while all tasks wait, and they wait until it has ended.

use std::ops::Deref;
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use tokio::runtime::{Builder, Runtime};

/// Work that takes this much real time waits for a task, as a backup of over 512 KiB would.
const STUCK_AFTER: Duration = Duration::from_mins(1);

/// A runtime with a paused clock, in which one thing happens at a time.
#[derive(Debug)]
pub struct SerialRuntime {
    runtime: Runtime,
    turns: Arc<Turns>,
}

#[derive(Debug, Default)]
struct Turns {
    thread: Mutex<Thread>,
    changed: Condvar,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Thread {
    #[default]
    None,
    Waiting,
    Running,
}

impl SerialRuntime {
    /// A runtime without tasks.
    pub fn new() -> Self {
        let turns = Arc::new(Turns::default());
        let [created, started, stopped, idle] = [(); 4].map(|()| Arc::clone(&turns));
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .max_blocking_threads(1)
            .thread_keep_alive(Duration::ZERO)
            // The only callback that tokio makes before it starts the thread.
            .thread_name_fn(move || {
                created.set(Thread::Waiting);
                "blocking".to_owned()
            })
            .on_thread_start(move || started.wait_for(Thread::Running))
            .on_thread_stop(move || stopped.set(Thread::None))
            .on_thread_park(move || idle.run_thread())
            .build()
            .unwrap();
        Self { runtime, turns }
    }

    /// Runs the tasks until `future` has completed. No blocking work is left over.
    pub fn run<T>(&self, future: impl Future<Output = T>) -> T {
        let output = self.runtime.block_on(future);
        self.turns.run_thread();
        output
    }
}

impl Deref for SerialRuntime {
    type Target = Runtime;

    fn deref(&self) -> &Runtime {
        &self.runtime
    }
}

impl Turns {
    fn set(&self, next: Thread) {
        *self.thread.lock().unwrap() = next;
        self.changed.notify_all();
    }

    fn wait_for(&self, wanted: Thread) {
        let thread = self.thread.lock().unwrap();
        let waited = self
            .changed
            .wait_timeout_while(thread, STUCK_AFTER, |thread| *thread != wanted);
        assert!(!waited.unwrap().1.timed_out(), "blocking work is stuck");
    }

    fn run_thread(&self) {
        if *self.thread.lock().unwrap() == Thread::Waiting {
            self.set(Thread::Running);
            self.wait_for(Thread::None);
        }
    }
}
