//! The words in which `operator raft recover` shows a plan, or why there is none.

use quorate_api::backups::RecoveryReport;
use quorate_backup::Name;
use quorate_backup::recovery::{
    CloudAnswer, Data, Member, Obstacle, Plan, Succession, Summary, has_caught_up,
};
use quorate_base::datadir::Reset;
use quorate_base::types::{ClusterId, short_list};

use super::survey::Survey;
use crate::restore::observe::OBJECTION_TIME;

const RECOVER: &str = "quorate operator raft recover";

pub(super) fn report(
    survey: &Survey,
    planned: Result<&Plan, &Obstacle>,
    reset: Reset<'_>,
) -> RecoveryReport {
    let member = survey.facts.member.as_ref();
    let has_data = member.is_some_and(|member| member.has_data);
    let set_aside = survey.facts.set_aside.as_ref().filter(|_| !has_data);
    let hint = set_aside.map_or_default(|folder| {
        format!(". This server has kept data in {folder}, which -keep takes back")
    });
    match planned {
        Ok(plan) => RecoveryReport {
            lines: describe(plan, survey),
            digest: Some(plan.digest()),
            obstacle: None,
        },
        Err(Obstacle::NothingLost) => RecoveryReport {
            lines: vec![explain(&Obstacle::NothingLost, survey, reset)],
            ..RecoveryReport::default()
        },
        Err(obstacle) => RecoveryReport {
            lines: match obstacle {
                Obstacle::TwoSides(other) => sides(*other, survey),
                Obstacle::CannotChallenge | Obstacle::MachinesExist(_) | Obstacle::OtherSources => {
                    checks(survey, true)
                }
                _ => Vec::new(),
            },
            obstacle: Some(explain(obstacle, survey, reset) + &hint),
            digest: None,
        },
    }
}

/// The case, the data that exists, and what `--apply` does.
fn describe(plan: &Plan, survey: &Survey) -> Vec<String> {
    let facts = &survey.facts;
    let own = short_list(facts.member.iter().map(|member| member.cluster));
    if let Some(lines) = describe_choice(plan, survey) {
        return lines;
    }
    let (case, condition, action) = match plan {
        Plan::Succeed {
            succession,
            survivors,
            backup,
            ..
        } => {
            let (case, condition) = case(succession, !survivors.is_empty(), survey);
            let action = action(succession, !survivors.is_empty(), *backup, survey);
            (case, condition, action)
        }
        Plan::GiveUp(_) | Plan::Rejoin { .. } => match other_side(survey) {
            Some(successor) => (
                format!("Cluster {own} was replaced by {successor}, which has every write of these servers."),
                "Nothing is lost if you go on:",
                "set the data of these servers aside, and join the successor".to_owned(),
            ),
            None => (
                format!("Cluster {own} was replaced, according to its store."),
                "To go on with its data instead, stop the servers that replace it, and add -keep. Otherwise:",
                "set the data of these servers aside, and join the successor; writes that it lacks are lost"
                    .to_owned(),
            ),
        },
        Plan::Release => (
            format!("An interrupted recovery holds servers of cluster {own}, which has a majority."),
            "If a server that does not answer has continued the cluster, start it instead. Otherwise:",
            "let the held servers take part again".to_owned(),
        ),
        Plan::TakeBack(folder) => (
            format!("This server has set its data aside in {folder}."),
            "If another server has a copy of this data directory, do not go on. Otherwise:",
            "restart with that data".to_owned(),
        ),
        Plan::ChangeBackup(name) => (
            format!("Cluster {own} has not restored its backup yet."),
            "If that backup cannot be repaired:",
            format!("restore {}; later writes are lost", url(*name, survey)),
        ),
    };
    let mut lines = vec![case];
    lines.extend(data(survey));
    if let Some(folder) = facts
        .set_aside
        .as_ref()
        .filter(|_| !matches!(plan, Plan::TakeBack(_)))
    {
        lines.push(format!(
            "This server has kept earlier data in {folder}, which this plan does not use."
        ));
    }
    if let Plan::Succeed {
        succession,
        survivors,
        ..
    } = plan
    {
        lines.extend(checks(
            survey,
            is_challenged(succession, !survivors.is_empty(), survey),
        ));
    }
    lines.extend(bootstrap_wait(plan, survey));
    lines.extend([condition.to_owned(), format!("  {action}")]);
    lines
}

