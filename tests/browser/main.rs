//! Tests of the web page in a real Chromium, which is controlled through its debugging pipe.
//!
//! Most tests use real agents. API responses are mocked for large data sets, unusual strings and
//! rare states. Set `CHROMIUM` to choose the browser; otherwise it is looked up in `PATH`.

mod access;
mod acl_objects;
mod changes;
mod chromium;
#[cfg(feature = "aws")]
mod cloud;
mod datacenters;
mod editor;
#[path = "../support/eventually.rs"]
mod eventually;
mod fleet;
mod foreign;
mod hidden;
#[cfg(feature = "aws")]
#[path = "../support/imds.rs"]
#[expect(dead_code, reason = "other suites use the rest")]
mod imds;
mod keys;
mod links;
mod live;
mod made_up;
mod numbers;
mod outage;
mod proxy;
mod rest;
mod servers;
mod tab;
mod text;
#[path = "../support/timing.rs"]
mod timing;
mod token;
mod unknown;
mod world;
