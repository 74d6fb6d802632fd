//! Lets the crates above this one answer the requests that are about one process, such as raft's
//! messages. The dispatcher has checked the sender's right by then.

use std::fmt::Debug;

use futures_util::future::BoxFuture;
use quorate_api::NodeError;
use quorate_base::acl::ApiCaller;

use crate::protocol::{Request, Response};
use crate::rpc::Caller;

/// Answers the requests of one subject, such as recovery.
pub trait Handler: Debug + Send + Sync {
    /// Returns `None` if the request belongs to another subject. `sender` is the agent at the other
    /// end of the connection, and `user` the caller on whose behalf it asks.
    fn answer<'a>(
        &'a self,
        sender: &'a Caller,
        user: &'a ApiCaller,
        request: &'a Request,
    ) -> Option<BoxFuture<'a, Response>>;
}

/// The handlers of one server, in the order in which they are asked.
#[derive(Debug, Default)]
pub struct Handlers(Vec<Box<dyn Handler>>);

impl Handlers {
    pub fn register(&mut self, handler: impl Handler + 'static) {
        self.0.push(Box::new(handler));
    }
}

/// Another agent's connection to the server port.
#[derive(Debug, Clone, Copy)]
pub struct Connection<'a> {
    pub sender: &'a Caller,
    pub handlers: &'a Handlers,
}

impl<'a> Connection<'a> {
    pub(super) fn answer(
        self,
        user: &'a ApiCaller,
        request: &'a Request,
    ) -> Option<BoxFuture<'a, Response>> {
        let mut handlers = self.handlers.0.iter();
        handlers.find_map(|handler| handler.answer(self.sender, user, request))
    }
}

/// The response of a handler that cannot do what was asked.
pub fn failed(reason: impl Into<String>) -> Response {
    Response::Failed(NodeError::Failed(reason.into()))
}
