//! Tests that need root. `just root` runs them.

mod boot_id;
mod file_owners;
mod partition;
