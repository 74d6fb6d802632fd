//! A simulated S3 bucket. At times it refuses requests, loses their answers, or does not answer.

#[path = "../../support/store.rs"]
mod api;

use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_base::types::ClusterId;
use quorate_discovery::{HttpError, Request};
use quorate_providers::Reply;
use tokio::time::sleep;

use crate::coverage::counted;

/// The host of its endpoint.
pub const HOST: &str = "store.example";

counted! {
    /// What goes wrong with one request.
    pub enum Failure {
        RequestIsRefused,
        AnswerIsLost,
        /// The request takes effect after its caller has given up.
        StoreActsLate,
    }
}

/// The bucket. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Store(Arc<Mutex<Inner>>);

#[derive(Debug, Default)]
struct Inner {
    objects: api::Objects,
    failing_share: f64,
    cut_off: Vec<IpAddr>,
    requests: usize,
}

impl Store {
    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap()
    }

    /// Refuses all requests from just these machines.
    pub fn cut_off(&self, machines: Vec<IpAddr>) {
        self.inner().cut_off = machines;
    }

    /// Sets the share of the requests that fail. At 1, none takes effect.
    pub fn set_failures(&self, share: f64) {
        self.inner().failing_share = share;
    }

    /// How many backups the agents have stored and not deleted.
    pub fn backups(&self) -> usize {
        let is_backup =
            |(name, bytes): &(&String, &Vec<u8>)| name.ends_with(".backup") && !bytes.is_empty();
        self.inner().objects.iter().filter(is_backup).count()
    }

    /// How many requests have taken effect. A list counts once for each 1,000 objects, as in S3.
    pub fn requests(&self) -> usize {
        self.inner().requests
    }

    /// Adds the folders of clusters that were replaced long ago, each with 30 empty backups.
    pub fn add_replaced_clusters(&self, count: u128) {
        let objects = &mut self.inner().objects;
        for number in 1..=count {
            let [old, next] = [number, number + 1].map(ClusterId::new);
            let claim =
                serde_json::json!({"successor": next.to_string(), "servers": [], "index": 0});
            objects.insert(
                format!("dc1/{old}/successor.json"),
                claim.to_string().into(),
            );
            let backup = |index| (format!("dc1/{old}/{index:020}-00000000.backup"), Vec::new());
            objects.extend((0..30).map(backup));
        }
    }

    fn apply(&self, request: &Request) -> Reply {
        let mut inner = self.inner();
        let reply = api::answer(&mut inner.objects, request);
        let listed = str::from_utf8(&reply.body).map_or(0, |body| body.matches("<Key>").count());
        inner.requests += 1 + listed / 1_000;
        reply
    }

    /// Answers a request.
    pub async fn send(&self, from: IpAddr, request: Request) -> Result<Reply, HttpError> {
        sleep(Duration::from_millis(rand::random_range(5..100))).await;
        let is_cut_off = self.inner().cut_off.contains(&from);
        let share = if is_cut_off {
            1.0
        } else {
            self.inner().failing_share
        };
        if !rand::random_bool(share) {
            return Ok(self.apply(&request));
        }
        let failure = Failure::ALL[rand::random_range(0..if share < 1.0 { 3 } else { 1 })];
        failure.count();
        match failure {
            Failure::RequestIsRefused => Ok(api::refusal(503, "SlowDown")),
            Failure::AnswerIsLost => {
                self.apply(&request);
                let cause = "reset".to_owned();
                Err(HttpError::Broken { cause })
            }
            Failure::StoreActsLate => {
                let (store, delay) = (self.clone(), rand::random_range(8..20));
                let late = tokio::spawn(async move {
                    sleep(Duration::from_secs(delay)).await;
                    store.apply(&request)
                });
                Ok(late.await.unwrap())
            }
        }
    }
}
