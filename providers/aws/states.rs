//! Asks whether EC2 instances and ECS tasks still exist. Both are machines of one cloud, because a
//! cluster may mix them.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::{Kind, Lookup, MachineAnswer, MachineId, MachineState, ResolveError, Seen};

use super::account::Account;
use super::instances::OPERATION;
use super::search::RegionSearch;
use super::settings::{Service, Settings};
use super::task::Arn;
use super::{NAME, ecs, regions};

/// EC2 and ECS are eventually consistent, and advise to retry for up to five minutes.
const LISTING_LAG: Duration = Duration::from_mins(5);

/// See [`crate::Machines::states`].
pub(super) async fn read(
    lookup: Lookup<'_>,
    own: &MachineId,
    machines: &[MachineId],
) -> Result<Vec<MachineAnswer>, ResolveError> {
    let is_task = |machine: &&MachineId| Arn::parse(&machine.id).is_some();
    let (tasks, instances): (Vec<_>, Vec<_>) = machines.iter().partition(is_task);
    let of_tasks = Box::pin(task_states(lookup, own, &tasks)).await;
    let of_instances = Box::pin(instance_states(lookup, own, &instances)).await;
    let (of_own_kind, of_other_kind) = if is_task(&own) {
        (&of_tasks, &of_instances)
    } else {
        (&of_instances, &of_tasks)
    };
    // A missing permission for the other kind of machine must not hold up this kind.
    match (of_own_kind, of_other_kind) {
        (Err(error), _) => return Err(error.clone()),
        (_, Err(error)) if error.kind() != Kind::Denied => return Err(error.clone()),
        _ => {}
    }
    let state = |machine: &MachineId| {
        let states = if is_task(&machine) {
            &of_tasks
        } else {
            &of_instances
        };
        let state = states.as_ref().map_err(Clone::clone)?.get(&machine.id);
        let operation = if is_task(&machine) {
            ecs::DESCRIBE
        } else {
            OPERATION
        };
        state.cloned().unwrap_or_else(|| {
            Err(ResolveError::new(Kind::Absent, NAME, operation)
                .with("instance", &machine.id)
                .with("cause", "it may be in another account or region"))
        })
    };
    Ok(machines.iter().map(state).collect())
}

/// The answers by id. It lacks the machines about which this account and region say nothing.
type States = BTreeMap<String, MachineAnswer>;

const ABSENT: MachineState = MachineState::Absent { lag: LISTING_LAG };

fn settings(
    lookup: Lookup<'_>,
    service: Service,
    own: &MachineId,
) -> Result<Settings, ResolveError> {
    let (_, region) = own.scope.split_once('/').unwrap_or_default();
    Settings::of_machines(lookup.query, service, Some(region))
        .map_err(|error| ResolveError::query(NAME, error))
}

async fn instance_states(
    lookup: Lookup<'_>,
    own: &MachineId,
    machines: &[&MachineId],
) -> Result<States, ResolveError> {
    // A filter takes wildcards, which would list the whole account.
    let is_id = |id: &String| {
        let rest = id.strip_prefix("i-").unwrap_or("*");
        rest.len() <= 32 && rest.bytes().all(|it| it.is_ascii_alphanumeric())
    };
    let mut settings = settings(lookup, Service::Ec2, own)?;
    settings.ids = machines
        .iter()
        .map(|it| it.id.clone())
        .filter(is_id)
        .collect();
    let mut seen = Seen::default();
    if !settings.ids.is_empty() {
        let account = Account::open(&settings, lookup).await?;
        regions::read(&account, &settings, &mut seen).await?;
    }
    if let Some(gap) = seen.gaps.pop() {
        return Err(gap.error);
    }
    let has_account = !own.scope.starts_with('/');
    let here = machines
        .iter()
        .filter(|machine| has_account && machine.scope == own.scope);
    let mut states: States = here
        .map(|machine| (machine.id.clone(), Ok(ABSENT)))
        .collect();
    for instance in seen.instances {
        let state = match instance.state.as_deref() {
            Some("terminated") => MachineState::Terminated,
            _ => MachineState::Exists,
        };
        states.extend(instance.id.map(|id| (id, Ok(state))));
    }
    Ok(states)
}

/// Goes by the ARN alone, because a task that has its id from a list reports no scope.
async fn task_states(
    lookup: Lookup<'_>,
    own: &MachineId,
    tasks: &[&MachineId],
) -> Result<States, ResolveError> {
    let mut clusters: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for task in tasks {
        let arn = Arn::parse(&task.id).filter(|arn| arn.scope() == own.scope);
        if let Some(cluster) = arn.and_then(|arn| arn.cluster) {
            clusters.entry(cluster).or_default().push(&task.id);
        }
    }
    let mut states = States::new();
    if clusters.is_empty() {
        return Ok(states);
    }
    let settings = settings(lookup, Service::Ecs, own)?;
    let account = Account::open(&settings, lookup).await?;
    let search = RegionSearch {
        account: &account,
        settings: &settings,
        region: account.regions.first().map_or("", String::as_str),
        transport: account.transport.clone(),
    };
    for (cluster, arns) in clusters {
        let seen = match ecs::describe(&search, cluster, &arns).await {
            Err(error) if ecs::is_absent(&error) => Ok(Vec::new()),
            // A member names its own task, so a refusal for one cluster must not hide the others.
            Err(error) if !matches!(error.kind(), Kind::Denied | Kind::Query | Kind::Answer) => {
                return Err(error);
            }
            outcome => outcome,
        };
        for arn in arns {
            let state = seen.as_ref().map_err(Clone::clone).map(|seen| {
                let task = seen.iter().find(|task| task.id.as_deref() == Some(arn));
                task.map_or(ABSENT, |task| match task.state.as_deref() {
                    // A stopped task is never started again.
                    Some("STOPPED" | "DELETED") => MachineState::Terminated,
                    _ => MachineState::Exists,
                })
            });
            states.insert(arn.to_owned(), state);
        }
    }
    Ok(states)
}
