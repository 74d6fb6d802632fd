//! Corrects clock skew when signing AWS requests.
//!
//! Amazon refuses requests whose signature time is off by more than a few minutes, and machines
//! often start before their clock is set. As in Amazon's own libraries, the `Date` header of the
//! error response is used to correct the time, and the request is signed again.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use aws_smithy_async::time::TimeSource;

use crate::{Io, Reply};

/// The minimum clock skew that is corrected after AWS rejects a request. Amazon's libraries use the
/// same threshold.
const SKEW_MIN: Duration = Duration::from_mins(4);

/// How far AWS's clock is ahead of or behind the local clock. At least one field is zero.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Offset {
    ahead: Duration,
    behind: Duration,
}

/// The clock used to sign requests, corrected for skew from AWS. Clones share the correction.
#[derive(Debug, Clone)]
pub(super) struct Clock {
    io: Io,
    offset: Arc<Mutex<Offset>>,
}

impl Clock {
    pub(super) fn new(io: Io) -> Self {
        Self {
            io,
            offset: Arc::default(),
        }
    }

    pub(super) fn offset(&self) -> Offset {
        *self.offset.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Corrects this clock from the `Date` header of an error response, if the skew is large enough
    /// to explain why AWS rejected the request.
    pub(super) fn learn(&self, refusal: &Reply) {
        let date = refusal.header("date");
        let Some(date) = date.and_then(|text| httpdate::parse_http_date(text).ok()) else {
            return;
        };
        let (signed, own) = (self.now(), self.io.clock().now());
        let skew = date.duration_since(signed);
        if skew.unwrap_or_else(|error| error.duration()) <= SKEW_MIN {
            return;
        }
        let offset = Offset {
            ahead: date.duration_since(own).unwrap_or_default(),
            behind: own.duration_since(date).unwrap_or_default(),
        };
        *self.offset.lock().unwrap_or_else(PoisonError::into_inner) = offset;
    }
}

impl TimeSource for Clock {
    fn now(&self) -> SystemTime {
        let (now, offset) = (self.io.clock().now(), self.offset());
        let later = now.checked_add(offset.ahead).unwrap_or(now);
        later.checked_sub(offset.behind).unwrap_or(later)
    }
}
