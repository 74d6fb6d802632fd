//! One lookup of a provider's machines. Its entries mean the same for all providers.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate_autojoin::join::{Asker, Call};
use quorate_discovery::{
    Answer, Cost, Fate, Host, Instance, Io, Kind, Limits, Notes, Query, ResolveError, cost,
    resolve_within,
};
use quorate_state::enrolment::ListedMachine;
use tokio::sync::OnceCell;

use crate::{MachineList, Observation, RunningMachine, Verdict, resolve_names, retry_after};

/// A duty's time limits for the provider, and for the host names in its answer. Both fit into one enrolment.
const DUTY_DEADLINE: Duration = Duration::from_secs(18);
const NAMES_DEADLINE: Duration = Duration::from_secs(4);
/// A duty's pause for each page of a list. That makes 900 calls an hour, a quarter of Hetzner's quota.
const PAGE_PAUSE: Duration = Duration::from_secs(4);
/// The number of machines on a page, as in Hetzner.
const PAGE: usize = 50;
/// Maximum length of an id, name or zone, in bytes: that of a value in a node's metadata.
const TEXT_BYTES_MAX: usize = 512;

/// What a provider has answered to a query.
#[derive(Debug)]
pub struct ProviderList {
    pub answer: Result<Answer, ResolveError>,
    pub notes: Notes,
    provider: &'static str,
    io: Io,
    machines: OnceCell<Arc<MachineList>>,
}

impl ProviderList {
    pub(crate) async fn read(query: &Query, mut io: Io, asker: Asker) -> Self {
        let (notes, mut limits) = (Notes::default(), Limits::default());
        if asker == Asker::Duty {
            limits.deadline = DUTY_DEADLINE;
        }
        // A stopped machine may be a server with data, or the owner of a name. No client needs to know.
        if !matches!(asker, Asker::Client { .. }) {
            io = io.with_stopped_machines();
        }
        let noting = io.clone().with_notes(&notes);
        Self {
            // The box keeps the providers' deeply nested futures out of the types of all callers.
            answer: resolve_within(query, &noting, &limits).boxed().await,
            notes,
            provider: query.provider(),
            io,
            machines: OnceCell::new(),
        }
    }

    /// Why the list is incomplete, if it is.
    pub fn error(&self) -> Option<&ResolveError> {
        self.errors().next()
    }

    fn errors(&self) -> impl Iterator<Item = &ResolveError> {
        let gaps = self.answer.iter().flat_map(|answer| &answer.gaps);
        let whole = self.answer.as_ref().err();
        whole.into_iter().chain(gaps.map(|gap| &gap.error))
    }

    pub(crate) fn was_refused(&self) -> bool {
        let kind = self.answer.as_ref().map_err(ResolveError::kind);
        matches!(kind, Err(Kind::Credentials | Kind::Denied))
    }

    /// What this lookup means for the pace.
    pub(crate) fn call(&self, query: &Query) -> Call {
        let count = self.answer.as_ref().map_or(0, |answer| answer.seen.len());
        let has_quota = cost(query) == Cost::Calls;
        let pages = if has_quota { count.div_ceil(PAGE) } else { 1 };
        let kind = self.answer.as_ref().err().map(ResolveError::kind);
        Call {
            interval: quorate_discovery::pace(query).interval,
            retry_after: self.errors().map(retry_after).max().unwrap_or_default(),
            duty_pause: PAGE_PAUSE * u32::try_from(pages.max(1)).unwrap_or(u32::MAX),
            has_failed: has_quota && count == 0 && self.error().is_some(),
            was_throttled: self.notes.was_throttled() || kind == Some(Kind::Throttled),
            ..Call::default()
        }
    }

    /// The machines that could be read, by id and by address.
    pub async fn machines(&self) -> Arc<MachineList> {
        let index = async || match &self.answer {
            Ok(answer) => Arc::new(self.index(answer).boxed().await),
            Err(_) => Arc::default(),
        };
        Arc::clone(self.machines.get_or_init(index).await)
    }

    async fn index(&self, answer: &Answer) -> MachineList {
        let mut list = MachineList {
            is_complete: answer.is_complete(),
            ..MachineList::default()
        };
        let mut by_name = Vec::new();
        for (instance, fate) in &answer.seen {
            let verdict = Verdict::of(Observation::Listed(instance));
            let Some(found) = self.describe(instance).filter(|_| !verdict.is_gone()) else {
                continue;
            };
            let entry = list.machines.entry(found.machine.id.clone()).or_default();
            if verdict == Verdict::Stopped {
                continue;
            }
            // A machine that reboots keeps its node's name, although it may have no address meanwhile.
            if entry.replace(found.clone()).is_none() {
                list.without_address.insert(found.machine.id.clone());
            }
            let is_kept = matches!(fate, Fate::Kept(_));
            for address in instance.addresses.iter().filter(|_| is_kept) {
                match &address.host {
                    Host::Ip(ip) => list.add_address(*ip, &found),
                    Host::Name(name) => by_name.push((name.clone(), found.clone())),
                }
            }
        }
        let names = by_name.iter().map(|(name, _)| name.clone()).collect();
        let resolved = resolve_names(names, &self.io, NAMES_DEADLINE).await;
        // A host name that does not resolve admits nobody, but its machine still counts as existing.
        for (name, found) in by_name {
            for ip in resolved.get(&name).into_iter().flatten().flat_map(ips) {
                list.add_address(ip, &found);
            }
        }
        list
    }

    fn describe(&self, instance: &Instance) -> Option<RunningMachine> {
        let first_address = || Some(instance.addresses.first()?.host.to_string());
        let id = plain(instance.id.as_deref()).or_else(first_address)?;
        Some(RunningMachine {
            name: plain(instance.name.as_deref()).unwrap_or_else(|| id.clone()),
            serial: self.notes.serial(&id),
            machine: ListedMachine {
                provider: self.provider.to_owned(),
                id,
                zone: plain(instance.zone.as_deref()).unwrap_or_default(),
            },
        })
    }
}

/// The addresses in an answer, without its host names.
pub fn ips(answer: &Answer) -> impl Iterator<Item = IpAddr> {
    let contacts = answer.contacts.iter();
    contacts.filter_map(|contact| match contact.host {
        Host::Ip(ip) => Some(ip),
        Host::Name(_) => None,
    })
}

/// A text of the provider, if it is fit for records and messages.
fn plain(text: Option<&str>) -> Option<String> {
    let text = text.filter(|text| (1..=TEXT_BYTES_MAX).contains(&text.len()))?;
    (!text.contains(char::is_control)).then(|| text.to_owned())
}
