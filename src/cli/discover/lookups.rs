//! Looks up several `provider=...` strings concurrently, so that a slow or failing lookup does not
//! delay the rest.

use std::collections::BTreeSet;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_discovery::{
    Answer, Contact, Gap, Io, Limits, Notes, Query, QueryError, ResolveError, lookup,
    resolve_within,
};

use super::{Count, World, chain, explain, query_error};

/// The result for one `provider=...` string.
#[derive(Debug)]
pub(super) enum Outcome {
    /// The `provider=...` string is invalid.
    Refused(QueryError),
    /// The lookup failed.
    Failed(ResolveError),
    /// The provider returned a result. The result may be incomplete, for example if one cloud
    /// region could not be read.
    Answered(Answer),
}

/// The result of a lookup, with the `provider=...` string that was looked up.
#[derive(Debug)]
pub(super) struct Finished<'a> {
    /// The position of the `provider=...` string on the command line, from 0.
    pub(super) index: usize,
    /// The `provider=...` string as given.
    pub(super) text: &'a str,
    pub(super) outcome: Outcome,
    pub(super) notes: Notes,
}

impl Finished<'_> {
    /// The addresses, as they are printed.
    pub(super) fn addresses(&self) -> Vec<String> {
        match &self.outcome {
            Outcome::Refused(_) | Outcome::Failed(_) => Vec::new(),
            Outcome::Answered(answer) => answer.contacts.iter().map(ToString::to_string).collect(),
        }
    }
}

/// Looks up the addresses for a list of `provider=...` strings.
#[derive(Debug)]
pub(super) struct Lookups<'a> {
    texts: &'a [String],
    io: Io,
    limits: Limits,
    omits_ports: bool,
}

impl<'a> Lookups<'a> {
    pub(super) fn new(texts: &'a [String], limits: Limits, omits_ports: bool) -> Self {
        Self {
            texts,
            io: Io::real(),
            limits,
            omits_ports,
        }
    }

    /// Starts all lookups. `on_result` gets each result as soon as it is available.
    pub(super) async fn run(&self, mut on_result: impl FnMut(Finished<'a>)) -> Count {
        let start = |(index, text): (usize, &'a String)| self.one(index, text);
        let mut running: FuturesUnordered<_> = self.texts.iter().enumerate().map(start).collect();
        let (mut count, mut found) = (Count::default(), BTreeSet::new());
        while let Some(finished) = running.next().await {
            count.add(&finished.outcome);
            found.extend(finished.addresses());
            on_result(finished);
        }
        count.found = found.len();
        count
    }

    async fn one(&self, index: usize, text: &'a str) -> Finished<'a> {
        let notes = Notes::default();
        let io = self.io.clone().with_notes(&notes);
        let outcome = match Query::parse(text) {
            Err(error) => Outcome::Refused(error),
            Ok(query) => match resolve_within(&query, &io, &self.limits).await {
                Err(error) => Outcome::Failed(error),
                Ok(answer) if self.omits_ports => {
                    Outcome::Answered(bare_addresses(answer, &io).await)
                }
                Ok(answer) => Outcome::Answered(answer),
            },
        };
        Finished {
            index,
            text,
            outcome,
            notes,
        }
    }

    /// Prints the addresses without duplicates, one per line, as soon as they are found. Errors and
    /// explanations go to standard error.
    pub(super) async fn print(&self, is_explained: bool, world: &mut World) -> Count {
        let mut printed = BTreeSet::new();
        self.run(|finished| {
            if is_explained {
                for line in explain::lines(&finished) {
                    world.out.problem(self.named(&finished, line));
                }
            }
            self.print_problems(&finished, world);
            for line in finished.addresses() {
                if printed.insert(line.clone()) {
                    world.out.line(line);
                }
            }
        })
        .await
    }

    /// Prints the errors of a result.
    pub(super) fn print_problems(&self, finished: &Finished<'_>, world: &mut World) {
        for problem in problems(finished) {
            world.out.problem(self.named(finished, problem));
        }
    }

    /// Prefixes `line` with a label, such as `string 2:`, to identify the `provider=...` argument
    /// that the line is about. Adds no label if there is only one argument.
    fn named(&self, finished: &Finished<'_>, line: String) -> String {
        if self.texts.len() > 1 {
            format!("string {}: {line}", finished.index + 1)
        } else {
            line
        }
    }
}

/// Drops the ports and resolves the names, because go-netaddrs takes only IP addresses.
async fn bare_addresses(mut answer: Answer, io: &Io) -> Answer {
    let mut hosts = BTreeSet::new();
    for contact in answer.contacts {
        let part = contact.host.to_string();
        match lookup(&part, io).await {
            Ok(found) => hosts.extend(found.contacts.into_iter().map(|it| it.host)),
            Err(error) => answer.gaps.push(Gap { part, error }),
        }
    }
    answer.contacts = hosts.into_iter().map(Contact::new).collect();
    answer
}

/// Returns the error messages for an address lookup. Even a lookup that did not fail can have
/// messages: a cloud region may have been unreadable, or the result may be empty.
pub(super) fn problems(finished: &Finished<'_>) -> Vec<String> {
    let to_do = |remedy: &str| format!("to do: {remedy}");
    match &finished.outcome {
        Outcome::Refused(error) => vec![query_error(finished.text, error)],
        Outcome::Failed(error) => {
            let mut lines = vec![chain("Error resolving", error)];
            lines.extend(error.remedy().map(to_do));
            lines
        }
        Outcome::Answered(answer) => {
            let of = |gap: &Gap| chain(&format!("missing: {}", gap.part), &gap.error);
            let empty = answer
                .why_empty(&finished.notes)
                .map(|why| format!("no address: {why}"));
            let of_empty = finished.notes.remedy().filter(|_| empty.is_some());
            let of_gap = answer.gaps.iter().find_map(|gap| gap.error.remedy());
            let remedy = of_gap.or(of_empty.as_deref()).map(to_do);
            answer
                .gaps
                .iter()
                .map(of)
                .chain(empty)
                .chain(remedy)
                .collect()
        }
    }
}
