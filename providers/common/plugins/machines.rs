//! The optional calls `place`, `states` and `notices` of a plug-in, as [`Machines`].
//!
//! A machine that counts as gone lets new servers replace its cluster, so every doubt is an error.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;

use super::plugin::{Input, Plugin};
use crate::list::or_empty;
use crate::{
    BoxFuture, Kind, Lookup, MachineAnswer, MachineId, MachineState, Machines, Notice, Place,
    ResolveError, is_plain,
};

pub(super) const PLACE: &str = "place";
pub(super) const STATES: &str = "states";
pub(super) const NOTICES: &str = "notices";

/// Each poll starts a process, and the shortest usual notice is 30 s.
const NOTICE_INTERVAL: Duration = Duration::from_secs(5);
/// For how long a platform may deny a machine that exists. It is chosen so that a deleted client is
/// still removed in about a minute.
const LAG: Duration = Duration::from_secs(30);
/// Leaves time for a plug-in that sends one request for each id.
const IDS_MAX: usize = 40;
/// The limit for a value of a node's metadata, where the place is published.
const VALUE_BYTES_MAX: usize = 512;

#[derive(Deserialize)]
struct PlaceAnswer {
    id: String,
    #[serde(default, deserialize_with = "or_empty")]
    scope: String,
    #[serde(default, deserialize_with = "or_empty")]
    region: String,
    #[serde(default, deserialize_with = "or_empty")]
    zone: String,
}

#[derive(Deserialize)]
struct StatesAnswer {
    #[serde(deserialize_with = "or_empty")]
    states: BTreeMap<String, State>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum State {
    Exists,
    Terminated,
    Absent,
}

#[derive(Deserialize)]
struct NoticesAnswer {
    #[serde(deserialize_with = "or_empty")]
    notices: Vec<Announcement>,
}

#[derive(Deserialize)]
struct Announcement {
    what: String,
    ends_in_seconds: f64,
    #[serde(default, rename = "final")]
    is_final: bool,
}

impl Plugin {
    pub(super) async fn ask_states(
        &self,
        lookup: Lookup<'_>,
        input: &Input,
        own: &MachineId,
        machines: &[MachineId],
    ) -> Result<Vec<MachineAnswer>, ResolveError> {
        let in_scope = machines.iter().filter(|machine| machine.scope == own.scope);
        let ids: Vec<_> = in_scope.map(|machine| &machine.id).collect();
        let request = input.request_with(lookup.limits, "ids", json!(ids));
        let reply = self
            .call::<StatesAnswer>(lookup, STATES, input, &request)
            .await?;
        let unknown = |cause| Err(self.error(Kind::Answer).with("cause", cause));
        let answer = |machine: &MachineId| match (reply.body.states.get(&machine.id), &reply.gap) {
            _ if machine.scope != own.scope => unknown("the machine is in another scope"),
            (Some(State::Exists), _) => Ok(MachineState::Exists),
            (Some(State::Terminated), _) => Ok(MachineState::Terminated),
            // The machine may be in the part that was not read.
            (_, Some(gap)) => Err(gap.clone()),
            (Some(State::Absent), None) => Ok(MachineState::Absent { lag: LAG }),
            (None, None) => unknown("`states` lacks the machine's id"),
        };
        Ok(machines.iter().map(answer).collect())
    }
}

impl Machines for Plugin {
    fn place<'a>(
        &'a self,
        lookup: Lookup<'a>,
        place: &'a mut Place,
    ) -> BoxFuture<'a, Result<(), ResolveError>> {
        Box::pin(async move {
            let input = self.input_for(lookup, PLACE).await?;
            let request = input.request(lookup.limits);
            let reply = self
                .call::<PlaceAnswer>(lookup, PLACE, &input, &request)
                .await?;
            if let Some(gap) = reply.gap {
                return Err(gap);
            }
            let PlaceAnswer {
                id,
                scope,
                region,
                zone,
            } = reply.body;
            let scrubber = input.scrubber();
            // A value is refused and not repaired, because `states` would deny a changed id.
            let is_valid = |text: &String| {
                text.len() <= VALUE_BYTES_MAX
                    && text.chars().all(is_plain)
                    && text.trim() == text
                    && scrubber.scrub(text) == *text
            };
            if id.is_empty() || ![&id, &scope, &region, &zone].into_iter().all(is_valid) {
                let why = "`place` needs an `id`, and short values without secrets, line breaks or outer spaces";
                return Err(self.error(Kind::Answer).with("reply", why));
            }
            place.machine = MachineId { scope, id };
            place.region = region;
            place.zone = zone;
            Ok(())
        })
    }

    fn notice_interval(&self) -> Option<Duration> {
        self.has_call(NOTICES).then_some(NOTICE_INTERVAL)
    }

    fn notices<'a>(
        &'a self,
        lookup: Lookup<'a>,
        place: &'a Place,
        found: &'a mut Vec<Notice>,
    ) -> BoxFuture<'a, Result<(), ResolveError>> {
        Box::pin(async move {
            if !self.has_call(NOTICES) || place.machine.id.is_empty() {
                return Ok(());
            }
            let input = self.input_for(lookup, NOTICES).await?;
            let request = input.request_with(lookup.limits, "id", json!(place.machine.id));
            let reply = self
                .call::<NoticesAnswer>(lookup, NOTICES, &input, &request)
                .await?;
            let scrubber = input.scrubber();
            found.extend(reply.body.notices.iter().map(|notice| {
                let seconds = notice.ends_in_seconds.clamp(0.0, u32::MAX.into());
                let what = scrubber.scrub(&notice.what);
                Notice::new(&what, Duration::from_secs_f64(seconds), notice.is_final)
            }));
            reply.gap.map_or(Ok(()), Err)
        })
    }

    fn batch_max(&self) -> usize {
        if self.has_call(STATES) { IDS_MAX } else { 0 }
    }

    fn states<'a>(
        &'a self,
        lookup: Lookup<'a>,
        own: &'a MachineId,
        machines: &'a [MachineId],
    ) -> BoxFuture<'a, Result<Vec<MachineAnswer>, ResolveError>> {
        Box::pin(async move {
            if !self.has_call(STATES) {
                return Err(self
                    .error(Kind::Query)
                    .with("cause", "it has no call `states`"));
            }
            let input = self.input_for(lookup, STATES).await?;
            self.ask_states(lookup, &input, own, machines).await
        })
    }
}
