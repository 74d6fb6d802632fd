//! How the log stores a [`Change`] of enrolment.
//!
//! Releases have added one variant for each new field of an [`Admission`]. All of them are read as
//! [`Change::Admit`], and an admission is written in the one that has exactly its fields.

use quorate_base::acl::{NodeRights, Object};
use quorate_base::types::{Named, NodeId};
use serde::{Deserialize, Serialize};

use crate::enrolment::{
    Admission, Basis, Change, Contact, Digest, Group, JoinToken, NameConflict, NodeCa, Record,
    RotationNote,
};

/// Variants keep their positions, and a new one goes to the end.
#[derive(Serialize, Deserialize)]
pub(crate) enum StoredChange {
    AddCa {
        ca: NodeCa,
        is_first: bool,
    },
    Admit(Box<BareAdmission>),
    AddToken(Digest, JoinToken),
    DeleteToken(Digest),
    Revoke(String),
    Forget(String),
    Replace(Box<Replacement>),
    AddGrantingToken(Digest, JoinToken, NodeRights),
    ReplaceWithId(Box<Replacement>, NodeId),
    ForgetWithId(String, NodeId),
    ReplaceWithContact(Box<Replacement>, NodeId, Contact),
    LinkCa {
        signer_created_ms: u64,
        certificate: Vec<u8>,
    },
    SetGroup(String, Option<Group>),
    ExtendServerChain(Vec<Vec<u8>>),
    NoteMeeting(String, NameConflict),
    NoteRotation(RotationNote),
    /// An admission that fits none of the positional forms.
    AdmitNamed(Named<Box<Admission>>),
}

