//! Encodes a response, and leaves out the records that don't fit.

use std::collections::HashSet;

use hickory_proto::ProtoError;
use hickory_proto::op::Message;
use hickory_proto::rr::{Name, RData, Record, RecordType};
use hickory_proto::serialize::binary::{BinEncodable as _, BinEncoder, NameEncoding};
use quorate_config::DnsConfig;

use super::Transport;

/// Maximum size of a UDP response, in bytes, if the client advertises no EDNS size (RFC 1035,
/// 4.2.1).
const UDP_BYTES: u16 = 512;
/// Maximum UDP payload: 65,535 bytes minus the largest IP header and the UDP header.
const UDP_BYTES_MAX: u16 = 65_535 - 68;
/// Upper bound for the `udp_answer_limit` setting, as in Consul. That setting limits the number of
/// answer records in a UDP response if the client does not use EDNS.
const UDP_ANSWERS_MAX: usize = 8;
/// The size of the smallest record, in bytes. That is an A record: compressed name, type, class,
/// TTL, data length and IPv4 address.
const RECORD_BYTES_MIN: usize = 16;
/// The TC bit, in the third byte of the header: the response is truncated.
const IS_TRUNCATED: u8 = 0b10;

/// Limits on the size of a response and on its number of answer records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Limits {
    pub(super) bytes: u16,
    pub(super) answers: usize,
}

impl Limits {
    /// The limits for one client. `payload` is the EDNS payload size that the client advertised.
    pub(super) fn new(transport: Transport, payload: Option<u16>, settings: &DnsConfig) -> Self {
        let bytes = match transport {
            Transport::Tcp => u16::MAX,
            Transport::Udp => payload.unwrap_or(0).clamp(UDP_BYTES, UDP_BYTES_MAX),
        };
        let answers = if bytes == UDP_BYTES {
            settings.udp_answer_limit.min(UDP_ANSWERS_MAX)
        } else {
            usize::from(bytes) / RECORD_BYTES_MIN
        };
        Self { bytes, answers }
    }
}

/// Encodes a response with as many records as fit. The first record is sent even if it exceeds the
/// size limit, as in Consul, because many clients accept larger responses than they advertise.
///
/// # Errors
/// A record that cannot be encoded.
pub(super) fn write(
    message: &mut Message,
    limits: Limits,
    settings: &DnsConfig,
) -> Result<Vec<u8>, ProtoError> {
    let is_compressed = !settings.disable_compression;
    let whole = message.answers.len();
    // Aliases do not count, because they are useless without an address at their end.
    let is_alias = |it: &&Record| matches!(it.record_type(), RecordType::CNAME | RecordType::DNAME);
    let aliases = message.answers.iter().take_while(is_alias).count();
    let most = limits.answers.saturating_add(aliases);
    if whole > most {
        message.answers.truncate(most);
        drop_unneeded(message);
    }
    let mut written = match encode(message, limits.bytes, is_compressed)? {
        Some(written) => written,
        None => write_part(message, limits.bytes, is_compressed)?,
    };
    if (settings.enable_truncate || (1..=aliases).contains(&message.answers.len()))
        && message.answers.len() < whole
        && let Some(flags) = written.get_mut(2)
    {
        *flags |= IS_TRUNCATED;
    }
    Ok(written)
}

/// Encodes a response that is too large to send in full. Uses binary search to find how many answer
/// records fit, and drops the rest.
fn write_part(
    message: &mut Message,
    bytes: u16,
    is_compressed: bool,
) -> Result<Vec<u8>, ProtoError> {
    message.authorities.clear();
    let answers = std::mem::take(&mut message.answers);
    let mut additionals = std::mem::take(&mut message.additionals);
    // Drop the TXT records (node metadata) first, so that they take no space from answer records.
    additionals.retain(|record| !matches!(record.data, RData::TXT(_)));
    let keep = |message: &mut Message, count: usize| {
        message.answers = answers.iter().take(count).cloned().collect();
        message.additionals.clone_from(&additionals);
        drop_unneeded(message);
    };
    let (mut fitting, mut above) = (0, answers.len() + 1);
    let mut best = None;
    while above - fitting > 1 {
        let middle = usize::midpoint(fitting, above);
        keep(message, middle);
        match encode(message, bytes, is_compressed)? {
            Some(written) => (fitting, best) = (middle, Some(written)),
            None => above = middle,
        }
    }
    keep(message, fitting.max(1));
    if let Some(best) = best {
        Ok(best)
    } else {
        message.additionals.clear();
        Ok(encode(message, u16::MAX, is_compressed)?.unwrap_or_default())
    }
}

/// Encodes a message. Returns `None` if it does not fit in `max_bytes`.
fn encode(
    message: &Message,
    max_bytes: u16,
    is_compressed: bool,
) -> Result<Option<Vec<u8>>, ProtoError> {
    let mut bytes = Vec::with_capacity(usize::from(UDP_BYTES));
    let mut encoder = BinEncoder::new(&mut bytes);
    encoder.set_max_size(max_bytes);
    if !is_compressed {
        encoder.set_name_encoding(NameEncoding::Uncompressed);
    }
    message.emit(&mut encoder)?;
    // The encoder drops records that don't fit, and sets the TC (truncated) bit if it dropped any.
    let is_whole = bytes.get(2).is_some_and(|flags| flags & IS_TRUNCATED == 0);
    Ok(is_whole.then_some(bytes))
}

