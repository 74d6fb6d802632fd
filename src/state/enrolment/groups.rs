//! The groups of machines that an operator has admitted with a command, and not in the servers' files.
//!
//! The leader checks a group before it writes one. The state only stores it.

use std::collections::BTreeMap;
use std::fmt;

use imbl::OrdMap;
use quorate_base::acl::NodeRights;
use serde::{Deserialize, Serialize};

use crate::State;

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// The fields of its rule that hold one text, such as `platform`, `role` or `machines`.
    pub conditions: BTreeMap<String, String>,
    pub networks: Vec<String>,
    pub rights: NodeRights,
    /// The secrets of its lasting tokens, the newest last. They are kept, as those of ACL tokens are, so
    /// that the command for a new machine can be printed again.
    pub secrets: Vec<[u8; 32]>,
}

impl fmt::Debug for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Group")
            .field("conditions", &self.conditions)
            .field("networks", &self.networks)
            .field("rights", &self.rights)
            .finish_non_exhaustive()
    }
}

/// By name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Groups(#[serde(with = "crate::map")] pub(super) OrdMap<String, Group>);

impl Groups {
    pub fn get(&self, name: &str) -> Option<&Group> {
        self.0.get(name)
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&String, &Group)> {
        self.0.iter()
    }
}

impl State {
    pub const fn groups(&self) -> &Groups {
        &self.groups
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_of_groups_are_pinned_and_debug_output_has_no_secret() {
        let group = Group {
            conditions: [("k".to_owned(), "v".to_owned())].into(),
            networks: vec!["n".to_owned()],
            rights: NodeRights::default(),
            secrets: vec![[77; 32]],
        };
        let groups = Groups(OrdMap::unit("g".to_owned(), group));
        let head = b"\x01\x01g\x01\x01k\x01v\x01\x01n\0\0\0\x01";
        let wanted = [head.as_slice(), &[77; 32]].concat();
        assert_eq!(postcard::to_stdvec(&groups).unwrap(), wanted);
        assert!(!format!("{groups:?}").contains("77"));
    }
}
