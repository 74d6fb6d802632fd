//! Converts the state in a Consul snapshot to Quorate's.
//!
//! Most records have the fields of Consul's API, so the API's parsers read them. An entry of the
//! catalog that Quorate cannot store is left out and reported. A key, a session or an ACL object is
//! never left out: the whole snapshot is refused instead.

use std::io::{self, BufRead};
use std::time::Duration;

use bytes::Bytes;
use quorate_base::acl::Kind;
use quorate_base::types::{Health, Loose, duration};
use quorate_state::{Import, KvEntry, NodeInfo, OnKey, PreparedQuery, RowIndexes, State};
use rmpv::Value;

use super::records::{self, bytes, field, invalid, json};
use super::report::Report;
use crate::json::autopilot::AutopilotConfigJson;
use crate::json::catalog_body::{check_of, node_of, service_of, session};
use crate::v1::coordinate::CoordinateJson;

/// The first byte of Consul's state: a msgpack map with one entry.
pub(super) const FIRST_BYTE: u8 = 0x81;

/// The type of the records that hold keys.
const KEY: u8 = 2;

/// Why a record cannot be imported.
pub(super) type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

/// Reads a whole `state.bin`. With `on_key`, the keys go there, and the state has none.
///
/// # Errors
/// `InvalidData` if it is damaged or cannot be imported, and any error of `from`.
pub(super) fn read(
    from: &mut impl BufRead,
    mut on_key: Option<&mut OnKey<'_>>,
) -> io::Result<(State, Report)> {
    let last_index = field(&records::value(from)?, "LastIndex").as_u64();
    let mut reader = Reader {
        last_index: last_index.ok_or_else(|| invalid("its header has no LastIndex"))?,
        import: Import::default(),
        report: Report::default(),
    };
    while let Some((kind, record)) = records::next(from)? {
        let unusable = |error| invalid(format!("record of type {kind}: {error}"));
        if kind != KEY {
            reader.add(kind, &record).map_err(unusable)?;
            continue;
        }
        let entry = reader.key(&record).map_err(unusable)?;
        match &mut on_key {
            Some(on_key) => on_key(entry)?,
            None => reader.import.key(&entry),
        }
    }
    reader.import.mark_clients().map_err(invalid)?;
    let state = reader.import.finish(reader.last_index);
    let state = state.map_err(invalid)?;
    super::acl::report_selectors(&state, &mut reader.report);
    Ok((state, reader.report))
}

pub(super) struct Reader {
    pub(super) import: Import,
    pub(super) report: Report,
    last_index: u64,
}

impl Reader {
    /// The numbers are Consul's message types, which never change.
    fn add(&mut self, kind: u8, record: &Value) -> Outcome {
        let name = |name| text(record, name);
        match kind {
            0 => self.registration(record)?,
            3 => self.session(record)?,
            6 => self.coordinates(record)?,
            7 => self.query(record)?,
            9 => self.autopilot(record)?,
            16 if name("Key") == "acl-token-bootstrap" => {
                self.import.close_acl_bootstrap(number(record, "Value")?);
            }
            // Tombstones and the indexes of tables. After a restore, all queries report a higher index.
            5 => self.last_index = self.last_index.max(number(record, "ModifyIndex")?),
            16 => self.last_index = self.last_index.max(number(record, "Value")?),
            4 => return Err("it has legacy ACLs; migrate them in Consul first".into()),
            11 => self
                .import
                .close_acl_bootstrap(number(record, "ModifyIndex")?),
            17 => self.acl(Kind::Token, record)?,
            19 => self.acl(Kind::Policy, record)?,
            23 => self.acl(Kind::Role, record)?,
            25 => self.acl(Kind::BindingRule, record)?,
            27 => self.acl(Kind::AuthMethod, record)?,
            12 => {
                let (from, to) = (name("SourceName"), name("DestinationName"));
                self.report
                    .dropped("intentions", &format!("{from} => {to}"));
            }
            13..=15 => self.report.dropped("records of the mesh CA", ""),
            22 => {
                let (kind, name) = records::config_entry(record).unwrap_or_default();
                let line = format!("{kind} {name}");
                self.report.dropped("config entries", &line);
            }
            35 => self.report.dropped("peerings", &name("Name")),
            38 | 40 => self
                .report
                .dropped("trust bundles and secrets of peers", ""),
            42 => self.report.dropped("resources", ""),
            // Consul's bookkeeping: unfinished writes, federation, system metadata, virtual IPs.
            29..=34 | 43 => {}
            _ => return Err("the type is from Consul Enterprise, or from a newer Consul".into()),
        }
        Ok(())
    }

    /// The indexes of a record. Old versions of Consul store none for nodes.
    pub(super) fn indexes(&mut self, record: &Value) -> RowIndexes {
        let index = |name| field(record, name).as_u64().unwrap_or_default().max(1);
        let (created, modified) = (index("CreateIndex"), index("ModifyIndex"));
        self.last_index = self.last_index.max(created).max(modified);
        (created, modified)
    }

    /// Imports the lock of a key, and returns the key.
    fn key(&mut self, record: &Value) -> Outcome<KvEntry> {
        let Some(key) = field(record, "Key").as_str() else {
            let key = text(record, "Key");
            return Err(format!("the key {key:?} is not UTF-8; rename it in Consul").into());
        };
        let value = field(record, "Value");
        if !value.is_nil() && value.as_slice().is_none() {
            return Err(format!("the value of the key {key:?} is not a string").into());
        }
        let session = Some(text(record, "Session")).filter(|id| !id.is_empty());
        let (create_index, modify_index) = self.indexes(record);
        let session = session.as_deref().map(str::parse).transpose()?;
        self.import.lock(key, session, number(record, "LockIndex")?);
        self.report.imported("keys");
        if session.is_some() {
            self.report.imported("locks");
        }
        Ok(KvEntry {
            key: key.to_owned(),
            value: Bytes::copy_from_slice(bytes(value)),
            flags: number(record, "Flags")?,
            create_index,
            modify_index,
        })
    }

