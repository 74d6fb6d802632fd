//! Walks through the pages of a list. Rejects repeated pages, too many pages, and links to other
//! servers.

use std::collections::HashSet;

use reqwest::{Method, Url};
use serde::de::DeserializeOwned;

use super::{Call, Rest};
use crate::ResolveError;

/// Pagination state of one list. To detect loops, it remembers the cursors seen so far.
#[derive(Debug)]
pub struct Pages<'r> {
    rest: &'r Rest<'r>,
    operation: &'static str,
    seen: HashSet<String>,
}

impl<'r> Pages<'r> {
    /// Creates the state for a list whose first page has not been read yet.
    pub fn new(rest: &'r Rest<'r>, operation: &'static str) -> Self {
        Self {
            rest,
            operation,
            seen: HashSet::new(),
        }
    }

    /// Records the token, number or link of the next page. Call it before requesting that page.
    ///
    /// # Errors
    /// [`Kind::Answer`](crate::Kind::Answer) if the cursor was seen before, or there are more pages
    /// than the limit.
    pub fn turn(&mut self, cursor: &str) -> Result<(), ResolveError> {
        let malformed = |what| self.rest.malformed(self.operation, what);
        if !self.seen.insert(cursor.to_owned()) {
            return Err(malformed("the pagination loops back to an earlier page"));
        }
        // The first page has no cursor, so the page about to be fetched is number `seen.len() + 1`.
        let pages_max = self.rest.lookup().limits.pages;
        if self.seen.len() >= pages_max {
            let error = malformed("more pages than the limit");
            return Err(error.with("limit", &pages_max.to_string()));
        }
        Ok(())
    }

    /// Builds the request for the next page from `link`, which may be absolute or relative.
    ///
    /// # Errors
    /// Like [`Pages::turn`], and [`Kind::Answer`](crate::Kind::Answer) if the link leads to another
    /// server, which must not get the credentials.
    pub fn follow(&mut self, link: &str) -> Result<Call<'r>, ResolveError> {
        let call = self.rest.link(self.operation, link)?;
        self.turn(call.url.as_str())?;
        Ok(call)
    }
}

impl Rest<'_> {
    /// Starts a GET request to `link`, unless it leads to another server.
    #[doc(hidden)]
    pub fn link(&self, operation: &'static str, link: &str) -> Result<Call<'_>, ResolveError> {
        let url = self.base.join(link).ok();
        let url = url.filter(|url| is_same_server(url, &self.base));
        let what = "the link to the next page leads to another server";
        let url = url.ok_or_else(|| self.malformed(operation, what))?;
        Ok(Call::new(self, Method::GET, operation, url))
    }
}

/// A function that splits one page of an API response into its entries and the link to the next
/// page.
type Split<P, T> = fn(P) -> (Vec<T>, Option<String>);

impl Call<'_> {
    /// Passes every page of a list to `each`, which returns the cursor of the next page if there is
    /// one. The cursor is sent as the query parameter `name`.
    #[doc(hidden)]
    pub async fn each_page<P: DeserializeOwned>(
        &self,
        name: &str,
        mut each: impl FnMut(P) -> Option<String>,
    ) -> Result<(), ResolveError> {
        let mut pages = Pages::new(self.rest, self.operation);
        let mut call = self.clone();
        loop {
            let page = call.json().await?;
            let Some(cursor) = each(page) else {
                return Ok(());
            };
            pages.turn(&cursor)?;
            call = self.clone().query(name, &cursor);
        }
    }

    /// Fetches every page of a list by following its "next" links, and returns all entries. `split`
    /// extracts the entries and the link from a page. The first request's query parameters are
    /// repeated for every page.
    #[doc(hidden)]
    pub async fn all<P: DeserializeOwned, T>(
        &self,
        split: Split<P, T>,
    ) -> Result<Vec<T>, ResolveError> {
        let mut pages = Pages::new(self.rest, self.operation);
        let (mut call, mut all) = (self.clone(), Vec::new());
        loop {
            let (entries, next) = split(call.json().await?);
            all.extend(entries);
            let Some(next) = next else { return Ok(all) };
            call = pages.follow(&next)?;
            for (name, value) in self.url.query_pairs() {
                call = call.only_query(&name, &value);
            }
        }
    }
}

/// Whether two URLs have the same scheme, host and port, and `a` contains no credentials.
pub(super) fn is_same_server(a: &Url, b: &Url) -> bool {
    a.scheme() == b.scheme()
        && a.origin() == b.origin()
        && a.username().is_empty()
        && a.password().is_none()
}
