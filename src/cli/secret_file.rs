//! `secure-join init`, `show` and `rotate`: the commands that work on the servers' secret file.
//! They need no agent.

use std::fs::File;
use std::io::{self};
use std::path::{Path, PathBuf};

use quorate_base::host::{create_file, replace_file};
use quorate_base::tls::{ClusterSecret, Rotation};

use super::connect::AgentOptions;
use super::{Failure, World, rotation};

#[derive(Debug, clap::Subcommand)]
pub(super) enum SecretFile {
    /// Create the secret file, from which servers take all their credentials
    ///
    /// Prints the digest of its CA, which is public: it is the `secure_join.ca_digest` of clients.
    /// An existing secret file is kept.
    #[command(after_help = "Example:\n  quorate secure-join init cluster.secret")]
    Init(Place),
    /// Print a part of the secret file, such as the management token
    #[command(after_help = "Example:\n  quorate secure-join show management-token cluster.secret")]
    Show {
        /// What to print
        #[arg(value_name = "PART")]
        part: Part,
        #[command(flatten)]
        place: Place,
    },
    /// Replace the credentials in the secret file, in three steps
    ///
    /// Restart all servers with the file after each step. Prints the `secure_join.ca_digest` for new
    /// clients. If an agent can be asked, a step for which the servers are not ready is refused.
    #[command(after_help = "Example:\n  quorate secure-join rotate add cluster.secret")]
    Rotate {
        /// The step to take
        #[arg(value_name = "STEP")]
        step: Step,
        #[command(flatten)]
        place: Place,
        /// Do not ask whether the servers are ready for the step
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        agent: Box<AgentOptions>,
    },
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
    /// The certificate of the CA that signs the servers, in PEM; both during a rotation
    Ca,
    /// The gossip key that a new cluster starts with
    GossipKey,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(super) enum Step {
    /// Create new credentials, which servers and clients begin to trust
    Add,
    /// Let the servers use them
    Switch,
    /// Drop the old ones
    Finish,
    /// Take back `switch`, or else `add`
    Undo,
}

impl SecretFile {
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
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
            Self::Show { part, place } => {
                let secret = place.read(world)?;
                let text = match part {
                    Part::ManagementToken => secret.active.management_token.expose().to_owned(),
                    Part::CaDigest => secret.ca_digest(),
                    Part::Ca => secret.cas_pem(),
                    Part::GossipKey => secret.active.gossip_key.expose().to_owned(),
                };
                world.out.lines(text.lines().map(str::to_owned).collect());
                Ok(())
            }
            Self::Rotate {
                step,
                place,
                force,
                agent,
            } => {
                let mut secret = place.read(world)?;
                let before = secret.stage();
                let rotated = secret.rotate(match step {
                    Step::Add => Rotation::Add,
                    Step::Switch => Rotation::Switch,
                    Step::Finish => Rotation::Finish,
                    Step::Undo => Rotation::Undo,
                });
                rotated.map_err(|why| Failure::new(format!("Error: {why}")))?;
                if !force {
                    rotation::check(&agent, [&before, &secret.stage()], world).await?;
                }
                place.write(&secret, true, world)
            }
        }
    }
}

impl Place {
    fn is_stream(&self) -> bool {
        self.file == Path::new("-")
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
    fn write(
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
    use std::os::unix::fs::{MetadataExt as _, fchown};
    if !replaces {
        return create_file(path, text.as_bytes());
    }
    let (path, old) = (path.canonicalize()?, path.metadata()?);
    replace_file(&path, text.as_bytes(), |file| {
        fchown(file, Some(old.uid()), Some(old.gid()))?;
        file.set_permissions(old.permissions())
    })
}
