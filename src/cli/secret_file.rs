//! `secure-join init` and `show`, and how commands read and write the servers' secret file. They
//! need no agent.

use std::fs::{File, Metadata};
use std::io::{self};
use std::path::{Path, PathBuf};

use quorate_base::host::{Host as _, Real, create_file, replace_file};
use quorate_pki::ClusterSecret;

use super::rotate::Rotate;
use super::secrets::{SecretOutput, is_stream};
use super::{Failure, World};

#[derive(Debug, clap::Subcommand)]
pub(super) enum SecretFile {
    /// Create the secret file, from which servers take all their credentials
    ///
    /// Prints the digest of its CA, which is public: it is the `secure_join.ca_digest` of clients.
    /// An existing secret file is kept.
    #[command(after_help = "Example:\n  quorate secure-join init cluster.secret")]
    Init(Place),
    /// Print a part of the secret file, such as the management token
    #[command(
        after_help = "Example:\n  quorate secure-join show -out=root.token management-token cluster.secret"
    )]
    Show {
        /// What to print
        #[arg(value_name = "PART")]
        part: Part,
        #[command(flatten)]
        output: SecretOutput,
        #[command(flatten)]
        place: Place,
    },
    Rotate(Rotate),
}

#[derive(Debug, clap::Args)]
pub(super) struct Place {
    /// The secret file; - is standard input and output
    #[arg(value_name = "FILE")]
    pub(super) file: PathBuf,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(super) enum Part {
    /// The ACL token that may do everything
    ManagementToken,
    /// The `secure_join.ca_digest` of clients
    CaDigest,
    /// The certificate of the CA that signs the servers, in PEM; after a rotation, also the previous one
    Ca,
    /// The gossip key that a new cluster starts with
    GossipKey,
}

impl SecretFile {
    pub(super) fn run(self, world: &mut World) -> Result<(), Failure> {
        match self {
            Self::Init(place) if !place.is_stream() && place.file.exists() => {
                let digest = place.read(world)?.ca_digest();
                world.out.line(digest);
                let file = place.file.display();
                world
                    .out
                    .problem(format_args!("{file} exists, and was kept."));
                Ok(())
            }
            Self::Init(place) => {
                let secret = ClusterSecret::new().map_err(Failure::context("Error"))?;
                place.write(&secret, false, world)
            }
            Self::Show {
                part,
                output,
                place,
            } => {
                let secret = place.read(world)?;
                let text = match part {
                    Part::ManagementToken => secret.active.management_token.expose().to_owned(),
                    Part::CaDigest => secret.ca_digest(),
                    Part::Ca => secret.cas_pem(),
                    Part::GossipKey => secret.active.gossip_key.expose().to_owned(),
                };
                output.print(text.trim_end(), world)
            }
            Self::Rotate(command) => command.run(Real.now_ms(), world),
        }
    }
}

impl Place {
    pub(super) fn is_stream(&self) -> bool {
        is_stream(&self.file)
    }

    pub(super) fn read(&self, world: &mut World) -> Result<ClusterSecret, Failure> {
        let read = if self.is_stream() {
            ClusterSecret::read(&mut world.stdin)
        } else {
            let file = File::open(&self.file).map_err(|error| format!("cannot be read: {error}"));
            file.and_then(ClusterSecret::read)
        };
        read.map_err(|why| Failure::new(format!("Error: {} {why}", self.file.display())))
    }

    /// Writes the secret, and prints the digest.
    pub(super) fn write(
        &self,
        secret: &ClusterSecret,
        replaces: bool,
        world: &mut World,
    ) -> Result<(), Failure> {
        if self.is_stream() {
            world.out.raw(secret.reveal());
            world.out.problem(secret.ca_digest());
            return Ok(());
        }
        save(&self.file, &secret.reveal(), replaces).map_err(|error| {
            Failure::new(format!("Error writing {}: {error}", self.file.display()))
        })?;
        world.out.line(secret.ca_digest());
        Ok(())
    }
}

/// Writes the whole file or nothing. A new file has mode 0600; a replaced one keeps mode and owner.
pub(super) fn save(path: &Path, text: &str, replaces: bool) -> io::Result<()> {
    if !replaces {
        return create_file(path, text.as_bytes());
    }
    save_like(&path.canonicalize()?, text.as_bytes(), &path.metadata()?)
}

/// Creates or replaces a file, which gets the owner and the mode of `model`.
pub(super) fn save_like(path: &Path, content: &[u8], model: &Metadata) -> io::Result<()> {
    use std::os::unix::fs::{MetadataExt as _, fchown};
    replace_file(path, content, |file| {
        fchown(file, Some(model.uid()), Some(model.gid()))?;
        file.set_permissions(model.permissions())
    })
}