/// Says so if the plan needs a bootstrap, and that would wait for addresses in `retry_join`.
fn bootstrap_wait(plan: &Plan, survey: &Survey) -> Option<String> {
    let Plan::Succeed { succession, .. } = plan else {
        return None;
    };
    let has_leader = survey.facts.member.as_ref().is_some_and(Member::has_leader);
    if succession.data == Data::Disk || has_leader || survey.silent_addresses.is_empty() {
        return None;
    }
    Some(format!(
        "No agent answers at these addresses from retry_join, and the new cluster may wait for them: {}. \
         Start servers there, or remove the addresses from retry_join.",
        short_list(&survey.silent_addresses)
    ))
}

fn other_side(survey: &Survey) -> Option<ClusterId> {
    survey.facts.other_side(survey.facts.member.as_ref()?)
}

/// The plan for the side that the operator has chosen. `None` for any other plan.
fn describe_choice(plan: &Plan, survey: &Survey) -> Option<Vec<String>> {
    let member = survey.facts.member.as_ref()?;
    let own = member.cluster;
    let mut asked = Vec::new();
    let (kept, lost, how) = match plan {
        Plan::GiveUp(other) => (
            own,
            *other,
            "this cluster goes on without a pause".to_owned(),
        ),
        Plan::Rejoin {
            is_chosen: true, ..
        } => {
            let how = "these servers set their data aside".to_owned();
            (other_side(survey)?, own, how)
        }
        Plan::Succeed {
            succession,
            given_up: Some(other),
            ..
        } => {
            if !member.others.contains_key(other) {
                asked = checks(survey, is_challenged(succession, true, survey));
            }
            let how =
                "this cluster restarts under a new id, and its other servers rejoin".to_owned();
            (own, *other, how)
        }
        _ => return None,
    };
    let mut lines = sides(if kept == own { lost } else { kept }, survey);
    lines.extend(asked);
    lines.extend([
        format!("Keep cluster {kept}:"),
        format!("  {how}"),
        format!("  the servers and clients of cluster {lost} follow; its writes since they parted are lost"),
    ]);
    Some(lines)
}

/// Compares this server's cluster with the `other` side.
fn sides(other: ClusterId, survey: &Survey) -> Vec<String> {
    let Some(member) = &survey.facts.member else {
        return Vec::new();
    };
    let answer = member.others.get(&other);
    let theirs = answer.and_then(|answer| answer.summary.as_ref());
    let own_state = if member.is_fenced {
        "is stopped by the bucket's record"
    } else {
        leader_state(member.has_leader())
    };
    // Several servers that go on with `peers.json` leave no trace of where they have parted.
    let shows_parting = |theirs: &&Summary| {
        let own = member.cluster;
        theirs.began_at != member.summary.began_at
            || has_caught_up(other, own)
            || own.succeeds(other)
    };
    let compared = theirs.filter(shows_parting);
    let own = side(&member.summary, compared, own_state);
    let their_side = match (answer, theirs) {
        (Some(answer), Some(theirs)) => {
            let own = compared.map(|_| &member.summary);
            side(theirs, own, leader_state(answer.has_leader))
        }
        (Some(answer), None) => format!(
            "{}; its servers tell no more",
            leader_state(answer.has_leader)
        ),
        (None, _) => "no server answers, so its servers, clients and writes are unknown".to_owned(),
    };
    vec![
        "Two clusters have gone on from the same data, and each may have writes that the other lacks.".to_owned(),
        format!("Cluster {}, of this server:", member.cluster),
        format!("  {own}"),
        format!("Cluster {other}:"),
        format!("  {their_side}"),
    ]
}

const fn leader_state(has_leader: bool) -> &'static str {
    if has_leader {
        "has a leader"
    } else {
        "has no leader"
    }
}

fn side(summary: &Summary, other: Option<&Summary>, state: &str) -> String {
    let writes = match other {
        Some(other) => format!("about {}", summary.writes_since_parting_from(other)),
        None => format!("unknown, up to index {}", summary.index),
    };
    let (servers, clients) = (short_list(&summary.servers), summary.clients);
    format!("{state}; servers: {servers}; clients: {clients}; writes since they parted: {writes}")
}

