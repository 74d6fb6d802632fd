//! Tries each place for backups, and the key on the newest backup there.

use futures_util::future::join_all;
use quorate_backup::bucket::{Bucket, BucketError, Keys, Trial};
use quorate_backup::{Backup, Location};
use quorate_server::serve::backups::Stores;

use super::secret::Secrets;
use super::{Check, CheckResult, Outcome, Subject};

pub(super) async fn check(subject: &Subject, secrets: Option<&Secrets>) -> Vec<CheckResult> {
    if !subject.is_server() {
        return Vec::new();
    }
    let (io, queries) = (subject.directory.io(), &subject.queries);
    let stores =
        secrets.and_then(|secrets| Stores::new(&secrets.config, &secrets.tls, io, queries));
    let keys = stores.as_ref().map(Stores::keys);
    let trials: Vec<_> = subject
        .config
        .backup
        .locations()
        .map(|location| try_place(subject, location, keys.as_ref()))
        .collect();
    if trials.is_empty() {
        return vec![Check::Store.skipped("backup.url is not set")];
    }
    join_all(trials).await.concat()
}

fn failed(check: Check, error: &BucketError) -> CheckResult {
    check.failed(error.to_string()).advising(error.remedy())
}

/// No time limit is set here: a trial that is cut off would leave its object behind.
async fn try_place(
    subject: &Subject,
    location: &Location,
    keys: Option<&Keys>,
) -> Vec<CheckResult> {
    let datacenter = subject.config.datacenter.as_str();
    let (io, queries) = (subject.directory.io(), &subject.queries);
    let bucket = match Bucket::open_datacenter(location, datacenter, io, queries).await {
        Ok(bucket) => bucket,
        Err(error) => return vec![failed(Check::Store, &error)],
    };
    let url = &bucket.location;
    let restores = subject.config.backup.restores_unattended();
    let store = match bucket.try_requests().await {
        Err(error) => return vec![failed(Check::Store, &error)],
        Ok(Trial::KeepsObjects(error)) => Check::Store
            .warning(format!(
                "backups work, but new ones cannot be pruned: {error}"
            ))
            .advising("If the bucket has a retention rule, raise backup.retain to cover its period."),
        Ok(Trial::IgnoresConditions) if restores => Check::Store.warning(format!(
            "{url} ignores conditional writes, so a restore needs an operator"
        )).advising("For a restore without one, use a bucket that honours If-None-Match, or a folder with hard links."),
        Ok(_) => Check::Store.passed(format!("wrote, read and deleted 9 MiB in {url}")),
    };
    let Some(keys) = keys else {
        return vec![store, Check::Backup.unknown("there is no key to try")];
    };
    let backup = match open_newest(&bucket, keys).await {
        Ok(detail) => Check::Backup.passed(detail),
        Err(error @ BucketError::OtherKey(_)) => {
            Check::Backup.found(Outcome::Failed, error.to_string()).advising(
                "If these are another cluster's backups, give this cluster its own backup.url. If it \
                 should continue from them, give it the secret file or backup.key that they were taken with.",
            )
        }
        Err(error) => failed(Check::Backup, &error),
    };
    vec![store, backup]
}

async fn open_newest(bucket: &Bucket, keys: &Keys) -> Result<String, BucketError> {
    if let Some(manifest) = bucket.manifest().await?
        && let Some(Backup { name, .. }) = bucket.newest(&manifest).await?
    {
        bucket.check_start(&name.to_string(), keys).await?;
        return Ok(format!("the key fits {name}"));
    }
    Ok("there is no backup yet".to_owned())
}
