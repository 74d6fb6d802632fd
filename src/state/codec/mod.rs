//! Writes the state to a stream and reads it back, for raft's snapshots and for backups.
//!
//! The state is stored as sections, one per table, each in postcard. A [`Layout`] says which
//! sections follow: the tagged layout starts with the tags of its sections, and older files have
//! fixed lists.
//!
//! To store a new table, add it to `sections!` and to no fixed list. Never change the encoding of a
//! released section; add a section beside it. Give its rows [named fields](quorate_base::types::Named), so that
//! they can grow.

mod enrolled_nodes;
mod enrolment_change;
mod stream;

use std::io::{self, BufRead, Write};

use super::State;
pub(crate) use enrolment_change::StoredChange;
pub use stream::{read_value, write_value};

/// What a section holds: the table itself, or its conversion to the stored type.
macro_rules! stored {
    ($table:expr) => {
        &$table
    };
    ($table:expr, $stored:ty) => {
        &<$stored>::of(&$table)
    };
}

/// The reverse of `stored!`.
macro_rules! load {
    ($value:expr, $table:expr) => {
        $table = $value
    };
    ($value:expr, $table:expr, $stored:ty) => {
        <$stored>::load_into($value, &mut $table)
    };
}

/// Defines [`Section`] from lines of `Name = "tag" => field of the state`. A line ends with `as Type` if the
/// field is stored in another form.
macro_rules! sections {
    ($($name:ident = $tag:literal => $($field:ident).+ $(as $stored:ty)?,)+) => {
        /// A part of the state that is stored under its own tag.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Section {
            $($name,)+
        }

        impl Section {
            const ALL: &[Self] = &[$(Self::$name,)+];

            const fn tag(self) -> &'static str {
                match self {
                    $(Self::$name => $tag,)+
                }
            }

            /// Whether leaving this section out would lose data.
            pub fn is_used(self, state: &State) -> bool {
                let empty = State::default();
                match self {
                    $(Self::$name => {
                        stored!(state.$($field).+ $(, $stored)?) != stored!(empty.$($field).+ $(, $stored)?)
                    })+
                }
            }

            pub(crate) fn write(self, state: &State, to: &mut impl Write) -> io::Result<()> {
                match self {
                    $(Self::$name => write_value(stored!(state.$($field).+ $(, $stored)?), to),)+
                }
            }

            pub(crate) fn read(self, state: &mut State, from: &mut impl BufRead) -> Result<(), DecodeError> {
                match self {
                    $(Self::$name => load!(read_value(from)?, state.$($field).+ $(, $stored)?),)+
                }
                Ok(())
            }
        }
    };
}

sections! {
    Kv = "kv" => kv,
    Nodes = "nodes" => nodes,
    Removals = "removals" => removals,
    Autopilot = "autopilot" => autopilot,
    Catalog = "catalog" => tables.catalog,
    Sessions = "sessions" => tables.sessions,
    Locks = "locks" => tables.locks,
    Coordinates = "coordinates" => tables.coordinates,
    Events = "events" => tables.events,
    Restores = "restores" => tables.restores,
    Acls = "acls" => acls,
    Enrolment = "enrolment" => enrolment as enrolled_nodes::Core,
    Prepared = "prepared-queries" => prepared,
    // After `Acls`, whose section replaces the whole table.
    AclSource = "acl-source" => acls.source,
    GivenCas = "given-cas" => enrolment as enrolled_nodes::GivenCas,
    Granted = "granted" => enrolment as enrolled_nodes::Granted,
    AclLineage = "acl-lineage" => acls.lineage,
    Limits = "limits" => limits,
    EnrolledIds = "enrolled-ids" => enrolment as enrolled_nodes::EnrolledIds,
    Version = "cluster-version" => version,
    Contacts = "contacts" => enrolment as enrolled_nodes::Contacts,
    CaLinks = "ca-links" => ca_links,
    Groups = "groups" => groups,
    ServerChain = "server-chain" => server_chain,
    NameConflicts = "namesakes" => enrolment as enrolled_nodes::NameConflicts,
    Losses = "losses" => losses,
}

/// Why a stored state cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    #[error(transparent)]
    Io(io::Error),
    #[error("its format is unknown; it may have been saved by a newer version of Quorate")]
    Foreign,
    #[error("it has the unknown section {0:?}; use the version of Quorate that wrote it")]
    UnknownSection(String),
    #[error("its state is invalid: {0}")]
    Invalid(String),
    #[error("it was saved by Consul, and cannot be imported: {0}")]
    Unconvertible(String),
}

/// Which sections a stream holds, and in which order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Layout {
    /// These sections, without tags.
    Fixed(&'static [Section]),
    /// A list of tags, then those sections. Unused sections are left out. The tags come first so
    /// that a reader can refuse an unknown one after a few bytes.
    Tagged,
}

impl Layout {
    /// The version of the snapshots that are written, whose layout is tagged.
    pub const SNAPSHOT_VERSION: u8 = 5;
    /// The same for backups.
    pub(super) const BACKUP_VERSION: u8 = 2;

    /// The layouts of raft's snapshots, from version 1.
    pub const SNAPSHOTS: &[Self] = {
        use Section::{
            Autopilot, Catalog, Coordinates, Events, Kv, Locks, Nodes, Removals, Restores, Sessions,
        };
        &[
            Self::Fixed(&[Kv, Nodes]),
            Self::Fixed(&[Kv, Nodes, Removals]),
            Self::Fixed(&[Kv, Nodes, Removals, Autopilot]),
            Self::Fixed(&[
                Kv,
                Nodes,
                Removals,
                Autopilot,
                Catalog,
                Sessions,
                Locks,
                Coordinates,
                Events,
                Restores,
            ]),
            Self::Tagged,
        ]
    };

