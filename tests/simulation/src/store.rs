//! A simulated S3 bucket. At times it refuses requests, loses their answers, or does not answer.

#[path = "../../support/store.rs"]
mod api;

use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_providers::{HttpError, Reply, Request};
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
pub struct Store(Arc<Mutex<(api::Objects, f64)>>, Arc<Mutex<Option<IpAddr>>>);

impl Store {
    /// Refuses all requests from one machine.
    pub fn cut_off(&self, ip: IpAddr) {
        *self.1.lock().unwrap() = Some(ip);
    }

    /// Sets the share of the requests that fail. At 1, none takes effect.
    pub fn set_failures(&self, share: f64) {
        self.0.lock().unwrap().1 = share;
    }

    /// How many backups it has.
    pub fn backups(&self) -> usize {
        let objects = &self.0.lock().unwrap().0;
        objects.keys().filter(|it| it.ends_with(".backup")).count()
    }

    fn apply(&self, request: &Request) -> Reply {
        api::answer(&mut self.0.lock().unwrap().0, request)
    }

    /// Answers a request.
    pub async fn send(&self, from: IpAddr, request: Request) -> Result<Reply, HttpError> {
        sleep(Duration::from_millis(rand::random_range(5..100))).await;
        let is_cut_off = *self.1.lock().unwrap() == Some(from);
        let share = if is_cut_off {
            1.0
        } else {
            self.0.lock().unwrap().1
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
