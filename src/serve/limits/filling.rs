//! Warns of a state that is nearly full, and says which part has grown and who has added to it.

use std::cmp::Reverse;

use super::growth::{heavy_bytes, largest};
use super::is_shared;
use crate::api::limits::{Addition, Prefix, Scope};
use crate::serve::local::Local;
use crate::state::quota::{ByPart, Part, Share, Writer};
use crate::types::bytes;
use crate::warnings::Warnings;
use crate::why::{Warning, WarningCode};

/// How much of a prefix a warning shows.
const PREFIX_CHARS_MAX: usize = 200;
/// How many tokens a warning names, and how many are remembered.
const NAMED_MAX: usize = 3;
const REMEMBERED_MAX: usize = 16;

/// What one server has seen of the state's growth.
#[derive(Default)]
pub(super) struct Filling {
    polls: usize,
    trends: ByPart<Trend>,
    /// The polls since the state became nearly full, or since a part last changed.
    quiet_polls: usize,
    /// The growth per token at the last report. It is kept here because a leader's counts are lost
    /// when that leader stops.
    additions: Vec<Addition>,
    /// The bytes that had been freed in each part until that report.
    freed_at_report: ByPart<usize>,
}

/// The size and the freed bytes of one part of the state, at its last notable change.
#[derive(Default, Clone, Copy, PartialEq, Eq)]
struct Trend {
    bytes: usize,
    freed: usize,
    /// The poll at which it last grew.
    grown_at: usize,
}

impl Filling {
    /// Sets both warnings. A report visits all keys, so one is made only if a part has changed, and
    /// otherwise ever more rarely.
    pub(super) async fn poll(&mut self, local: &Local, warnings: &Warnings) {
        let (mut shares, quota, total) = {
            let state = local.state();
            let quota = local.writes.quota.of(&state);
            (state.shares(quota, Writer::Heavy), quota, state.bytes())
        };
        let freed = local.raft.freed();
        self.observe(&mut shares, &freed, quota);
        let is_full = |share: &&Share| share.bytes > share.limit / 4 * 3;
        let is_large = |share: &Share| share.bytes > total / 8;
        let full = shares
            .iter()
            .filter(is_full)
            .min_by_key(|share| !is_large(share));
        let warning = full.map(|share| nearly_full(*share, local));
        warnings.set(WarningCode::StateNearlyFull, warning);
        if full.is_none() {
            self.quiet_polls = 0;
            warnings.set(WarningCode::StateFilledBy, None);
        } else if self.quiet_polls.is_power_of_two()
            && let Ok(report) = local.limits(Scope::Cluster).await
        {
            self.remember(report.additions, freed);
            // A part that grows takes room from the others, so it need not be the one that is full.
            let mut causes = shares.iter().filter(|share| {
                is_large(share) || (is_full(share) && share.bytes > heavy_bytes(quota) / 2)
            });
            // Otherwise the advice would be to delete keys that have not filled the state.
            let largest = shares
                .iter()
                .max_by_key(|share| share.bytes)
                .map(|share| share.part);
            let prefixes = (largest == Some(Part::Keys)).then_some(report.prefixes);
            let prefixes = prefixes.unwrap_or_default();
            let warning = causes.find_map(|share| filled_by(share, &self.additions, &prefixes));
            warnings.set(WarningCode::StateFilledBy, warning);
        }
    }

    /// Updates the trends, and sorts `shares` so that the most recently grown part comes first.
    fn observe(&mut self, shares: &mut [Share], freed: &ByPart<usize>, quota: usize) {
        self.polls += 1;
        for share in &*shares {
            let trend = &mut self.trends[share.part];
            let freed = freed[share.part];
            let step = (trend.bytes / 16).max(heavy_bytes(quota) / 2);
            let has_grown = share.bytes > trend.bytes + step;
            if has_grown {
                trend.grown_at = self.polls;
            }
            if has_grown || freed > trend.freed + step {
                (trend.bytes, trend.freed, self.quiet_polls) = (share.bytes, freed, 0);
            }
        }
        self.quiet_polls += 1;
        shares.sort_by_key(|share| Reverse((self.trends[share.part].grown_at, share.bytes)));
    }

    fn remember(&mut self, mut additions: Vec<Addition>, freed: ByPart<usize>) {
        let known = std::mem::take(&mut self.additions);
        additions.extend(known.into_iter().map(|addition| {
            let since = freed[addition.part].saturating_sub(self.freed_at_report[addition.part]);
            let bytes = addition.bytes.saturating_sub(since);
            Addition { bytes, ..addition }
        }));
        self.additions = largest(additions, REMEMBERED_MAX, usize::max);
        self.freed_at_report = freed;
    }
}