/// Whether the plan lets the leader of the store's cluster object.
fn is_challenged(succession: &Succession, has_survivors: bool, survey: &Survey) -> bool {
    let facts = &survey.facts;
    if has_survivors {
        return facts.challenged(&succession.others).is_some();
    }
    let owner = facts.manifest.as_ref().map(|manifest| manifest.cluster);
    match &facts.member {
        Some(member) if owner == Some(member.cluster) => member.has_moved,
        Some(_) => owner == Some(succession.old),
        None => owner.is_some(),
    }
}

/// What the store and the cloud say about the old cluster, or why they cannot.
fn checks(survey: &Survey, is_challenged: bool) -> Vec<String> {
    let facts = &survey.facts;
    let store = match (&survey.store, &facts.store_error, &facts.manifest) {
        (None, ..) => "not asked, because backup.url is not set".to_owned(),
        (_, Some(error), _) => format!("cannot be read, so the old leader cannot object: {error}"),
        (Some(store), None, None) => format!("{store} is empty, so the old leader cannot object"),
        (Some(store), None, Some(manifest)) if is_challenged => {
            let seconds = OBJECTION_TIME.as_secs();
            let owner = manifest.cluster;
            let sources = if facts.has_other_sources {
                ", which has another retry_join"
            } else {
                ""
            };
            format!(
                "{store} belongs to cluster {owner}{sources}; its leader will have {seconds} s to object"
            )
        }
        (Some(store), None, Some(manifest)) => {
            format!(
                "{store} belongs to cluster {}, whose leader need not be asked",
                manifest.cluster
            )
        }
    };
    let cloud = match &facts.cloud {
        CloudAnswer::Disabled => "not asked, because cloud.enabled is off".to_owned(),
        CloudAnswer::Gone(servers) if servers.is_empty() => {
            "knows of no missing machine".to_owned()
        }
        CloudAnswer::Gone(servers) => format!("the machines of {} are gone", short_list(servers)),
        CloudAnswer::Exist(machines) => {
            format!(
                "these machines exist, running or stopped: {}",
                short_list(machines)
            )
        }
        CloudAnswer::Failed(why) => format!("no answer: {why}"),
    };
    vec![
        "Is the old cluster gone?".to_owned(),
        format!("  bucket  {store}"),
        format!("  cloud   {cloud}"),
    ]
}

fn case(succession: &Succession, has_survivors: bool, survey: &Survey) -> (String, &'static str) {
    const START_THEM: &str =
        "If those servers still have their disks, start them instead. Otherwise:";
    const WAS_HELD: &str = "An earlier recovery may have continued from one of them, so start them if you can. Otherwise:";
    const STOP_IT: &str = "If that cluster runs or can come back, do not go on. Otherwise:";

    let lost = short_list([&succession.old].into_iter().chain(&succession.others));
    let Some(member) = &survey.facts.member else {
        return (format!("No server of cluster {lost} answers."), START_THEM);
    };
    let own = member.cluster;
    if has_survivors && member.has_quorum() {
        let case = format!("Cluster {own} has a leader, but another cluster has replaced it.");
        (case, STOP_IT)
    } else if has_survivors {
        let missing = short_list(member.missing());
        let case = format!("Cluster {own} has lost its quorum. No answer from: {missing}.");
        (
            case,
            if member.is_held() {
                WAS_HELD
            } else {
                START_THEM
            },
        )
    } else if member.has_moved {
        let case = format!("The disks of cluster {own} have moved to other machines.");
        (
            case,
            "If they are copies, give them another backup.url first. Otherwise:",
        )
    } else if succession.old == own {
        let case = format!("The store shows another history of cluster {own}.");
        (
            case,
            "If a copy of these servers runs, stop it first. Then:",
        )
    } else if survey.facts.released.contains(&succession.old) {
        let case = format!("Cluster {own} has replaced {lost}, but the bucket still shows both.");
        (case, STOP_IT)
    } else {
        let case = format!("Cluster {lost} has clients or backups beside this cluster, {own}.");
        (case, STOP_IT)
    }
}

