//! The words in which `operator raft recover` shows a plan, or why there is none.

use quorate_api::backups::RecoveryReport;
use quorate_backup::Name;
use quorate_backup::recovery::{Data, Member, Obstacle, Plan, Succession};
use quorate_base::datadir::Reset;
use quorate_base::types::short_list;

use super::survey::Survey;
use crate::restore::observe::OBJECTION_TIME;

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
            obstacle: Some(explain(obstacle, survey, reset) + &hint),
            ..RecoveryReport::default()
        },
    }
}

/// The case, the data that exists, and what `--apply` does.
fn describe(plan: &Plan, survey: &Survey) -> Vec<String> {
    let facts = &survey.facts;
    let own = short_list(facts.member.iter().map(|member| member.cluster));
    let (case, condition, action) = match plan {
        Plan::Succeed {
            succession,
            survivors,
            backup,
        } => {
            let (case, condition) = case(succession, !survivors.is_empty(), survey);
            let action = action(succession, !survivors.is_empty(), *backup, survey);
            (case, condition, action)
        }
        Plan::Rejoin(_) => (
            match facts.member.as_ref().and_then(|member| member.successor) {
                Some(successor) => format!("Cluster {own} was replaced by {successor}, which has a leader."),
                None => format!("Cluster {own} was replaced, according to its store."),
            },
            "To go on with its data instead, stop the successor's servers, and add -keep. Otherwise:",
            "set the data of these servers aside, and join the successor; writes that it lacks are lost"
                .to_owned(),
        ),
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
    lines.extend([condition.to_owned(), format!("  {action}")]);
    lines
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
    if has_survivors {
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
        let case = format!("Cluster {own} has replaced {lost}, and does not have its store yet.");
        (
            case,
            "That follows by itself within minutes, unless `quorate status` names an obstacle. In that case:",
        )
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
pub(super) fn outcome(plan: &Plan, survey: &Survey) -> String {
    let facts = &survey.facts;
    let own = facts.member.as_ref().map(|member| member.cluster);
    let next = match plan {
        Plan::TakeBack(_) => "Repeat it on the other servers".to_owned(),
        Plan::Succeed {
            succession, backup, ..
        } if backup.is_some() || facts.manifest.is_some() && own != Some(succession.old) => {
            let old = succession.old;
            let seconds = OBJECTION_TIME.as_secs();
            format!("Cluster {old} will be replaced unless its leader objects within {seconds} s")
        }
        _ => "The rest follows by itself".to_owned(),
    };
    format!("The plan is applied. {next}. `quorate status` shows how far it is")
}

fn explain(obstacle: &Obstacle, survey: &Survey, reset: Reset<'_>) -> String {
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
        Obstacle::SuccessorRuns(successor) => format!(
            "cluster {successor} has replaced this one, and has a leader. Stop its servers first, or leave out -keep"
        ),
        Obstacle::ForkRuns(fork) => format!(
            "cluster {fork} has continued the same history, and its servers answer. To go on with the data here, \
             stop them first. To join it once it has a leader, run this command with -cluster={} on one of \
             them, and then here",
            short_list(survey.facts.member.iter().map(|member| member.cluster))
        ),
        Obstacle::ReplacedEachOther(other) => format!(
            "this cluster and {other} have each replaced the other. Run this command on a server of the one \
             to give up. If no store records which that is, stop most of its servers first"
        ),
        Obstacle::ReplacedMinority => "the store records that this cluster was replaced. Start most of its \
            servers, so that the successor can object. Add -force only if the successor is gone for good"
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
             and add -force"
        ),
        Obstacle::Behind(name) => format!(
            "these disks lack writes that {} has. To restore that backup, stop all servers, run {} on \
             each, and start them. To go on with the older data, add -keep",
            url(*name, survey),
            reset.command()
        ),
        Obstacle::MachinesExist(machines) => format!(
            "the cloud still has machines of the old cluster: {}. For a drill, use a copy of the \
             backups. Add -force only if they will never serve again",
            short_list(machines)
        ),
    }
}

fn url(name: Name, survey: &Survey) -> String {
    let name = name.to_string();
    match &survey.store {
        Some(store) => store.below(&name).to_string(),
        None => name,
    }
}
