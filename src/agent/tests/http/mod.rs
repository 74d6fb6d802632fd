//! The HTTP API over real sockets.

mod catalog;
mod external;
mod keys;
mod limits;
mod ports;
mod requests;

use quorate_http::testing::{assert_rows, get, send};
