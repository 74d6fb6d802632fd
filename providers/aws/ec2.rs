//! Reads every page of `DescribeInstances` in one region.
//!
//! This module requests a fixed page size. go-discover requests all instances at once, which is
//! slow or fails in large accounts.

use std::collections::HashSet;

use aws_sdk_ec2::config::retry::RetryConfig;
use aws_sdk_ec2::config::timeout::TimeoutConfig;
use aws_sdk_ec2::config::{Credentials, Region, StalledStreamProtectionConfig};
use aws_sdk_ec2::operation::describe_instances::DescribeInstancesOutput;
use aws_sdk_ec2::types::Filter;
use aws_sdk_ec2::{Client, config};

use crate::{Environment, Kind, ResolveError, Seen};

use super::failure;
use super::instances::{self, OPERATION};
use super::search::RegionSearch;
use super::truncation::EndsWith;

/// The highest `MaxResults` that the API accepts.
const PAGE_SIZE: i32 = 1_000;

/// Adds one region's instances to `seen`, reloading the credentials if AWS rejects them.
pub(super) async fn read(search: RegionSearch<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let pages_max = search.transport.lookup().limits.pages;
    let mut credentials = search.account.credentials().await;
    let mut client = client(&search, &credentials);
    let mut tokens = HashSet::new();
    let mut token: Option<String> = None;
    for _page in 0..pages_max {
        let page = match page(&client, &search, token.clone()).await {
            Err(error) if error.kind() == Kind::Credentials => {
                credentials = search.account.renewed(&credentials).await?.ok_or(error)?;
                client = self::client(&search, &credentials);
                page(&client, &search, token).await?
            }
            outcome => outcome?,
        };
        let next = page.next_token().unwrap_or_default().to_owned();
        instances::add(page, search.settings, seen)?;
        search.transport.lookup().count_instances(seen)?;
        if next.is_empty() {
            return Ok(());
        }
        if !tokens.insert(next.clone()) {
            let what = "the pagination loops back to an earlier page";
            return Err(failure::malformed(OPERATION, what));
        }
        token = Some(next);
    }
    let error = failure::malformed(OPERATION, "more pages than the limit");
    Err(error.with("limit", &pages_max.to_string()))
}

async fn page(
    client: &Client,
    search: &RegionSearch<'_>,
    token: Option<String>,
) -> Result<DescribeInstancesOutput, ResolveError> {
    let settings = search.settings;
    let filter = |name: String, value: &str| Filter::builder().name(name).values(value).build();
    let mut call = client
        .describe_instances()
        .max_results(PAGE_SIZE)
        .set_next_token(token);
    if settings.ids.is_empty() {
        // A pending instance is not joined, but a bootstrap has to wait for it.
        let states = settings.states.iter().filter(|state| **state != "pending");
        let states = states
            .chain(&["pending"])
            .copied()
            .map(str::to_owned)
            .collect();
        let states = Filter::builder().set_values(Some(states));
        for (key, value) in &settings.tags {
            call = call.filters(filter(format!("tag:{key}"), value));
        }
        call = call.filters(states.name("instance-state-name").build());
    } else {
        // Unlike the parameter `InstanceId`, a filter does not fail on an unknown id.
        let ids = Filter::builder().name("instance-id");
        call = call.filters(ids.set_values(Some(settings.ids.clone())).build());
    }
    if let Some(id) = &settings.instance_id {
        call = call.filters(filter("instance-id".to_owned(), id));
    }
    let request = || {
        let sent = Box::pin(call.clone().send());
        async { sent.await.map_err(|error| failure::call(OPERATION, &error)) }
    };
    search.transport.retry_on_skew(request).await
}

/// The SDK's client. It does not retry, because [`super::transport`] does.
fn client(search: &RegionSearch<'_>, credentials: &Credentials) -> Client {
    let shared = &search.account.shared;
    let mut builder = config::Builder::from(shared)
        .region(Region::new(search.region.to_owned()))
        .credentials_provider(credentials.clone())
        .http_client(search.transport.calls(OPERATION))
        .time_source(search.transport.clock().clone())
        .retry_config(RetryConfig::disabled())
        .timeout_config(TimeoutConfig::disabled())
        .stalled_stream_protection(StalledStreamProtectionConfig::disabled())
        .interceptor(EndsWith("</DescribeInstancesResponse>"));
    let environment = search.transport.lookup().io.environment();
    if let Some(endpoint) = &search.settings.endpoint {
        builder = builder.endpoint_url(endpoint);
    } else if let Environment::Fixed(_) = environment {
        let service_url = environment.value("AWS_ENDPOINT_URL_EC2");
        builder.set_endpoint_url(service_url.or_else(|| shared.endpoint_url().map(str::to_owned)));
    }
    Client::from_conf(builder.build())
}