fn nearly_full(full: Share, local: &Local) -> Warning {
    let cause = (local.state().limits().lowered_for())
        .map(|server| format!(", because the server {} has little memory", server.name))
        .unwrap_or_default();
    // The limit moves with the other parts. Rounding keeps the warning from being logged each time.
    let unit = if full.limit < 16 << 20 {
        16 << 10
    } else {
        1 << 20
    };
    let limit = full.limit / unit * unit;
    let part = full.part.as_str();
    let limit = bytes::format(limit);
    let how_much = if full.bytes >= full.limit / 50 * 49 {
        "all"
    } else {
        "over three quarters"
    };
    Warning::new(
        format!(
            "{part} take {how_much} of the {limit} that the quota leaves them; at that size the servers refuse more{cause}"
        ),
        "Run `quorate operator limits show` to see what takes the room. Delete some of it, or \
         raise the quota with `quorate operator limits set -quota=SIZE`.",
    )
}

/// Builds the warning that names who has filled a part. It names only tokens and prefixes that
/// account for much of the part, because smaller ones may not be the cause.
fn filled_by(share: &Share, additions: &[Addition], prefixes: &[Prefix]) -> Option<Warning> {
    let tenths = |addition: &Addition| (addition.bytes * 10 / share.bytes.max(1)).min(10);
    let of_part = additions
        .iter()
        .filter(|addition| addition.part == share.part);
    let mut named: Vec<_> = of_part
        .filter(|addition| tenths(addition) > 0)
        .take(NAMED_MAX)
        .collect();
    if named.iter().map(|addition| addition.bytes).sum::<usize>() < share.bytes / 3 {
        named.clear();
    }
    let additions = named.into_iter().map(|addition| {
        let percent = tenths(addition) * 10;
        let part = share.part.as_str();
        let added = format!("has added at least {percent} % of the {part}");
        match (addition.accessor.as_str(), &addition.node) {
            (token, node) if is_shared(token) => format!("the node {node} {added}"),
            (token, node) => {
                format!("the token {token} {added}, most of all through the node {node}")
            }
        }
    });
    // If the keys that fill the state share no folder, the largest prefix is not the cause.
    let has_filled = |prefix: &&Prefix| share.part == Part::Keys && prefix.bytes > share.bytes / 2;
    let prefix = prefixes.first().filter(has_filled);
    let folder = prefix.map(|prefix| {
        let name = prefix.name.escape_debug().to_string();
        let is_cut = name.chars().nth(PREFIX_CHARS_MAX).is_some();
        let rest = if is_cut { " (shortened)" } else { "" };
        format!("most of the keys' size is under the prefix {name:.PREFIX_CHARS_MAX$}{rest}")
    });
    let deletion = prefix.map_or(String::new(), |prefix| {
        let slash = prefix.slash_note().map(|note| format!(" {note}"));
        format!(
            " If nobody needs those keys, `quorate kv delete -recurse PREFIX` deletes them.{}",
            slash.unwrap_or_default()
        )
    });
    let found: Vec<String> = additions.chain(folder).collect();
    (!found.is_empty()).then(|| {
        Warning::new(
            found.join("; "),
            format!(
                "See in `quorate operator limits show` who is still writing or being refused. If a \
                 program has run away, stop it, or slow it down with `quorate operator \
                 limits set -write-rate=1` and `-accessor-id=ID` or `-node=NAME`.{deletion}"
            ),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn share(part: Part, bytes: usize) -> Share {
        let limit = bytes;
        Share { part, bytes, limit }
    }

    #[test]
    fn part_that_has_grown_last_comes_before_a_larger_one() {
        let mut filling = Filling::default();
        for (sessions, first) in [
            (1 << 10, Part::Keys),
            (4 << 20, Part::Sessions),
            (4 << 20, Part::Sessions),
        ] {
            let mut shares = [share(Part::Keys, 16 << 20), share(Part::Sessions, sessions)];
            filling.observe(&mut shares, &ByPart::default(), 32 << 20);
            assert_eq!(shares[0].part, first);
        }
    }

    #[test]
    fn token_is_named_after_its_leader_has_ended_until_its_data_may_be_gone() {
        let addition = Addition {
            accessor: "a".to_owned(),
            node: "web1".to_owned(),
            part: Part::Keys,
            bytes: 900,
        };
        let mut filling = Filling::default();
        let keys = share(Part::Keys, 1_000);
        for (reported, freed, is_named) in [
            (vec![addition], 0, true),
            (vec![], 100, true),
            (vec![], 700, false),
        ] {
            filling.remember(reported, ByPart::new(|_| freed));
            assert_eq!(
                filled_by(&keys, &filling.additions, &[]).is_some(),
                is_named
            );
        }
    }
}
