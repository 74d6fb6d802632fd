//! Reads a paginated list from the Kubernetes API.
//!
//! Paging: <https://kubernetes.io/docs/reference/using-api/api-concepts/>, section "Retrieving
//! large results sets in chunks", accessed in 2026. A `continue` token expires after about five
//! minutes; then the API answers 410. In that case the whole list is read again, once. The response
//! with status 410 has a new token, but continuing with it would mix two states of the cluster.

use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::common::list::or_empty;
use crate::{Instance, Kind, Pages, ResolveError, Rest};

/// Page size, as in kubectl.
const PAGE: &str = "500";

#[derive(Deserialize)]
#[serde(bound(deserialize = "T: Deserialize<'de>"))]
struct Page<T> {
    metadata: Metadata,
    #[serde(deserialize_with = "or_empty")]
    items: Vec<T>,
}

#[derive(Deserialize)]
struct Metadata {
    #[serde(rename = "continue")]
    next: Option<String>,
}

/// A list request: the resource path and its selectors.
#[derive(Debug, Clone)]
pub(super) struct List {
    pub(super) operation: &'static str,
    pub(super) path: String,
    pub(super) label_selector: Option<String>,
    pub(super) field_selector: Option<String>,
}

impl List {
    /// Reads every page and adds the items to `seen`. If the pagination token expires, clears
    /// `seen` and restarts from the first page.
    pub(super) async fn read<T: DeserializeOwned + Send>(
        &self,
        rest: &Rest<'_>,
        seen: &mut Vec<Instance>,
        mut add: impl FnMut(T, &mut Vec<Instance>) + Send,
    ) -> Result<(), ResolveError> {
        for _pass in 0..2 {
            seen.clear();
            if self.pass(rest, seen, &mut add).await? {
                return Ok(());
            }
        }
        let error = rest.error(Kind::Unavailable, self.operation);
        Err(error.with("reply", "the list expired twice while it was read"))
    }

    /// Reads all pages once. Returns `false` if the `continue` token expired before the last page.
    async fn pass<T: DeserializeOwned + Send>(
        &self,
        rest: &Rest<'_>,
        seen: &mut Vec<Instance>,
        add: &mut (impl FnMut(T, &mut Vec<Instance>) + Send),
    ) -> Result<bool, ResolveError> {
        let mut pages = Pages::new(rest, self.operation);
        let mut next: Option<String> = None;
        loop {
            let call = rest
                .get(self.operation, &self.path)
                .query("limit", PAGE)
                .optional_query("labelSelector", self.label_selector.as_ref())
                .optional_query("fieldSelector", self.field_selector.as_ref())
                .optional_query("continue", next.as_ref());
            let reply = call.exchange().await?;
            if reply.status == 410 && next.is_some() {
                return Ok(false);
            }
            let page: Page<T> = call.parse(&call.accept(reply)?)?;
            page.items.into_iter().for_each(|item| add(item, seen));
            next = page.metadata.next.filter(|token| !token.is_empty());
            let Some(token) = &next else { return Ok(true) };
            pages.turn(token)?;
        }
    }
}
