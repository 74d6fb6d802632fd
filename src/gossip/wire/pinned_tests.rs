//! Tests that pin the exact wire format. If one fails, clusters of mixed versions would break.

use quorate_base::types::{Announcement, ClusterId, NodeId, RaftId, Role, ServerRole};

use super::swim::State;
use super::*;
use crate::identity::Identity;
use crate::testing::{announcement_of, key, keys};
use crate::{Conflict, ConflictKind, KeyChange, PeerIdentity};

const CLUSTER: Option<ClusterId> = Some(ClusterId::new(7 << 64));

fn hex(text: &str) -> Vec<u8> {
    data_encoding::HEXLOWER.decode(text.as_bytes()).unwrap()
}

#[track_caller]
fn pinned(bytes: &[u8], expected: &str) {
    assert_eq!(bytes, hex(expected));
}

fn server() -> Announcement {
    let role = Role::Server(ServerRole {
        raft_id: RaftId::new(5),
        rpc_addr: "10.0.0.2:8300".parse().unwrap(),
        expect: Some(3),
        bootstrap: false,
    });
    Announcement {
        cluster: CLUSTER,
        role,
        ..announcement_of("s", 2)
    }
}

fn intent(kind: IntentKind) -> Intent {
    let Identity { node_id, life, .. } = Identity::of(&server(), 4);
    Intent {
        node_id,
        life,
        kind,
    }
}

#[test]
fn broadcast_bytes_are_pinned() {
    let (info, renewal) = (server(), 4);
    pinned(
        &encode_news(&Broadcast::Announced { info, renewal }).unwrap(),
        "00020173036463316401007f0000010205302e312e30018080808080808080800e0105000a000002\
         ec4001030004",
    );
    let kinds = [IntentKind::Forced, IntentKind::Leave, IntentKind::Prune];
    let intents = kinds.map(|kind| encode_news(&Broadcast::Intent(intent(kind))).unwrap());
    pinned(&intents.concat(), "010264040001026404010102640402");
}

#[test]
fn probe_bytes_are_pinned() {
    let (src, dst) = (
        Identity::of(&announcement_of("c", 1), 3),
        Identity::of(&server(), 4),
    );
    let mut bytes = Vec::new();
    for message in [
        swim::Message::Ping(9),
        swim::Message::Ack(9),
        swim::Message::Gossip,
    ] {
        let header = swim::Header {
            src,
            src_incarnation: 6,
            dst,
            message,
        };
        bytes.extend(postcard::to_stdvec(&header).unwrap());
    }
    let update = swim::Member::new(dst, 8, State::Suspect);
    bytes.extend(postcard::to_stdvec(&update).unwrap());
    pinned(
        &bytes,
        "01007f0000010164030602007f000001026404000901007f0000010164030602007f000001026404\
         010901007f0000010164030602007f0000010264040802007f0000010264040801",
    );
}

#[test]
fn bytes_of_every_swim_message_and_state_are_pinned() {
    quorate_formats::pin::<swim::Header>("swim-header");
    quorate_formats::pin::<swim::Member>("swim-member");
}

#[test]
fn message_bytes_are_pinned() {
    let from = Record::alive(announcement_of("c", 1), 3);
    let others = vec![Record {
        incarnation: 6,
        state: State::Down,
        intent: Some(intent(IntentKind::Leave)),
        down_for_s: 9,
        ..Record::alive(server(), 4)
    }];
    let list = Message::List(Box::new(MemberList { from, others }));
    let bytes = list.encode();
    pinned(
        &bytes,
        "01010163036463316401007f0000010105302e312e3000000300000000020173036463316401007f\
         0000010205302e312e30018080808080808080800e0105000a000002ec4001030004060201026404\
         0109",
    );
    let addressed = list.to(Some(NodeId::new(2))).encode();
    pinned(
        addressed.strip_suffix(&bytes[1..]).unwrap(),
        "0500000000000000000000000000000002",
    );
    let short = [
        Message::Own,
        Message::Leaving,
        Message::WrongNode,
        Message::Deferred,
    ];
    pinned(&short.map(|it| it.encode()).concat(), "02040607");
    let conflict = Conflict {
        kind: ConflictKind::NodeName,
        ours: PeerIdentity::from(&server()),
        theirs: PeerIdentity::unknown(announcement_of("c", 1).gossip_addr),
        own: true,
        refused_by: None,
    };
    pinned(
        &Message::Refused(Box::new(conflict)).encode(),
        "0303007f0000010201020101730103646331018080808080808080800e0164007f00000101000000\
         000001",
    );
}

#[tokio::test]
async fn frame_bytes_are_pinned() {
    pinned(
        &Encryption::new(None).wrap(CLUSTER, b"x").unwrap(),
        "51470100000000000000000778",
    );
    let mut out = Vec::new();
    write_message(&mut out, (None, CLUSTER), Side::Caller, b"x")
        .await
        .unwrap();
    for mismatch in [Mismatch::WrongKey, Mismatch::Unencrypted, Mismatch::NoKey] {
        write_mismatch(&mut out, None, mismatch).await.unwrap();
    }
    pinned(
        &out,
        "51470100000000000000000700000000000000008000000178514701020000000000000000000000\
         00000000005147010300000000000000000000000000000000514701040000000000000000000000\
         0000000000",
    );
}

#[tokio::test]
async fn what_version_0_1_encrypted_is_decrypted() {
    let keys = keys(1, &[]);
    let encryption = Encryption::new(Some(keys));
    let datagram = hex(
        "514701010000000000000007feb2d7a2db0083c16766bc62c72587062ce352c5edcaed2a8222431c\
         9c",
    );
    assert_eq!(encryption.open(CLUSTER, &datagram).unwrap().text, b"x");
    let stream = &mut &hex(
        "51470101000000000000000700000000000000008000001d51cbeb019b82e065cfad159c391c5d9d\
         24d1749fc91b7acf30c8eef7d7",
    )[..];
    let header = read_header(stream).await.unwrap();
    let body = read_body(stream, header, encryption.keys(), Side::Listener).await;
    assert_eq!(body.unwrap().text, b"x");
}

#[test]
fn keyring_message_bytes_are_pinned() {
    let (secret, id) = ("01".repeat(32), NodeId::new(2));
    let head = Message::Keyring(id, None).encode();
    pinned(&head, "080200");
    for (n, change) in [KeyChange::Install, KeyChange::Use, KeyChange::Remove]
        .iter()
        .enumerate()
    {
        let request = Message::Keyring(id, Some((change(key(1)), (5, 6))));
        pinned(&request.encode(), &format!("0802010{n}20{secret}0506"));
    }
    let answer = Message::Keys(Ok((keys(1, &[]), (5, 6))));
    pinned(&answer.encode(), &format!("090020{secret}000506"));
    pinned(&Message::Keys(Err("x".to_owned())).encode(), "09010178");
}

#[test]
fn position_bytes_are_pinned() {
    let position = Position {
        vec: [0.0; 8],
        error: 1.0,
        adjustment: -2.0,
        height: 0.5,
    };
    let (bytes, vec) = (position.encode(), "00".repeat(64));
    pinned(
        &bytes,
        &format!("40{vec}000000000000f03f00000000000000c0000000000000e03f"),
    );
    assert_eq!(Position::parse(&bytes), Some(position));
    assert!(parse_news(&bytes).is_err());
    for height in [f64::NAN, f64::INFINITY, 1e9, -1.0] {
        assert_eq!(
            Position::parse(&Position { height, ..position }.encode()),
            None
        );
    }
}
