//! `keygen`: makes a key for gossip.

use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::secrets::SecretOutput;
use super::{Failure, World};

/// Length of a key in bytes: AES-256.
const KEY_BYTES: usize = 32;

/// Generate a gossip encryption key for -encrypt
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate keygen -out=gossip.key")]
pub(super) struct Keygen {
    #[command(flatten)]
    output: SecretOutput,
}

impl Keygen {
    /// Prints random bytes in base64.
    pub(super) fn run(self, world: &mut World) -> Result<(), Failure> {
        let mut key = [0; KEY_BYTES];
        SystemRandom::new()
            .fill(&mut key)
            .map_err(|_unspecified| Failure::new("Error reading random data"))?;
        self.output.print(&STANDARD.encode(key), world)
    }
}
