//! The secret file, which the operator handles with the real commands.

use std::fs::File;
use std::process::ExitCode;

use futures_util::FutureExt as _;
use quorate::cli;
use quorate::cli::Out;

use super::Security;
use crate::clock::{Clock, DAY_MS};

/// The name of the file.
pub(super) const NAME: &str = "cluster.secret";

impl Security {
    /// The file is older than a slow clock is behind, as in a cluster that has run for a while.
    pub(super) fn create_secret_file(&self) {
        let months_ago = Clock::default();
        months_ago.set_error(-60 * DAY_MS);
        months_ago.enter();
        self.secure_join(&["init"]);
        self.use_new_management_token();
    }

    /// The running servers notice the new file.
    pub fn rotate(&self) {
        self.image_digest();
        Clock::default().enter();
        self.secure_join(&["rotate", "-again"]);
    }

    /// The `ca_digest` in the clients' image. As the manual says, a rotation leaves the image alone. The
    /// new digest would fit no server until all have read the new file.
    pub(super) fn image_digest(&self) -> &str {
        let first = || self.show("ca-digest");
        self.files.image_digest.get_or_init(first)
    }

    /// Makes the operator use the management token that the file has now.
    pub fn use_new_management_token(&self) {
        *self.files.management_token.lock().unwrap() = self.show("management-token");
    }

    /// Creates a lasting token, and returns the argument for the servers and that for the clients.
    pub fn lasting_token(&self, machines: &str) -> (String, String) {
        let path = self.file("web.token");
        let out = path.to_str().unwrap();
        let rule = self.secure_join(&[
            "lasting-token",
            "-group=web",
            "-machines",
            machines,
            "-out",
            out,
        ]);
        let token = std::fs::read_to_string(path).unwrap();
        (
            format!("--hcl={rule}"),
            format!("--join-token={}", token.trim()),
        )
    }

    /// A part of the file, such as `gossip-key`.
    pub fn show(&self, part: &str) -> String {
        self.secure_join(&["show", part])
    }

    /// Runs `quorate secure-join` on the file, and returns the output.
    fn secure_join(&self, words: &[&str]) -> String {
        let words = ["quorate", "secure-join"].iter().chain(words);
        let words = words.map(Into::into).chain([self.file(NAME).into()]);
        let output = self.file("output");
        let world = cli::World {
            out: Out::new(File::create(&output).unwrap(), std::io::stderr()),
            stdin: Box::new(std::io::empty()),
            env: Default::default(),
        };
        let code = Box::pin(cli::run(words.collect(), world)).now_or_never();
        assert_eq!(code, Some(ExitCode::SUCCESS));
        std::fs::read_to_string(output).unwrap().trim().to_owned()
    }
}
