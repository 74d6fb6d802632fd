//! The program `quorate`.

use std::io;
use std::process::ExitCode;
use std::time::Duration;

use quorate::cli::{World, run};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// How long the exit waits for file operations that nobody awaits any more. Dropping the runtime
/// would wait for ever on a disk that hangs.
const EXIT_DEADLINE: Duration = Duration::from_secs(5);

fn main() -> io::Result<ExitCode> {
    let runtime = quorate_cluster::tasks::runtime::runtime_builder().build()?;
    let args = std::env::args_os().collect();
    let code = runtime.block_on(async { run(args, World::of_process()).await });
    runtime.shutdown_timeout(EXIT_DEADLINE);
    Ok(code)
}
