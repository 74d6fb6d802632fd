//! What Quorate's own crates need beyond the library. **Nothing here is promised**: any release may
//! change or remove it. The same holds for a method or field elsewhere in this crate that names one
//! of these types.

pub use crate::common::answer::{Phase, is_private};
pub use crate::common::aws_identity::{AwsCredentials, AwsSource};
pub use crate::common::built_in::{AwsSdk, BuiltIn, StorageToken, built_in_providers};
pub use crate::common::error::{chain, root_cause, sources};
pub use crate::common::functions::{
    aws_credentials, aws_region, cost, is_secret, lookup, providers, read_pairs, redact, redact_as,
    redact_value, resolve_within, write_pairs,
};
pub use crate::common::grammar::{Broken, KEYS_MAX, Mistake, Pairs, TEXT_BYTES_MAX, is_plain};
pub use crate::common::instance::{detect_cloud, instance_metadata};
pub use crate::common::io::tls::cryptography;
pub use crate::common::io::{
    Clock, Command, Dns, DnsError, Exec, ExecError, FakeClock, FakeDns, FakeExec, FakeFiles, File,
    FileError, Files, Http, HttpError, Identity, Known, Multicast, Output, Question, Record,
    RecordData, RecordKind, Request, Route, SystemClock, SystemExec, SystemFiles, SystemMulticast,
};
pub use crate::common::keys::{Check, Need};
pub use crate::common::plugins;
pub use crate::common::policy::AddressPolicy;
pub use crate::common::rest::{judge_status, xml_element};
pub use crate::common::storage::StorageAccess;
pub use crate::common::text::{TextError, decode_text};
pub use crate::common::time::parse_duration;