    /// The layouts of backups, from version 1.
    pub(super) const BACKUPS: &[Self] = {
        use Section::{
            Autopilot, Catalog, Coordinates, Events, Kv, Locks, Nodes, Restores, Sessions,
        };
        &[
            Self::Fixed(&[
                Kv,
                Nodes,
                Autopilot,
                Catalog,
                Sessions,
                Locks,
                Coordinates,
                Events,
                Restores,
            ]),
            Self::Tagged,
        ]
    };

    /// Returns the layout of a version, if this build knows it.
    pub fn of(versions: &[Self], version: u16) -> Option<Self> {
        versions.get(usize::from(version).checked_sub(1)?).copied()
    }

    /// Writes the state in many small pieces, so `to` should be buffered.
    pub fn write(self, state: &State, to: &mut impl Write) -> io::Result<()> {
        let mut sections = self.write_head(state, to)?.into_iter();
        sections.try_for_each(|section| section.write(state, to))
    }

    /// Writes what precedes the sections, and returns those.
    pub(crate) fn write_head(self, state: &State, to: &mut impl Write) -> io::Result<Vec<Section>> {
        match self {
            Self::Fixed(sections) => Ok(sections.to_vec()),
            Self::Tagged => {
                let sections = used(state);
                let tags: Vec<&str> = sections.iter().map(|section| section.tag()).collect();
                write_value(&tags, to).map(|()| sections)
            }
        }
    }

    /// Reads what [`Self::write`] wrote, and nothing after it.
    pub fn read(self, from: &mut impl BufRead) -> Result<State, DecodeError> {
        let mut state = State::default();
        for section in self.read_head(from)? {
            section.read(&mut state, from)?;
        }
        Ok(state)
    }

    /// Reads what precedes the sections, and returns those.
    pub(crate) fn read_head(self, from: &mut impl BufRead) -> Result<Vec<Section>, DecodeError> {
        match self {
            Self::Fixed(sections) => Ok(sections.to_vec()),
            Self::Tagged => read_tags(from),
        }
    }
}

fn used(state: &State) -> Vec<Section> {
    let all = Section::ALL.iter().copied();
    all.filter(|section| section.is_used(state)).collect()
}

fn read_tags(from: &mut impl BufRead) -> Result<Vec<Section>, DecodeError> {
    let mut sections = Vec::new();
    for _ in 0..read_value::<usize>(from)? {
        let tag: String = read_value(from)?;
        let Some(section) = Section::ALL.iter().find(|section| section.tag() == tag) else {
            return Err(DecodeError::UnknownSection(tag.chars().take(64).collect()));
        };
        if sections.contains(section) {
            return Err(DecodeError::Invalid(format!("section {tag} occurs twice")));
        }
        sections.push(*section);
    }
    Ok(sections)
}

#[cfg(test)]
mod tests {
    use quorate_formats::samples;

    use super::*;
    use crate::{Autopilot, Removals, Tables};

    /// States in which every section is used.
    fn states() -> impl Iterator<Item = State> {
        let (_, core) = samples::<State>().pop_first().unwrap();
        let (_, removals) = samples::<Removals>().pop_first().unwrap();
        let (_, autopilot) = samples::<Autopilot>().pop_first().unwrap();
        let core = core.with_removals(removals).with_autopilot(autopilot);
        let tables = samples::<Tables>().into_values();
        tables.map(move |tables| core.clone().with_tables(tables))
    }

    fn encode(layout: Layout, state: &State) -> Vec<u8> {
        let mut bytes = Vec::new();
        layout.write(state, &mut bytes).unwrap();
        bytes
    }

    #[test]
    fn fixed_layouts_have_the_released_bytes() {
        for it in states() {
            let core = (&it.kv, &it.nodes);
            let snapshot = (core, it.removals(), it.autopilot(), it.tables());
            let snapshot = postcard::to_allocvec(&snapshot).unwrap();
            assert_eq!(encode(Layout::SNAPSHOTS[3], &it), snapshot);
            assert_eq!(Layout::SNAPSHOTS[3].read(&mut &snapshot[..]).unwrap(), it);
            let backup = postcard::to_allocvec(&(core, it.autopilot(), it.tables())).unwrap();
            assert_eq!(encode(Layout::BACKUPS[0], &it), backup);
        }
    }

    #[test]
    fn written_versions_are_tagged_and_read_back() {
        let layout = Layout::of(Layout::BACKUPS, Layout::BACKUP_VERSION.into()).unwrap();
        let of_snapshots = Layout::of(Layout::SNAPSHOTS, Layout::SNAPSHOT_VERSION.into());
        assert_eq!(of_snapshots, Some(layout));
        for state in states() {
            let bytes = encode(layout, &state);
            assert!(bytes.starts_with(b"\x0a\x02kv\x05nodes\x08removals\x09autopilot"));
            // A tiny buffer makes values span refills.
            let mut from = io::BufReader::with_capacity(2, &bytes[..]);
            assert_eq!(layout.read(&mut from).unwrap(), state);
        }
    }

    #[test]
    fn unknown_or_repeated_section_is_an_error() {
        let error = |tags: &[&str]| {
            let bytes = postcard::to_allocvec(tags).unwrap();
            let read = Layout::Tagged.read(&mut &bytes[..]);
            read.unwrap_err().to_string()
        };
        assert!(error(&["kv", "acl"]).contains("unknown section \"acl\""));
        assert!(error(&["kv", "kv"]).contains("kv occurs twice"));
    }
}
