//! Decodes queries and builds response headers.

use hickory_proto::op::{Edns, Message, Metadata, ResponseCode};
use hickory_proto::rr::rdata::opt::{EdnsCode, EdnsOption};

/// What is wrong with a message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The message isn't a query, and gets no reply. Replying could make two DNS servers answer
    /// each other forever.
    NotAQuery,
    /// The query is rejected, and the client gets this error code.
    Refused(ResponseCode),
}

/// Decodes a query. The counts in its header are checked first, because the decoder allocates
/// memory for as many records as the header claims.
pub(crate) fn read(packet: &[u8]) -> Result<Message, Fault> {
    let &[_, _, flags, _, q0, q1, a0, a1, n0, n1, r0, r1, ..] = packet else {
        return Err(Fault::NotAQuery);
    };
    if flags & IS_RESPONSE != 0 {
        return Err(Fault::NotAQuery);
    }
    if flags & OPCODE != 0 {
        return Err(Fault::Refused(ResponseCode::NotImp));
    }
    let counts = [[q0, q1], [a0, a1], [n0, n1], [r0, r1]].map(u16::from_be_bytes);
    // A query has one question and no answers. A zone transfer (IXFR) query also has one authority
    // record. EDNS and a signature may each add one additional record.
    if !matches!(counts, [1, 0, 0..=1, 0..=2]) {
        return Err(Fault::Refused(ResponseCode::FormErr));
    }
    Message::from_vec(packet).map_err(|_malformed| Fault::Refused(ResponseCode::FormErr))
}

/// Bits of the third byte of the header: QR (this is a response), the opcode, and RD (recursion
/// desired).
const IS_RESPONSE: u8 = 0b1000_0000;
const OPCODE: u8 = 0b0111_1000;
const RECURSION_DESIRED: u8 = 0b0000_0001;

/// Builds a header-only error response, without decoding the query.
pub(crate) fn refusal(packet: &[u8], code: ResponseCode) -> Option<Vec<u8>> {
    let &[id0, id1, flags, ..] = packet else {
        return None;
    };
    let flags = IS_RESPONSE | flags & (OPCODE | RECURSION_DESIRED);
    Some(vec![id0, id1, flags, code.low(), 0, 0, 0, 0, 0, 0, 0, 0])
}

/// Builds an empty response. It includes an EDNS record if the query did, because the client would
/// otherwise conclude that the server doesn't support EDNS.
pub fn answer(request: &Message) -> Message {
    let mut answer = Message::response(request.metadata.id, request.metadata.op_code);
    answer.metadata = Metadata::response_from_request(&request.metadata);
    answer.queries.clone_from(&request.queries);
    answer.edns = request.edns.as_ref().map(|asked| {
        let mut edns = Edns::new();
        edns.set_max_payload(asked.max_payload());
        if let Some(EdnsOption::Subnet(subnet)) = asked.option(EdnsCode::Subnet) {
            // Scope 0 tells caches that the response doesn't depend on the client's subnet.
            let mut subnet = *subnet;
            subnet.set_scope_prefix(0);
            edns.options_mut().insert(EdnsOption::Subnet(subnet));
        }
        edns
    });
    answer
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A header with these flags and counts, and no records.
    fn header(flags: u8, counts: [u8; 4]) -> Vec<u8> {
        let [questions, answers, authorities, additionals] = counts;
        let counts = [0, questions, 0, answers, 0, authorities, 0, additionals];
        [[7, 8, flags, 0].as_slice(), &counts].concat()
    }

    #[test]
    fn non_query_is_ignored() {
        for packet in [vec![], vec![0; 11], header(IS_RESPONSE, [1, 0, 0, 0])] {
            assert_eq!(read(&packet), Err(Fault::NotAQuery), "{packet:?}");
        }
    }

    #[test]
    fn other_opcode_is_not_implemented() {
        let update = header(5 << 3, [1, 0, 0, 0]);
        assert_eq!(read(&update), Err(Fault::Refused(ResponseCode::NotImp)));
    }

    #[test]
    fn bad_counts_or_truncation_are_form_error() {
        for counts in [
            [0, 0, 0, 0],
            [2, 0, 0, 0],
            [1, 1, 0, 0],
            [1, 0, 0, 3],
            [1; 4],
            [1, 0, 0, 0],
        ] {
            let malformed = Err(Fault::Refused(ResponseCode::FormErr));
            assert_eq!(read(&header(0, counts)), malformed, "{counts:?}");
        }
    }

    #[test]
    fn error_response_keeps_query_id() {
        let packet = header(RECURSION_DESIRED, [1, 0, 0, 0]);
        let refusal = refusal(&packet, ResponseCode::ServFail).unwrap();
        let refusal = Message::from_vec(&refusal).unwrap();
        assert_eq!(refusal.metadata.id, 0x0708);
        assert_eq!(refusal.metadata.response_code, ResponseCode::ServFail);
        assert!(refusal.metadata.recursion_desired);
    }
}