    fn session(&mut self, record: &Value) -> Outcome {
        let mut body = json(record);
        // The API has defaults for these fields, and reads a small delay as seconds.
        let fields = body.as_object_mut().ok_or("it is not a map")?;
        fields
            .entry("NodeChecks")
            .or_insert(serde_json::Value::Null);
        let delay = fields.remove("LockDelay");
        let id = text(record, "ID").parse()?;
        let mut session = session(Loose::new(body)?, Some(""), id)?;
        let delay = delay.as_ref().and_then(duration::from_json);
        session.lock_delay = delay.unwrap_or(Duration::ZERO);
        let at = self.indexes(record);
        if !self.import.session(&session, at) {
            let node = &session.node;
            let line = format!("{:?}: its node {node:?} is missing", session.name);
            self.report.different("sessions", &line);
        }
        self.report.imported("sessions");
        Ok(())
    }

    /// A node, which is repeated with each of its services and checks.
    fn registration(&mut self, record: &Value) -> Outcome {
        let (service, check) = (field(record, "Service"), field(record, "Check"));
        let mut name = format!("{:?}", text(record, "Node"));
        let node = self.node(record);
        let (kind, added) = if !service.is_nil() {
            name = format!("{:?} on {name}", text(service, "ID"));
            let added = node.and_then(|node| self.service(&node, service, &name));
            ("service instances", added)
        } else if !check.is_nil() {
            name = format!("{:?} on {name}", text(check, "CheckID"));
            let added = node.and_then(|node| self.check(&node, check, &name));
            ("checks", added)
        } else if record.is_map() {
            ("nodes", node.map(drop))
        } else {
            return Err("it is not a map".into());
        };
        if let Err(error) = added {
            self.report.dropped(kind, &format!("{name}: {error}"));
        }
        Ok(())
    }

    fn node(&mut self, record: &Value) -> Outcome<NodeInfo> {
        let peer = text(record, "PeerName");
        if !peer.is_empty() {
            return Err(format!("it belongs to the peer {peer:?}").into());
        }
        let node = node_of(&mut loose(record)?, "NodeMeta", "", false)?;
        let at = self.indexes(record);
        if self.import.node(&node, at)? {
            self.report.imported("nodes");
        }
        Ok(node)
    }

    fn service(&mut self, node: &NodeInfo, record: &Value, name: &str) -> Outcome {
        let service = service_of(&mut loose(record)?)?;
        let at = self.indexes(record);
        self.import.service(node, &service, at);
        self.report.imported("service instances");
        if !matches!(service.kind.as_str(), "" | "typical") {
            let line = format!("{name}: no service mesh configures this {}", service.kind);
            self.report.different("service instances", &line);
        }
        Ok(())
    }

    fn check(&mut self, node: &NodeInfo, record: &Value, name: &str) -> Outcome {
        let mut body = loose(record)?;
        let status = body.text("Status")?;
        let (_, mut check) = check_of(&mut body)?;
        check.kind = text(record, "Type");
        // Consul stores any text, and treats an unknown one as neither passing nor critical.
        let is_other = check.set_status(&status).is_err();
        if is_other {
            check.status = Health::Warning;
        }
        let at = self.indexes(record);
        self.import.check(node, &check, at)?;
        self.report.imported("checks");
        if is_other {
            let line = format!("{name}: the status {status:?} became \"warning\"");
            self.report.different("checks", &line);
        }
        if !text(field(record, "Definition"), "SessionName").is_empty() {
            let line = format!("{name}: it does not follow its SessionName");
            self.report.different("checks", &line);
        }
        Ok(())
    }

    fn coordinates(&mut self, record: &Value) -> Outcome {
        for row in record.as_array().into_iter().flatten() {
            let given: CoordinateJson = serde_json::from_value(json(field(row, "Coord")))?;
            if self.import.coordinate(&text(row, "Node"), &(&given).into()) {
                self.report.imported("coordinates");
            }
        }
        Ok(())
    }

    fn query(&mut self, record: &Value) -> Outcome {
        let mut query = PreparedQuery::parse(&mut loose(record)?)?;
        (query.create_index, query.modify_index) = self.indexes(record);
        let invalid = query.validate().err();
        let invalid = invalid.map(|why| format!("correct it, or its lookups may fail: {why}"));
        if let Some(why) = invalid.as_deref().or_else(|| query.unsupported()) {
            let line = format!("{:?}: {why}", query.name);
            self.report.different("prepared queries", &line);
        }
        self.import.query(query);
        self.report.imported("prepared queries");
        Ok(())
    }

    fn autopilot(&mut self, record: &Value) -> Outcome {
        let config: AutopilotConfigJson = serde_json::from_value(json(record))?;
        let at = self.indexes(record);
        self.import.autopilot(&config.into(), at);
        self.report.imported("settings of autopilot");
        Ok(())
    }
}

pub(super) fn loose(record: &Value) -> Outcome<Loose> {
    Ok(Loose::new(json(record))?)
}

/// A string field; empty if it is missing.
pub(super) fn text(record: &Value, name: &str) -> String {
    String::from_utf8_lossy(bytes(field(record, name))).into_owned()
}

/// An integer field; 0 if it is missing.
fn number(record: &Value, name: &str) -> Outcome<u64> {
    let value = field(record, name);
    let number = value.as_u64().or_else(|| value.is_nil().then_some(0));
    Ok(number.ok_or_else(|| format!("{name} is not an unsigned integer"))?)
}
