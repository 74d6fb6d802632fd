//! A secured cluster: mutual TLS, gossip encryption, default deny, and clients that enrol with the
//! identity of their machine or with a join token. The servers start from the secret file, except
//! where a run replaces a CA that the operator has made by hand.

mod by_hand;
mod secret_file;
mod set_up;

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use tempfile::TempDir;

use crate::platform::{ACCOUNTS, Platform};
pub use set_up::{APPLICATION, CANARY, EXPIRING, READER};

/// The service that a reload grants to the machines of the first account, and takes away again.
pub const GRANTED_SERVICE: &str = "granted";

/// The secrets of one cluster.
#[derive(Debug)]
pub struct Security {
    files: Arc<Files>,
    /// How many join tokens the operator creates.
    wanted: usize,
    /// The unused join tokens; `None` until the operator has set the cluster up.
    join_tokens: Mutex<Option<Vec<String>>>,
    /// A session that only the operator may use.
    canary_session: OnceLock<String>,
    grants_service: AtomicBool,
}

/// What all datacenters share.
#[derive(Debug)]
struct Files {
    dir: TempDir,
    platform: Arc<Platform>,
    is_by_hand: bool,
    /// The token that the operator uses.
    management_token: Mutex<String>,
    image_digest: OnceLock<String>,
}

/// What a client enrols with. Clones share the settings.
#[derive(Debug, Clone, Default)]
pub struct Proof {
    /// Its number at the platform. Without one, it takes a join token.
    pub instance: Option<usize>,
    /// Whether its settings deny by default. Otherwise it learns that from the servers.
    pub has_own_policy: bool,
    /// The argument that it got at its first start. Nobody logs in to a client to change it.
    pub argument: Arc<OnceLock<String>>,
}

impl Security {
    /// Creates a secret file.
    pub fn new(join_tokens: usize) -> Arc<Self> {
        let security = Self::without_credentials(join_tokens, false);
        security.create_secret_file();
        security
    }

    fn without_credentials(join_tokens: usize, is_by_hand: bool) -> Arc<Self> {
        let files = Files {
            dir: tempfile::tempdir().unwrap(),
            platform: Arc::new(Platform::new()),
            is_by_hand,
            management_token: Mutex::default(),
            image_digest: OnceLock::new(),
        };
        let key = files.platform.public_key_pem();
        let security = Self::with_files(Arc::new(files), join_tokens);
        std::fs::write(security.file("platform-key"), key).unwrap();
        security
    }

    fn with_files(files: Arc<Files>, wanted: usize) -> Arc<Self> {
        Arc::new(Self {
            files,
            wanted,
            join_tokens: Mutex::default(),
            canary_session: OnceLock::new(),
            grants_service: AtomicBool::new(false),
        })
    }

    /// The secrets of another datacenter or a successor, with the same secret file.
    pub fn for_another_cluster(&self, join_tokens: usize) -> Arc<Self> {
        Self::with_files(Arc::clone(&self.files), join_tokens)
    }

    fn file(&self, name: &str) -> PathBuf {
        self.files.dir.path().join(name)
    }

    /// The issuer of the machines' identities.
    pub fn platform(&self) -> Arc<Platform> {
        Arc::clone(&self.files.platform)
    }

    /// The operator's token.
    pub fn management_token(&self) -> String {
        self.files.management_token.lock().unwrap().clone()
    }

    /// A session that only the operator may use, once the cluster is set up.
    pub fn canary_session(&self) -> Option<&str> {
        self.canary_session.get().map(String::as_str)
    }

    /// Sets whether the first rule grants [`GRANTED_SERVICE`], for servers that read their settings
    /// from now on.
    pub fn set_grant(&self, is_granted: bool) {
        self.grants_service.store(is_granted, Ordering::Relaxed);
    }

    /// The argument of a server.
    pub fn server_settings(&self) -> String {
        let issuer = self.file("platform-key");
        let is_granted = self.grants_service.load(Ordering::Relaxed);
        let rules = ACCOUNTS.map(|account| {
            let services = (is_granted && account == ACCOUNTS[0]).then_some(GRANTED_SERVICE);
            format!(
                r#"rules {{ platform = "gce", project = "shop", service_account = "{account}"
                           public_key_file = {issuer:?}, dns = true, services = {:?} }}"#,
                services.as_slice()
            )
        });
        let rules = rules.join("\n");
        if self.files.is_by_hand {
            return self.settings_by_hand(&rules);
        }
        let secret = self.file(secret_file::NAME);
        format!("--hcl=secure_join {{ secret_file = {secret:?}\n{rules} }}")
    }

    /// The arguments of a client; `None` until there are join tokens, if it needs one.
    pub fn client_words(&self, proof: &Proof) -> Option<Vec<String>> {
        if proof.argument.get().is_none() {
            let argument = match proof.instance {
                None => format!("--join-token={}", self.take_join_token()?),
                Some(_) if self.files.is_by_hand => self.client_settings_by_hand(),
                Some(_) => {
                    let digest = self.image_digest();
                    format!(r#"--hcl=secure_join {{ ca_digest = "{digest}", platform = "gce" }}"#)
                }
            };
            proof.argument.set(argument).unwrap();
        }
        let policy = r#"--hcl=acl { enabled = true, default_policy = "deny" }"#;
        let policy = proof.has_own_policy.then(|| policy.to_owned());
        Some(
            policy
                .into_iter()
                .chain(proof.argument.get().cloned())
                .collect(),
        )
    }

    /// Whether the operator has created all tokens.
    pub fn is_set_up(&self) -> bool {
        self.join_tokens.lock().unwrap().is_some()
    }

    fn take_join_token(&self) -> Option<String> {
        let mut tokens = self.join_tokens.lock().unwrap();
        Some(tokens.as_mut()?.pop().expect("too few join tokens"))
    }
}
