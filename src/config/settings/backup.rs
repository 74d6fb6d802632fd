//! Settings for scheduled backups, and Consul's block `snapshot_agent`.

use std::error::Error;
use std::time::Duration;

use quorate_backup::{Credentials, Location};
use quorate_base::types::{Loose, short_list};
use serde_json::Value;

use super::Kind;
use super::field::Field;
use super::needs::{BACKUPS, CLOUD_FOR_RESTORE, SERVER};
use super::reader::{Reader, duration};
use crate::{ConfigError, GossipKey, Mode};

const INTERVAL_MIN: Duration = Duration::from_secs(1);

settings! {
    /// On servers: where the leader stores encrypted backups. One of s3://BUCKET/PREFIX,
    /// gs://BUCKET/PREFIX, azure://CONTAINER/PREFIX?account=NAME and file:///FOLDER.
    "backup.url" => backup.url = url, flag("backup-url"), never_empty, needs(&[SERVER]);

    /// Time between two backups. An unchanged state is uploaded only once a day.
    "backup.interval" => backup.interval = |it| it.parse_required(interval), default("1h"),
        needs(&[BACKUPS]);

    /// How many of its own backups a cluster keeps. 0 keeps all.
    "backup.retain" => backup.retain, default("30"), needs(&[BACKUPS]);

    /// Key that encrypts the backups, from `quorate keygen`. Not needed if the servers have
    /// secure_join.secret_file.
    "backup.key" => backup.key = |it| it.parse(GossipKey::parse), secret, never_empty,
        needs(&[BACKUPS]);

    /// Former keys, used only to decrypt backups.
    "backup.old_keys" => backup.old_keys = |keys| keys.list(GossipKey::parse), secret, needs(&[BACKUPS]);

    /// New servers restore the newest backup once the cloud confirms that the old servers are gone,
    /// or an operator does. With false they always wait for the operator. With true, survivors
    /// without a quorum also take part, and disks that have moved wait before they serve.
    "backup.restore_at_bootstrap" => backup.restore_at_bootstrap,
        needs(&[SERVER, CLOUD_FOR_RESTORE]);

    /// The configuration block of Consul's snapshot agent. Quorate's leader stores backups in the
    /// destinations that this block names, in addition to backup.url, and uses the block's
    /// snapshot.interval and snapshot.retain.
    "snapshot_agent" => backup.of_consul = snapshot_agent, nested, needs(&[SERVER]);
}

impl Field for Location {
    const KIND: Kind = Kind::Text;

    fn show(&self) -> Value {
        self.to_string().into()
    }
}

impl Field for crate::Destinations {
    const KIND: Kind = Kind::Map;

    fn show(&self) -> Value {
        let urls = self.0.iter().map(Location::show);
        (!self.0.is_empty()).then(|| urls.collect::<Value>()).into()
    }
}

/// The error does not repeat the value, because a wrong URL may have a password.
fn url(it: &mut Reader<'_>) -> Option<Location> {
    let parsed = it.text()?.parse().map_err(|why| ConfigError::Conflict {
        text: format!("backup.url {why}"),
        from: it.value().map_or_default(|at| it.merged.place(at)),
    });
    parsed.map_err(|error| it.report.error(error)).ok()
}

fn interval(text: &str) -> Result<Duration, String> {
    let long_enough = Some(duration(text)?).filter(|it| *it >= INTERVAL_MIN);
    long_enough.ok_or_else(|| "is shorter than 1s".to_owned())
}

/// Earlier versions ignored this block, so no value of it stops the agent.
fn snapshot_agent(it: &mut Reader<'_>) -> Option<crate::Destinations> {
    let block = it.value().filter(|_| it.config.mode == Mode::Server)?;
    let read = read_block(it, serde_json::to_value(block).unwrap_or_default());
    let read = read.map_err(|why| ignore(it, format!("snapshot_agent has no effect: {why}")));
    read.ok().map(crate::Destinations)
}

/// Reports a destination that gets no backups, now and for as long as the agent runs.
fn ignore(reader: &mut Reader<'_>, why: String) {
    reader.report.warn(why.clone());
    reader.config.backup.ignored.push(why);
}

fn read_block(it: &mut Reader<'_>, block: Value) -> Result<Vec<Location>, Box<dyn Error>> {
    let mut block = Loose::new(block)?;
    let mut places = block.objects("backup_destinations")?;
    let schedule = block.objects("snapshot")?;
    // Consul's older form has one destination directly in the block.
    places.push(block);
    let mut all = Vec::new();
    for kind in [
        "aws_storage",
        "azure_blob_storage",
        "google_storage",
        "local_storage",
    ] {
        for place in &mut places {
            for mut fields in place.objects(kind)? {
                let found = destination(kind, &mut fields);
                let unused = short_list(fields.left());
                if !unused.is_empty() {
                    it.report
                        .warn(format!("snapshot_agent: {unused} of {kind} has no effect"));
                }
                match found {
                    Ok(location) => all.extend(location),
                    Err(why) => ignore(
                        it,
                        format!("{kind} of snapshot_agent has no effect: it {why}"),
                    ),
                }
            }
        }
    }
    let unused = short_list(places.iter().flat_map(Loose::left));
    if !unused.is_empty() {
        it.report
            .warn(format!("snapshot_agent: {unused} has no effect"));
    }
    if all.is_empty() {
        return Err("it names no destination, such as backup_destinations.aws_storage".into());
    }
    let merged = it.merged;
    let is_default = |key| !merged.is_stated(key);
    for mut schedule in schedule {
        let (backup, every) = (&mut it.config.backup, schedule.duration("interval")?);
        let every = every.filter(|it| *it >= INTERVAL_MIN && is_default("backup.interval"));
        let retain = schedule
            .number("retain")?
            .filter(|_| is_default("backup.retain"));
        backup.interval = every.unwrap_or(backup.interval);
        backup.retain = retain.unwrap_or(backup.retain);
    }
    Ok(all)
}