fn action(
    succession: &Succession,
    has_survivors: bool,
    backup: Option<Name>,
    survey: &Survey,
) -> String {
    let member = survey.facts.member.as_ref();
    let action = match succession.data {
        Data::Disk if has_survivors => {
            let best = member.and_then(Member::best).map_or("", |best| &best.name);
            let given_up = succession.others.first().map_or_default(|later| {
                format!(", and so are all writes of cluster {later}, whose clients follow")
            });
            return format!(
                "continue from {best}; writes that only the others had are lost{given_up}"
            );
        }
        Data::Disk if member.is_some_and(|member| member.has_data) => {
            "go on with this cluster's data; the other's clients follow, and its writes are lost"
                .to_owned()
        }
        Data::Backup(_) => {
            let url = backup.map_or_default(|name| url(name, survey));
            format!("restore {url}; later writes are lost")
        }
        Data::File => {
            "restore the file, and then let the clients in; later writes are lost".to_owned()
        }
        Data::Disk | Data::Empty => {
            "go on without the lost keys, sessions and ACLs; a group of clients \
            follows once `quorate secure-join admit` has admitted it again"
                .to_owned()
        }
    };
    if has_survivors {
        return format!("set the data of these servers aside, and {action}");
    }
    action
}

/// One line for each server and for the newest backup.
fn data(survey: &Survey) -> Vec<String> {
    let facts = &survey.facts;
    let servers = facts.member.iter().flat_map(|member| &member.servers);
    let mut rows: Vec<_> = servers
        .map(|server| (&*server.name, format!("index {}", server.position.index)))
        .collect();
    if let Some(newest) = facts.newest {
        let minutes = survey.newest_backup_age.map(|age| age.as_secs() / 60);
        let age = minutes.map_or_default(|minutes| format!(", {minutes} min old"));
        rows.push(("backup", format!("index {}{age}", newest.position.index)));
    }
    if let Some(error) = &facts.store_error {
        rows.push(("backup", format!("unknown: {error}")));
    }
    let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    let row = |(name, value): (&str, String)| format!("  {name:width$}  {value}");
    rows.into_iter().map(row).collect()
}

/// What is left to do once the plan is applied.
pub(super) fn outcome(plan: &Plan, survey: &Survey) -> Vec<String> {
    let facts = &survey.facts;
    let own = facts.member.as_ref().map(|member| member.cluster);
    let is_other_side_silent = facts.member.as_ref().is_some_and(|member| {
        other_side(survey).is_none_or(|other| !member.others.contains_key(&other))
    });
    let next = match plan {
        Plan::Rejoin { .. } if is_other_side_silent => {
            "No server of the successor answers here. Unless \
            retry_join leads to one, run `quorate join ADDRESS` here with its address"
                .to_owned()
        }
        Plan::GiveUp(_) if is_other_side_silent => {
            "If the other side still runs, it serves until you \
            reconnect it or stop its servers"
                .to_owned()
        }
        Plan::TakeBack(_) => "Repeat it on the other servers".to_owned(),
        Plan::GiveUp(_)
        | Plan::Succeed {
            given_up: Some(_), ..
        } => "The other side follows once its servers meet this cluster".to_owned(),
        Plan::Succeed {
            succession, backup, ..
        } if backup.is_some() || facts.manifest.is_some() && own != Some(succession.old) => {
            let old = succession.old;
            let seconds = OBJECTION_TIME.as_secs();
            format!("Cluster {old} will be replaced unless its leader objects within {seconds} s")
        }
        _ => "The rest follows by itself".to_owned(),
    };
    let applied = format!("The plan is applied. {next}. `quorate status` shows how far it is");
    [applied]
        .into_iter()
        .chain(bootstrap_wait(plan, survey))
        .collect()
}

