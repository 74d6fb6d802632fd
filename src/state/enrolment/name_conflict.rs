//! The machines that have asked for a name while its owner was running. Every later leader has to know
//! them, because servers and clients reboot in the same night.
//!
//! Backups omit this table, because an entry counts only for minutes.

use imbl::OrdMap;
use quorate_base::types::NodeId;
use serde::{Deserialize, Serialize};

use crate::State;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Meeting {
    /// The public key of the name's owner.
    pub owner: Vec<u8>,
    pub newcomers: Vec<NodeId>,
    /// When the owner last answered while one of them asked.
    pub at_ms: u64,
}

/// By node name in lower case.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Namesakes(#[serde(with = "crate::map")] pub(super) OrdMap<String, Meeting>);

impl State {
    /// Who has met the present owner of a name.
    pub fn meeting(&self, name: &str) -> Option<&Meeting> {
        let owner = self.enrolment.record(name)?;
        let meeting = self.namesakes.0.get(&name.to_lowercase());
        meeting.filter(|meeting| meeting.owner == owner.public_key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_of_namesakes_are_pinned() {
        let (owner, newcomers) = (vec![1], vec![NodeId::new(2)]);
        let id = postcard::to_stdvec(&newcomers).unwrap();
        let meeting = Meeting {
            owner,
            newcomers,
            at_ms: 3,
        };
        let namesakes = Namesakes(OrdMap::unit("n".to_owned(), meeting));
        let wanted = [b"\x01\x01n\x01\x01".as_slice(), &id, &[3]].concat();
        assert_eq!(postcard::to_stdvec(&namesakes).unwrap(), wanted);
    }
}
