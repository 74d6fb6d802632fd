//! Checks that a provider retries temporary errors and rejects faulty pagination.

use std::time::Duration;

use super::server::{Behavior, FakeServer, LIMITS};
use super::{Bad, Fault, Subject};
use crate::{Kind, Limits};

/// A host name that stands for an untrusted server. The suite inserts it into fake responses. The
/// provider under test must never send a request there.
pub(super) const ELSEWHERE: &str = "elsewhere.example";

/// Runs the checks that need sample responses of a successful lookup.
pub(super) async fn check(subject: &Subject<'_>) -> Vec<Fault> {
    let mut faults: Vec<Fault> = good(subject).await.into_iter().collect();
    faults.extend(transient_errors(subject).await);
    let Some(next) = &subject.sample.next else {
        return faults;
    };
    let pages = &subject.sample.pages;
    let Some((_, page)) = pages.iter().find(|(_, body)| body.contains(next)) else {
        faults.push(Fault::new("a page of the sample names the next", next));
        return faults;
    };
    let circle = Behavior::Body(page.clone());
    faults.extend(refused(subject, circle, "pages in a circle are an error").await);
    let endless = Behavior::Numbered(page.clone(), next.clone());
    faults.extend(refused(subject, endless, "pages without end are an error").await);
    faults.extend(elsewhere(subject, page).await);
    faults.extend(last_page(subject).await);
    faults
}

async fn good(subject: &Subject<'_>) -> Option<Fault> {
    let rule = "the sample gives an answer with contacts";
    let server = FakeServer::new(subject.sample, Behavior::Good);
    match subject.ask(&subject.text, &server, LIMITS).await {
        Ok(answer) if !answer.contacts.is_empty() => None,
        other => Some(Fault::new(rule, format!("{other:?}"))),
    }
}

async fn transient_errors(subject: &Subject<'_>) -> Option<Fault> {
    let rule = "a lookup survives two throttled answers, a 5xx and a reset within 30 s";
    let bad = [Bad::TooMany, Bad::TooMany, Bad::Broken, Bad::Reset];
    let server = FakeServer::new(subject.sample, Behavior::First(bad.to_vec()));
    let limits = Limits {
        deadline: Duration::from_secs(30),
        ..LIMITS
    };
    match subject.ask(&subject.text, &server, limits).await {
        Ok(answer) if !answer.contacts.is_empty() => None,
        other => Some(Fault::new(rule, format!("{other:?}"))),
    }
}

/// Checks that a lookup with faulty pagination, such as endless pages, fails within the page limit.
async fn refused(subject: &Subject<'_>, part: Behavior, rule: &'static str) -> Option<Fault> {
    let server = FakeServer::new(subject.sample, part);
    let outcome = subject.ask(&subject.text, &server, LIMITS).await;
    let asked = server.requests();
    match outcome {
        Err(error) if error.kind() == Kind::Answer && asked <= LIMITS.pages => None,
        other => Some(Fault::new(rule, format!("{asked} requests: {other:?}"))),
    }
}

/// Points every link in `page` at another host, and checks that the provider follows none of them.
async fn elsewhere(subject: &Subject<'_>, page: &str) -> Option<Fault> {
    let rule = "a link to another host is not followed";
    let mut parts = page.split("://");
    let mut body = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let end = part.find(['/', '?', '"', '\\']).unwrap_or(part.len());
        let (_host, rest) = part.split_at_checked(end).unwrap_or((part, ""));
        body = format!("{body}://{ELSEWHERE}{rest}");
    }
    let server = FakeServer::new(subject.sample, Behavior::Body(body));
    let _outcome = subject.ask(&subject.text, &server, LIMITS).await;
    let is_followed = server.is_asked_elsewhere();
    is_followed.then(|| Fault::new(rule, ELSEWHERE))
}

/// Checks that a lookup does not report a complete result when its last page cannot be read.
async fn last_page(subject: &Subject<'_>) -> Option<Fault> {
    let rule = "a page that cannot be read is a gap or an error";
    let mut sample = subject.sample.clone();
    let next = sample.next.clone().unwrap_or_default();
    // Make the fake server return 404 for the last page, by keeping only the pages that link to a
    // next page.
    sample.pages.retain(|(_, body)| body.contains(&next));
    let server = FakeServer::new(&sample, Behavior::Good);
    match subject.ask(&subject.text, &server, LIMITS).await {
        Ok(answer) if answer.is_complete() => Some(Fault::new(rule, format!("{answer:?}"))),
        _ => None,
    }
}