pub(super) fn explain(obstacle: &Obstacle, survey: &Survey, reset: Reset<'_>) -> String {
    match obstacle {
        Obstacle::NothingLost => "There is nothing to recover: this server knows of no lost cluster. If \
            clients of one cannot find it, run `quorate join CLIENT_ADDRESS` here, or add -cluster=ID"
            .to_owned(),
        Obstacle::Restoring => "the servers are restoring a backup; `quorate status` shows how far they are".to_owned(),
        Obstacle::ServersRun(servers) if survey.facts.member.is_some() => format!(
            "another cluster has servers at {}, and neither cluster has replaced the other. Stop the \
             servers of the one to give up, and run this command on the other",
            short_list(servers)
        ),
        Obstacle::ServersRun(servers) => format!(
            "servers that hold a cluster's data still run: {}. Run this command on one of them. If they \
             have just failed, try again in a minute",
            short_list(servers)
        ),
        Obstacle::TwoSides(other) => choices(*other, survey),
        Obstacle::KeepThere(other) => format!(
            "cluster {other} has not replaced this one yet. Run this command on one of its servers"
        ),
        Obstacle::UnknownSide(named) => format!(
            "-keep names {named}, but this server knows of no split in which that cluster is a side. Run the \
             command without -keep to see what this server knows"
        ),
        Obstacle::ReplacedMinority => "the bucket records that this cluster was replaced, and most of its \
            servers are missing. Start them, because they may have later writes. Add -force only if they are \
            gone for good"
            .to_owned(),
        Obstacle::CannotChallenge => "the bucket cannot be read, so the old leader cannot object, and this \
            server may only be cut off. Repair the bucket. Add -force only if the old servers will never serve again"
            .to_owned(),
        Obstacle::OtherSources => "the bucket belongs to a cluster with another retry_join. If this is \
            another cluster, such as staging, give it its own backup.url. Add -force only if these servers \
            take that cluster's place for good"
            .to_owned(),
        Obstacle::MajorityAnswers => "most voters answer, so the cluster needs no recovery; `quorate status` \
            says why it has no leader. Add -force only if they cannot elect one"
            .to_owned(),
        Obstacle::CannotHold(servers) => format!(
            "the servers at {} answer, but do not describe their data. Upgrade or stop them",
            short_list(servers)
        ),
        Obstacle::NoData => "there is no data to continue from. Start a server that has it, or add \
            -from=FILE to restore a snapshot, or -empty to start without data"
            .to_owned(),
        Obstacle::SetAside => "the backup may lack the last writes. To restore it anyway, add -from=URL \
            with its URL from `quorate snapshot list`"
            .to_owned(),
        Obstacle::UnfitSource => "these servers cannot go on with the data that -from, -keep or -empty \
            names. Leave that flag out. To replace the data of a cluster that serves, use `quorate snapshot restore`"
            .to_owned(),
        Obstacle::StoreUnreadable(error) => format!(
            "it is unknown whether there is a backup: {error}. Repair the store or backup.url first"
        ),
        Obstacle::BackupElsewhere(found) => format!(
            "{found}, but this server would not restore it. Give it the same `backup` block, and mount \
             its folder. To start without data, give all new servers another backup.url"
        ),
        Obstacle::SeveralHistories => "the store has backups of several clusters, or of a cluster and its \
            copy; choose one with `quorate snapshot list`, and add -from=URL"
            .to_owned(),
        Obstacle::BesideBackup => "the store belongs to the lost cluster. To start from a file or without \
            data, give all new servers another backup.url"
            .to_owned(),
        Obstacle::CopiedStore => "this store is a copy. Add -drill if the original goes on, or -move if \
            the copy takes its place"
            .to_owned(),
        Obstacle::Released(old) => format!(
            "cluster {old} was replaced on a server that did not know of its backup. To restore that, stop all \
             new servers, run {} on each, and start them. To start without data, give them another backup.url",
            reset.command()
        ),
        Obstacle::Outdated(later) => format!(
            "the data here is outdated or a fork, because cluster {later} has gone on elsewhere. To keep that \
             cluster's writes, use its servers or its backup.url instead. To give them up, stop its servers, \
             and add -force, or -keep to prefer the data on these servers"
        ),
        Obstacle::Behind(name) => format!(
            "these disks lack writes that {} has. To restore that backup, stop all servers, run {} on \
             each, and start them. To go on with the older data, add -keep",
            url(*name, survey),
            reset.command()
        ),
        Obstacle::MachinesExist(machines) => format!(
            "the cloud still has machines of the old cluster: {}. Start or reconnect them if you can. For \
             a drill, use a copy of the backups. Add -force only if they will never serve again",
            short_list(machines)
        ),
    }
}

/// Names the command for each side, and prefers neither.
fn choices(other: ClusterId, survey: &Survey) -> String {
    let Some(member) = &survey.facts.member else {
        return String::new();
    };
    let own = member.cluster;
    let answer = member.others.get(&other);
    let summary = answer.and_then(|answer| answer.summary.as_ref());
    let place = match summary.and_then(|summary| summary.servers.first()) {
        _ if survey.facts.is_successor(other, member) => "here".to_owned(),
        Some(server) => format!("on {server}"),
        None => "on one of its servers".to_owned(),
    };
    format!(
        "choose the side to keep. The writes that only the other side has are lost.\n\
         To keep this server's side, run here: {RECOVER} -keep={own}\n\
         To keep the other side, run {place}: {RECOVER} -keep={other}"
    )
}

fn url(name: Name, survey: &Survey) -> String {
    let name = name.to_string();
    match &survey.store {
        Some(store) => store.below(&name).to_string(),
        None => name,
    }
}