/// `None` if the block names no bucket or folder, as in a sample that lists every kind of store.
fn destination(kind: &str, fields: &mut Loose) -> Result<Option<Location>, Box<dyn Error>> {
    // Each store is addressed by path.
    fields.take("s3_force_path_style");
    let sse = match (
        fields.flag("s3_enable_kms")?,
        fields.flag("s3_server_side_encryption")?,
    ) {
        (true, _) => "aws:kms",
        (false, true) => "AES256",
        (false, false) => "",
    };
    let place = fields.text(match kind {
        "aws_storage" => "s3_bucket",
        "azure_blob_storage" => "container_name",
        "google_storage" => "bucket",
        _ => "path",
    })?;
    let mut text = |name| fields.text(name);
    let (mut credentials, mut options) = (Credentials::default(), Vec::new());
    let url = match kind {
        "aws_storage" => {
            credentials.id = text("access_key_id")?;
            credentials.key = text("secret_access_key")?.as_str().into();
            let token = Some(text("session_token")?).filter(|it| !it.is_empty());
            credentials.session_token = token.as_deref().map(Into::into);
            let mut endpoint = text("s3_endpoint")?;
            if !endpoint.is_empty() && !endpoint.contains("://") {
                endpoint.insert_str(0, "https://");
            }
            options.extend([("region", text("s3_region")?), ("endpoint", endpoint)]);
            let prefix = Some(text("s3_key_prefix")?).filter(|it| !it.is_empty());
            let prefix = prefix.unwrap_or_else(|| "consul-snapshot".to_owned());
            options.push(("sse", sse.to_owned()));
            if sse == "aws:kms" {
                options.push(("kms_key", text("s3_kms_key_id")?));
            }
            format!("s3://{place}/{prefix}")
        }
        "azure_blob_storage" => {
            credentials.key = text("account_key")?.as_str().into();
            let account = text("account_name")?;
            let domain = match text("environment")?.to_uppercase().as_str() {
                "AZURECHINACLOUD" => Some("chinacloudapi.cn"),
                "AZUREUSGOVERNMENTCLOUD" => Some("usgovcloudapi.net"),
                _ => None,
            };
            options
                .extend(domain.map(|it| ("endpoint", format!("https://{account}.blob.core.{it}"))));
            options.push(("account", account));
            format!("azure://{place}")
        }
        "google_storage" => format!("gs://{place}"),
        _ if place.is_empty() || place.starts_with('/') => format!("file://{place}"),
        _ => return Err("needs an absolute path".into()),
    };
    if place.is_empty() {
        return Ok(None);
    }
    let options = options.iter().filter(|it| !it.1.is_empty());
    let options: Vec<_> = options.map(|(name, it)| format!("{name}={it}")).collect();
    Ok(Some(Location {
        credentials: Some(credentials).filter(|it| !it.key.expose().is_empty()),
        ..format!("{url}?{}", options.join("&")).parse()?
    }))
}

/// Checks that the backups can be encrypted, and that a restore has something to restore from.
pub(super) fn check(it: &mut Reader<'_>) {
    let (has_secret, is_dev) = (it.config.secret.is_set(), it.config.dev);
    let last = it
        .config
        .backup
        .url
        .as_ref()
        .and_then(|url| url.path.last());
    let ends_in_datacenter = last.is_some_and(|part| part == it.config.datacenter.as_str());
    let (is_server, backup) = (it.config.mode == Mode::Server, &mut it.config.backup);
    if !is_server {
        (backup.url, backup.restore_at_bootstrap) = (None, None);
    }
    let lacks_key = backup.key.is_none() && !has_secret;
    let add_key = "set secure_join.secret_file or secret_command if the cluster has a secret file; \
                   otherwise set backup.key to the output of `quorate keygen`, and keep a copy elsewhere";
    if lacks_key && !std::mem::take(&mut backup.of_consul.0).is_empty() {
        ignore(
            it,
            format!("snapshot_agent has no effect without a key; {add_key}"),
        );
    }
    let backup = &it.config.backup;
    let conflicts = [
        (
            backup.url.is_some() && lacks_key,
            "backups are encrypted, and there is neither a secret file nor a key",
            add_key,
        ),
        (
            is_server && ends_in_datacenter,
            "backup.url ends in the datacenter's name, so the servers would miss the backups there",
            "remove that part: the servers append their datacenter themselves",
        ),
        (
            backup.obeys_store() && !backup.has_store(),
            "backup.restore_at_bootstrap has no place to restore from",
            "set backup.url",
        ),
        (
            backup.obeys_store() && is_dev,
            "backup.restore_at_bootstrap does not work with -dev",
            "use -server and a data directory, or `quorate snapshot restore`",
        ),
    ];
    it.report.conflicts(conflicts);
}