/// Removes the additional records that no remaining answer record refers to.
fn drop_unneeded(message: &mut Message) {
    let mut needed: HashSet<Name> = HashSet::new();
    for record in message.answers.iter().chain(&message.additionals) {
        match &record.data {
            RData::SRV(data) => needed.insert(data.target.clone()),
            RData::NS(data) => needed.insert(data.0.clone()),
            // Follow CNAME chains: if an alias is needed, so is its target.
            RData::CNAME(data) if needed.contains(&record.name) => needed.insert(data.0.clone()),
            _ => false,
        };
    }
    message
        .additionals
        .retain(|record| needed.contains(&record.name));
}

#[cfg(test)]
mod tests {
    use hickory_proto::op::{OpCode, Query};
    use hickory_proto::rr::rdata::{A, CNAME, SRV};

    use super::*;

    fn settings(hcl: &str) -> DnsConfig {
        quorate_config::testing::dev_config(&[&format!("--hcl={hcl}")]).dns
    }

    fn name(text: &str) -> Name {
        Name::from_ascii(text).unwrap()
    }

    fn address(owner: &str, last: u8) -> Record {
        Record::from_rdata(name(owner), 0, RData::A(A::new(10, 0, 0, last)))
    }

    fn answer(kind: RecordType, answers: Vec<Record>) -> Message {
        let mut message = Message::response(7, OpCode::Query);
        message.add_query(Query::query(name("web.service.consul."), kind));
        message.answers = answers;
        message
    }

    fn written(mut message: Message, limits: Limits, settings: &DnsConfig) -> (usize, Message) {
        let bytes = write(&mut message, limits, settings).unwrap();
        (bytes.len(), Message::from_vec(&bytes).unwrap())
    }

    #[test]
    fn udp_without_edns_limits_answers() {
        let settings = settings("");
        let limits = |payload| Limits::new(Transport::Udp, payload, &settings);
        assert_eq!((limits(None).bytes, limits(None).answers), (512, 3));
        assert_eq!(limits(Some(100)), limits(None));
        assert_eq!(
            (limits(Some(4_096)).bytes, limits(Some(4_096)).answers),
            (4_096, 256)
        );
        let many = DnsConfig {
            udp_answer_limit: 100,
            ..settings
        };
        assert_eq!(Limits::new(Transport::Udp, None, &many).answers, 8);
    }

    #[test]
    fn response_fits_client_payload_size() {
        let settings = settings("dns_config { enable_truncate = true }");
        let addresses = || (1..=200).map(|last| address("web.service.consul.", last));
        for bytes in [512, 1_232, 1_233, 4_096] {
            let limits = Limits {
                bytes,
                answers: 1_000,
            };
            let (length, message) = written(
                answer(RecordType::A, addresses().collect()),
                limits,
                &settings,
            );
            let bytes = usize::from(bytes);
            assert!(length <= bytes && length + 16 > bytes || message.answers.len() == 200);
            assert_eq!(message.metadata.truncation, message.answers.len() < 200);
        }
    }

    #[test]
    fn truncation_drops_matching_additional_records() {
        let settings = settings("");
        let target = |last: u8| format!("n{last}.node.dc1.consul.");
        let srv = |last| {
            let data = SRV::new(1, 1, 80, name(&target(last)));
            Record::from_rdata(name("web.service.consul."), 0, RData::SRV(data))
        };
        let mut message = answer(RecordType::SRV, (1..=9).map(srv).collect());
        message.additionals = (1..=9).map(|last| address(&target(last), last)).collect();
        let (_, message) = written(
            message,
            Limits::new(Transport::Udp, None, &settings),
            &settings,
        );
        assert_eq!((message.answers.len(), message.additionals.len()), (3, 3));
        assert!(!message.metadata.truncation);
    }

    #[test]
    fn compression_can_be_disabled() {
        let limits = Limits {
            bytes: 512,
            answers: 8,
        };
        let addresses = || {
            vec![
                address("web.service.consul.", 1),
                address("web.service.consul.", 2),
            ]
        };
        let length = |text| written(answer(RecordType::A, addresses()), limits, &settings(text)).0;
        let in_full = length("dns_config { disable_compression = true }");
        assert_eq!(
            in_full,
            length("") + 2 * ("web.service.consul.".len() + 1 - 2)
        );
    }

    #[test]
    fn single_oversized_answer_is_sent() {
        let text = hickory_proto::rr::rdata::TXT::try_new([[b'x'; 255]; 3].into_iter()).unwrap();
        let record = Record::from_rdata(name("s1.node.consul."), 0, RData::TXT(text));
        let limits = Limits::new(Transport::Udp, None, &settings(""));
        let (length, message) =
            written(answer(RecordType::TXT, vec![record]), limits, &settings(""));
        assert!(length > 512);
        assert_eq!(message.answers.len(), 1);
    }

    #[test]
    fn chain_of_aliases_ends_in_an_address_or_is_marked_as_truncated() {
        let settings = settings("");
        for (aliases, addresses, is_truncated) in [(3, 3, false), (9, 0, true)] {
            let host = |n: usize| format!("{}.test.", n.to_string().repeat(60));
            let alias = |n| {
                let target = RData::CNAME(CNAME(name(&host(n + 1))));
                Record::from_rdata(name(&host(n)), 0, target)
            };
            let ends = (1..=5).map(|last| address(&host(aliases), last));
            let whole = answer(RecordType::A, (0..aliases).map(alias).chain(ends).collect());
            let limits = Limits::new(Transport::Udp, None, &settings);
            let (_, message) = written(whole, limits, &settings);
            let kinds = message.answers.iter().map(Record::record_type);
            assert_eq!(kinds.filter(|it| *it == RecordType::A).count(), addresses);
            assert_eq!(message.metadata.truncation, is_truncated);
        }
    }
}
