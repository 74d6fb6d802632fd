//! The reasons for which the state refuses an enrolment. The joiner may see them.

pub const REVOKED: &str = "the node is revoked";
pub const OTHER_NAME: &str = "this machine is enrolled under another name";
pub const TOO_MANY: &str = "too many nodes are enrolled: the limit is 50,000";
pub const OTHER_METHOD: &str = "the name was enrolled by another method or rule";
pub const PROOF_USED: &str = "the proof was already used with another key";
pub const TOKEN_UNKNOWN: &str = "the join token is unknown, expired or spent";
pub const TOKENS_OFF: &str = "secure_join.allow_tokens is not set";
pub const TOKEN_EXPIRED: &str = "the join token has expired";
pub const TOKEN_FOR_OTHER_NAME: &str =
    "the join token is for another node name; `quorate secure-join token list` shows it";
pub const NAME_IN_USE: &str = "another node has this name";
