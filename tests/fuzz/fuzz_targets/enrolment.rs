//! Decodes any bytes as the request of an enrolment. Run it with `just fuzz 60 enrolment`.
//!
//! The decoder is private, so its files are included.

#![no_main]
#![expect(dead_code, reason = "the agent uses more of the included files")]

use futures_util::FutureExt as _;
use libfuzzer_sys::fuzz_target;

#[path = "../../../src/base/types/id.rs"]
mod id;
#[path = "../../../src/enrol/message.rs"]
mod message;
#[path = "../../../src/base/types/name.rs"]
mod name;

// `message` finds the included types under the name of their crate.
extern crate self as quorate_base;
mod types {
    pub(crate) use crate::id::{ClusterId, NodeId};
    pub(crate) use crate::name::NodeName;
}

fn decode(mut bytes: &[u8]) -> Option<message::Request> {
    let received = message::receive_request(&mut bytes, ([127, 0, 0, 1], 1).into());
    let (request, _caller) = received.now_or_never()?.ok()?;
    Some(request)
}

fn encode(request: &message::Request) -> Vec<u8> {
    let mut bytes = Vec::new();
    let sent = message::send(&mut bytes, request).now_or_never();
    assert!(matches!(sent, Some(Ok(()))));
    bytes
}

fuzz_target!(|bytes: &[u8]| {
    if let Some(request) = decode(bytes) {
        let encoded = encode(&request);
        assert_eq!(decode(&encoded).as_ref().map(encode), Some(encoded));
    }
});