#[derive(Serialize, Deserialize)]
pub(crate) struct BareAdmission {
    record: Record,
    basis: Basis,
    token: Option<Object>,
    is_name_in_use: bool,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Replacement {
    admission: BareAdmission,
    replaced: Vec<Record>,
    server_cas: Vec<Digest>,
}

impl Admission {
    /// Whether no positional form can hold it, so that servers of 0.9 could not read it.
    pub(crate) fn needs_named_fields(&self) -> bool {
        // Without `..`, so that a new field cannot be forgotten.
        let Self {
            record: _,
            basis: _,
            token: _,
            is_name_in_use: _,
            replaced,
            server_cas,
            node_id,
            contact,
        } = self;
        if server_cas.is_none() {
            return !replaced.is_empty() || node_id.is_some() || contact.is_some();
        }
        contact.is_some() && node_id.is_none()
    }
}

impl From<Box<Admission>> for StoredChange {
    fn from(admission: Box<Admission>) -> Self {
        if admission.needs_named_fields() {
            return Self::AdmitNamed(Named(admission));
        }
        let bare = BareAdmission {
            record: admission.record,
            basis: admission.basis,
            token: admission.token,
            is_name_in_use: admission.is_name_in_use,
        };
        let Some(server_cas) = admission.server_cas else {
            return Self::Admit(Box::new(bare));
        };
        let replacement = Box::new(Replacement {
            admission: bare,
            replaced: admission.replaced,
            server_cas,
        });
        match (admission.node_id, admission.contact) {
            (Some(id), Some(contact)) => Self::ReplaceWithContact(replacement, id, contact),
            (Some(id), None) => Self::ReplaceWithId(replacement, id),
            (None, _) => Self::Replace(replacement),
        }
    }
}

impl From<BareAdmission> for Admission {
    fn from(bare: BareAdmission) -> Self {
        Self {
            token: bare.token,
            is_name_in_use: bare.is_name_in_use,
            server_cas: None,
            ..Self::new(bare.record, bare.basis)
        }
    }
}

impl Replacement {
    fn into_change(self, node_id: Option<NodeId>, contact: Option<Contact>) -> Change {
        Change::from(Admission {
            replaced: self.replaced,
            server_cas: Some(self.server_cas),
            node_id,
            contact,
            ..self.admission.into()
        })
    }
}

impl From<StoredChange> for Change {
    fn from(stored: StoredChange) -> Self {
        use StoredChange as Stored;
        match stored {
            Stored::Admit(bare) => Admission::from(*bare).into(),
            Stored::Replace(replacement) => replacement.into_change(None, None),
            Stored::ReplaceWithId(replacement, id) => replacement.into_change(Some(id), None),
            Stored::ReplaceWithContact(replacement, id, contact) => {
                replacement.into_change(Some(id), Some(contact))
            }
            Stored::AdmitNamed(Named(admission)) => Self::Admit(admission),
            Stored::NoteMeeting(name, conflict) => Self::NoteNameConflict(name, conflict),
            Stored::AddCa { ca, is_first } => Self::AddCa { ca, is_first },
            Stored::LinkCa {
                signer_created_ms,
                certificate,
            } => Self::LinkCa {
                signer_created_ms,
                certificate,
            },
            Stored::AddToken(digest, token) => Self::AddToken(digest, token),
            Stored::AddGrantingToken(digest, token, rights) => {
                Self::AddGrantingToken(digest, token, rights)
            }
            Stored::DeleteToken(digest) => Self::DeleteToken(digest),
            Stored::Revoke(name) => Self::Revoke(name),
            Stored::Forget(name) => Self::Forget(name),
            Stored::ForgetWithId(name, id) => Self::ForgetWithId(name, id),
            Stored::SetGroup(name, group) => Self::SetGroup(name, group),
            Stored::ExtendServerChain(certificates) => Self::ExtendServerChain(certificates),
            Stored::NoteRotation(note) => Self::NoteRotation(note),
        }
    }
}

impl From<Change> for StoredChange {
    fn from(change: Change) -> Self {
        match change {
            Change::Admit(admission) => admission.into(),
            Change::NoteNameConflict(name, conflict) => Self::NoteMeeting(name, conflict),
            Change::AddCa { ca, is_first } => Self::AddCa { ca, is_first },
            Change::LinkCa {
                signer_created_ms,
                certificate,
            } => Self::LinkCa {
                signer_created_ms,
                certificate,
            },
            Change::AddToken(digest, token) => Self::AddToken(digest, token),
            Change::AddGrantingToken(digest, token, rights) => {
                Self::AddGrantingToken(digest, token, rights)
            }
            Change::DeleteToken(digest) => Self::DeleteToken(digest),
            Change::Revoke(name) => Self::Revoke(name),
            Change::Forget(name) => Self::Forget(name),
            Change::ForgetWithId(name, id) => Self::ForgetWithId(name, id),
            Change::SetGroup(name, group) => Self::SetGroup(name, group),
            Change::ExtendServerChain(certificates) => Self::ExtendServerChain(certificates),
            Change::NoteRotation(note) => Self::NoteRotation(note),
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_formats::samples;

    use super::*;
    use crate::codec::read_value;
    use crate::releases::{V0_9, command_since};
    use crate::{Command, EnrolmentCommand};

    /// The position of `AdmitNamed`.
    const NAMED: u8 = 16;

    /// Returns the position of the variant that stores the admission.
    fn round_trip(admission: Admission) -> u8 {
        let change = Change::from(admission);
        let bytes = postcard::to_stdvec(&change).unwrap();
        assert_eq!(read_value::<Change>(&mut &bytes[..]).unwrap(), change);
        let command = Command::Enrolment(EnrolmentCommand {
            now_ms: 0,
            change: change.into(),
        });
        assert_eq!(command_since(&command) > V0_9, bytes[0] == NAMED);
        bytes[0]
    }

    #[test]
    fn admission_has_named_fields_only_if_no_released_form_can_hold_it() {
        let (_, full) = samples::<Admission>().pop_first().unwrap();
        for (fields, variant) in [
            ("", 1),
            ("cas", 6),
            ("cas replaced", 6),
            ("cas id", 8),
            ("cas replaced id", 8),
            ("cas id contact", 10),
            ("cas replaced id contact", 10),
            ("replaced", NAMED),
            ("id", NAMED),
            ("contact", NAMED),
            ("cas contact", NAMED),
        ] {
            let mut admission = full.clone();
            admission.replaced.retain(|_| fields.contains("replaced"));
            admission.server_cas.take_if(|_| !fields.contains("cas"));
            admission.node_id.take_if(|_| !fields.contains("id"));
            admission.contact.take_if(|_| !fields.contains("contact"));
            assert_eq!(round_trip(admission), variant, "{fields}");
        }
    }

    #[test]
    fn named_form_holds_every_variant_of_its_fields() {
        for mut admission in samples::<Admission>().into_values() {
            admission.server_cas = None;
            assert_eq!(round_trip(admission), NAMED);
        }
    }

    #[test]
    fn names_of_the_fields_are_pinned() {
        let (_, mut admission) = samples::<Admission>().pop_first().unwrap();
        admission.node_id = None;
        let bytes = postcard::to_stdvec(&Change::from(admission)).unwrap();
        let (_, json): (u8, String) = postcard::from_bytes(&bytes).unwrap();
        quorate_formats::pin_lines("named-admission", &format!("{json}\n"));
    }
}
