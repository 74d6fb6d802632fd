//! The server port, 8300: how agents call a server, and how the server answers.
//!
//! | module | job |
//! |---|---|
//! | [`rpc`] | connections and frames |
//! | [`protocol`] | the requests and responses, and the cluster version |
//! | [`serve`] | checks a request's token and limits, and answers it from the state or writes it to the log |
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

pub mod protocol;
pub mod rpc;
pub mod serve;
