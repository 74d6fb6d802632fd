//! The cloud that this program runs in, with the credentials for its API.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use crate::cloud::{MachineAnswer, MachineId, Machines, Notice, Place};
use crate::machine::{Facts, recognise};
use crate::provider::OwnedLookup;
use crate::{
    BuiltIn, Io, Kind, Provider, Query, ResolveError, built_in_providers, find, providers,
};

/// The time limit of each call.
const DEADLINE: Duration = Duration::from_secs(15);

/// Asks the cloud of this machine where the machine is, whether it is about to end, and whether
/// other machines still exist.
#[derive(Debug)]
pub struct OwnCloud {
    machines: Arc<dyn Machines>,
    inputs: OwnedLookup,
}

impl OwnCloud {
    /// Chooses the cloud that is `named`, such as `aws`, or else the first plug-in in `queries`
    /// that knows about machines, or else the cloud that this machine's
    /// firmware and variables show. It sends no request. The first of `queries` for that cloud
    /// supplies credentials and an endpoint; without one, the machine's own are used.
    ///
    /// # Errors
    /// [`Kind::Query`] if no cloud is recognised, or its provider cannot answer these questions.
    pub async fn find(
        io: &Io,
        named: Option<&str>,
        queries: &[Query],
    ) -> Result<Self, ResolveError> {
        let refused = |cause: &str| {
            ResolveError::new(Kind::Query, "auto", "recognise the cloud").with("cause", cause)
        };
        let facts = Facts::read(io).await;
        let providers = providers();
        let plugin = queries.iter().map(Query::provider).find(|name| {
            find(name, built_in_providers()).is_none()
                && find(name, &providers)
                    .and_then(Provider::machines)
                    .is_some()
        });
        let name = named
            .or(plugin)
            .or_else(|| recognise(&facts).map(|(cloud, _)| cloud.word()));
        let name = name.ok_or_else(|| {
            refused(&format!(
                "no cloud was detected on this machine ({})",
                facts.shown()
            ))
        })?;
        // On EC2, an operator who names `aws` gets the task's host, which has notices.
        let is_fargate =
            io.environment().value("AWS_EXECUTION_ENV").as_deref() == Some("AWS_ECS_FARGATE");
        let is_task = name == "ecs" || name == "aws" && is_fargate;
        let name = if is_task { "aws" } else { name };
        // A replacement needs no provider, which this build may lack.
        let name = if io.machines.is_some() { "auto" } else { name };
        let provider = find(name, &providers);
        let machines = if let Some(machines) = &io.machines {
            Some(Arc::clone(machines))
        } else if is_task && let Some(sdk) = BuiltIn::linked().aws {
            Some((sdk.task_machines)())
        } else {
            provider.and_then(Provider::machines)
        };
        let (provider, machines) = provider.zip(machines).ok_or_else(|| {
            refused(&format!(
                "this build knows nothing about the machines of {name}, and no plug-in does"
            ))
        })?;
        let query = queries.iter().find(|query| query.provider() == name);
        let query = query.cloned().unwrap_or_else(|| Query::bare(provider));
        let mut inputs = OwnedLookup::new(query, io);
        inputs.limits.deadline = DEADLINE;
        Ok(Self { machines, inputs })
    }

    /// The name of its provider.
    pub const fn name(&self) -> &'static str {
        self.inputs.query.provider()
    }

    /// The provider's side, for its limits and permissions.
    pub fn machines(&self) -> &dyn Machines {
        &*self.machines
    }

    /// See [`Machines::place`].
    ///
    /// # Errors
    /// As there.
    pub async fn place(&self, place: &mut Place) -> Result<(), ResolveError> {
        let call = self.machines.place(self.inputs.lookup(), place);
        self.within(call).await
    }

    /// See [`Machines::notices`].
    ///
    /// # Errors
    /// As there.
    pub async fn notices(
        &self,
        place: &Place,
        found: &mut Vec<Notice>,
    ) -> Result<(), ResolveError> {
        let call = self.machines.notices(self.inputs.lookup(), place, found);
        self.within(call).await
    }

    /// See [`Machines::states`].
    ///
    /// # Errors
    /// The cloud has said nothing about any of the machines.
    pub async fn states(
        &self,
        own: &MachineId,
        machines: &[MachineId],
    ) -> Result<Vec<MachineAnswer>, ResolveError> {
        let call = self.machines.states(self.inputs.lookup(), own, machines);
        self.within(call).await
    }

    /// Allows a second more than the requests have, because their own errors say more.
    async fn within<T>(
        &self,
        call: impl Future<Output = Result<T, ResolveError>>,
    ) -> Result<T, ResolveError> {
        let done = timeout(DEADLINE + Duration::from_secs(1), call).await;
        done.map_err(|_elapsed| {
            ResolveError::new(Kind::Timeout, self.name(), "ask about machines")
        })?
    }
}
