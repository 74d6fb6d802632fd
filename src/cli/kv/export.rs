//! `kv export`: prints keys in the same JSON format as Consul, as they arrive.

use quorate_base::host::{Host as _, Real};
use quorate_http::Seen;
use serde_json::Value;

use super::entries::{Batches, Entry};
use super::{KeyForm, PATH, one_key};
use crate::cli::connect::ReadOptions;
use crate::cli::progress::Progress;
use crate::cli::{Failure, World};

/// The agent ends a download that stalls, but a pager may pause for any time. So this much waits in
/// memory for a slow reader: as much as the largest response that is not streamed.
const AHEAD_BYTES_MAX: usize = 256 << 20;
/// On a small machine, the limit is its memory divided by this.
const MEMORY_PER_AHEAD: usize = 8;

/// Print the keys below a prefix as JSON
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate kv export app/ >app.json")]
pub(in crate::cli) struct Export {
    /// The prefix; by default all keys are printed
    #[arg(value_name = "PREFIX")]
    args: Vec<String>,

    #[command(flatten)]
    form: KeyForm,

    #[command(flatten)]
    read: ReadOptions,
}

impl Export {
    /// Prints the list of keys. After a failure the list has no end, so that nothing imports it.
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let failed = "Error querying Consul agent";
        let prefix = self.form.to_read(one_key(&self.args)?);
        let client = self.read.agent.client(&world.env)?;
        let mut params = self.read.params();
        params.extend([("recurse", ""), ("stream", "")]);
        let found = client.find_streamed(PATH, prefix, &params).await;
        let (mut count, mut progress) = (0_usize, Progress::new());
        if let Some(list) = found.map_err(Failure::context(failed))? {
            let ahead_bytes = AHEAD_BYTES_MAX.min(Real.memory() / MEMORY_PER_AHEAD);
            let mut batches = Batches::read(list.into_reader(), ahead_bytes);
            while let Some(batch) = batches.next().await
                && !world.out.is_broken()
            {
                let mut text = String::new();
                let mut entries = batch.map_err(Failure::context(failed))?;
                entries.retain(|entry| self.form.is_below(prefix, &entry.key));
                for entry in entries {
                    text.push_str(&list_item(entry, count == 0));
                    count += 1;
                    progress.report(&mut world.out, format_args!("Exported {count} keys so far"));
                }
                world.out.raw(text);
            }
        }
        world.out.raw_line(if count == 0 { "[]" } else { "\n]" });
        if Seen::so_far().may_hide() {
            return Err(Failure::new(
                "Error! The export may be incomplete, because ACLs can hide keys from this caller.",
            ));
        }
        Ok(())
    }
}

fn list_item(Entry { key, flags, value }: Entry, is_first: bool) -> String {
    let before = if is_first { '[' } else { ',' };
    let (key, value) = (Value::String(key), Value::String(value));
    format!(
        "{before}\n\t{{\n\t\t\"key\": {key},\n\t\t\"flags\": {flags},\n\t\t\"value\": {value}\n\t}}"
    )
}
