//! Words the warnings `writes-lost` and `backup-restored` for the losses that are recent and that no
//! operator has acknowledged.

use quorate_api::warnings::Warnings;
use quorate_base::datadir::owner::former_folder;
use quorate_base::telemetry::rfc3339;
use quorate_base::types::duration::millis;
use quorate_base::types::{Warning, WarningCode};
use quorate_state::losses::{Loss, LossCause, Losses};

/// How many losses one warning describes, so that it stays readable.
const DESCRIBED_MAX: usize = 3;
const REVOKE: &str =
    "Repeat the revocations of tokens and nodes that were made shortly before the loss.";
const END: &str =
    "This warning ends after a week, or with `quorate operator raft acknowledge-loss`.";

/// Raises, updates or clears both warnings.
pub(crate) fn show(warnings: &Warnings, losses: &Losses, now_ms: u64) {
    for code in [WarningCode::BackupRestored, WarningCode::WritesLost] {
        warnings.set(code, warning(code, losses, now_ms));
    }
}

fn warning(code: WarningCode, losses: &Losses, now_ms: u64) -> Option<Warning> {
    let is_open = |loss: &&Loss| {
        code_of(&loss.cause) == code
            && !loss.is_acknowledged
            && now_ms.saturating_sub(loss.at_ms) < millis(code.clear_after())
    };
    let mut open = losses.iter().rev().filter(is_open);
    let (mut lines, mut advice) = (Vec::new(), Vec::new());
    for loss in open.by_ref().take(DESCRIBED_MAX) {
        lines.push(format!("at {} {}", rfc3339(loss.at_ms), event(&loss.cause)));
        let remedy = remedy(&loss.cause);
        if !advice.contains(&remedy) {
            advice.push(remedy);
        }
    }
    if lines.is_empty() {
        return None;
    }
    let earlier = open.count();
    if earlier > 0 {
        lines.push(format!("{earlier} more in the same week"));
    }
    advice.push(END.to_owned());
    Some(Warning::new(lines.join(". Also: "), advice.join(" ")))
}

const fn code_of(cause: &LossCause) -> WarningCode {
    match cause {
        LossCause::BackupRestored { .. } | LossCause::SnapshotRestored => {
            WarningCode::BackupRestored
        }
        LossCause::ContinuedFromDisk { .. }
        | LossCause::Empty { .. }
        | LossCause::GivenUp { .. }
        | LossCause::LeaderLackedWrites { .. } => WarningCode::WritesLost,
    }
}

fn event(cause: &LossCause) -> String {
    match cause {
        LossCause::ContinuedFromDisk { from } => format!(
            "a server's disk continued cluster {from}; any writes that only its other servers had are lost"
        ),
        LossCause::Empty { from } => {
            format!("an operator replaced cluster {from} with an empty one; all its data is lost")
        }
        LossCause::GivenUp { cluster } => format!(
            "an operator gave up cluster {cluster}; the writes that only that cluster had are lost"
        ),
        LossCause::BackupRestored { taken_ms, .. } => format!(
            "the servers restored the backup of {}; later writes, if any, are lost",
            rfc3339(*taken_ms)
        ),
        LossCause::SnapshotRestored => {
            "an operator restored a snapshot; later writes, if any, are lost".to_owned()
        }
        LossCause::LeaderLackedWrites { server, .. } => format!(
            "the server {server} found that the cluster has lost acknowledged writes, as after a \
             revert of another server's disk"
        ),
    }
}

fn remedy(cause: &LossCause) -> String {
    match cause {
        LossCause::ContinuedFromDisk { .. } => REVOKE.to_owned(),
        LossCause::Empty { .. } => {
            "Create the keys, tokens and prepared queries that your programs need again.".to_owned()
        }
        LossCause::GivenUp { .. } => {
            "Repeat the revocations of tokens and nodes that were made in that cluster.".to_owned()
        }
        LossCause::BackupRestored {
            sessions_without_ttl,
            ..
        } => {
            let sessions = match sessions_without_ttl.as_str() {
                "" => String::new(),
                ids => format!(
                    " These sessions have no TTL, so destroy those whose holders are gone: {ids}."
                ),
            };
            format!(
                "Repeat the revocations since that backup, and create join tokens again. The servers \
                 use the gossip key of their settings again, so repeat any change made with \
                 `quorate keyring`.{sessions}"
            )
        }
        LossCause::SnapshotRestored => {
            "If the snapshot is that of a lost cluster, repeat the later revocations of tokens and nodes."
                .to_owned()
        }
        LossCause::LeaderLackedWrites { server, raft_id } => format!(
            "The folder {} in the data directory of {server} has kept them. To read them, follow \
             \"Revert a server\" in the manual. {REVOKE}",
            former_folder(*raft_id)
        ),
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::types::ClusterId;

    use super::*;

    const CODE: WarningCode = WarningCode::WritesLost;

    fn continued(id: u128) -> Loss {
        let from = ClusterId::new(id);
        Loss::new(LossCause::ContinuedFromDisk { from }, 1_000)
    }

    #[test]
    fn warning_ends_after_a_week_or_an_acknowledgement() {
        let mut losses = Losses::default();
        losses.add(continued(1));
        let end_ms = 1_000 + millis(CODE.clear_after());
        assert!(warning(CODE, &losses, end_ms - 1).is_some());
        assert_eq!(warning(CODE, &losses, end_ms), None);
        assert_eq!(warning(WarningCode::BackupRestored, &losses, 1_000), None);

        losses.add(Loss {
            is_acknowledged: true,
            ..continued(1)
        });
        assert_eq!(warning(CODE, &losses, 1_000), None);
    }

    #[test]
    fn warning_describes_the_latest_losses_and_counts_the_rest() {
        let mut losses = Losses::default();
        for id in 1..=5 {
            losses.add(continued(id));
        }
        let Warning { line, advice } = warning(CODE, &losses, 1_000).unwrap();
        let is_named = |id| line.contains(&ClusterId::new(id).to_string());
        assert_eq!([2, 3, 5].map(is_named), [false, true, true]);
        assert!(line.ends_with("2 more in the same week"), "{line}");
        assert_eq!(advice, format!("{REVOKE} {END}"));
    }
}
