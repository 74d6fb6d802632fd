//! `kv delete`.

use super::{KeyForm, PATH, is_done, is_refusal, missing_key, one_key};
use crate::cli::connect::ServerOptions;
use crate::cli::{Failure, World};

/// Delete a key, or all keys below a prefix
///
/// Deleting a key that does not exist is not an error.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  quorate kv delete app/mode\n  quorate kv delete -recurse app/"
)]
pub(in crate::cli) struct Delete {
    /// The key, or a prefix with -recurse
    #[arg(value_name = "KEY_OR_PREFIX")]
    args: Vec<String>,

    /// Delete only if the key's modify index still equals -modify-index
    #[arg(long)]
    cas: bool,

    /// The key's modify index, for -cas
    #[arg(long, value_name = "INDEX", default_value_t = 0)]
    modify_index: u64,

    /// Delete all keys below the prefix
    #[arg(long)]
    recurse: bool,

    /// Delete every key in the store
    #[arg(long, conflicts_with_all = ["args", "cas"])]
    all: bool,

    #[command(flatten)]
    form: KeyForm,

    #[command(flatten)]
    server: ServerOptions,
}

impl Delete {
    /// Deletes and prints the result.
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let key = one_key(&self.args)?;
        self.check(key)?;
        let client = self.server.agent.client(&world.env)?;
        let index = self.modify_index.to_string();
        let mut params = self.server.params();
        params.extend(self.cas.then_some(("cas", index.as_str())));
        let is_tree = self.recurse || self.all;
        params.extend(is_tree.then_some(("recurse", "")));
        let answer = is_done(client.delete(PATH, key, &params).await);
        let is_deleted = answer.map_err(|error| {
            let what = if is_tree { "prefix" } else { "key" };
            Failure::new(if (is_tree || self.cas) && is_refusal(&error) {
                format!("Error! Did not delete {what} {key}: {error}")
            } else {
                format!("Error deleting {what} {key}: {error}")
            })
        })?;
        if !is_deleted {
            let text = format!("Error! Did not delete key {key}: CAS failed");
            return Err(Failure::new(text));
        }
        world.out.line(if self.all {
            "Success! Deleted all keys".to_owned()
        } else if self.recurse {
            format!("Success! Deleted keys with prefix: {key}")
        } else {
            format!("Success! Deleted key: {key}")
        });
        Ok(())
    }

    /// Rejects invalid combinations of options. The checks run in the same order as in Consul.
    fn check(&self, key: &str) -> Result<(), Failure> {
        if key.is_empty() && !self.recurse && !self.all {
            return Err(missing_key());
        }
        // With an unset variable, "$APP" and "$APP/" look like that.
        let is_root = key.is_empty() || key == "/" && !self.form.literal;
        let text = if is_root && self.recurse && !self.all {
            "Error! The prefix is empty, so nothing was deleted. To delete all keys, run `quorate kv delete -all`."
        } else if self.cas && self.modify_index == 0 {
            "Cannot delete a key that does not exist. Provide a -modify-index greater than than 0."
        } else if self.modify_index != 0 && !self.cas {
            "Cannot specify -modify-index without -cas!"
        } else if self.recurse && self.cas {
            "Cannot specify both -cas and -recurse!"
        } else {
            return self.form.check_change(key);
        };
        Err(Failure::new(text))
    }
}
