//! Ids are generated once and never for an existing log, and the generation never decreases.

use super::*;

#[test]
fn ids_are_stable_and_unique_per_directory() {
    let lives = |dir: &Path| {
        let open = DataDir::open(Location::real(dir)).unwrap();
        let node_id = open.node_id(None).unwrap();
        let known = open.known_raft_id().unwrap();
        (
            node_id,
            known.unwrap_or_else(|| open.new_raft_id().unwrap()),
        )
    };
    let ((_r1, one), (_r2, two)) = (fresh(), fresh());
    let first = lives(&one);
    assert_eq!(lives(&one), first);
    let other = lives(&two);
    assert_ne!(other.0, first.0);
    assert_ne!(other.1, first.1);
}

#[test]
fn node_id_file_is_compatible_with_consul() {
    let (_root, dir) = fresh();
    let id = DataDir::open(Location::real(&dir))
        .unwrap()
        .node_id(None)
        .unwrap();
    let text = fs::read_to_string(dir.join("node-id")).unwrap();
    assert_eq!(text, id.to_string());
    fs::write(
        dir.join("node-id"),
        "8A0C4F7E-1111-2222-3333-444455556666\n",
    )
    .unwrap();
    let id = DataDir::open(Location::real(&dir))
        .unwrap()
        .node_id(None)
        .unwrap();
    assert_eq!(id.to_string(), "8a0c4f7e-1111-2222-3333-444455556666");
}

#[test]
fn configured_node_id_wins_and_is_not_written() {
    let (_root, dir) = fresh();
    let open = DataDir::open(Location::real(&dir)).unwrap();
    let minted = open.node_id(None).unwrap();
    let configured = NodeId::new(5);
    assert_eq!(open.node_id(Some(configured)).unwrap(), configured);
    assert_eq!(open.node_id(None).unwrap(), minted);
}

#[test]
fn log_without_raft_id_is_error() {
    let (_root, dir) = fresh();
    let open = DataDir::open(Location::real(&dir)).unwrap();
    fs::create_dir_all(dir.join("raft")).unwrap();
    open.check_no_raft_data().unwrap();
    let id = open.new_raft_id().unwrap();
    fs::write(dir.join("raft/log"), "x").unwrap();
    assert_eq!(open.known_raft_id().unwrap(), Some(id));
    fs::remove_file(dir.join("raft-id")).unwrap();
    assert_eq!(open.known_raft_id().unwrap(), None);
    let error = open.check_no_raft_data().unwrap_err();
    assert!(matches!(error, DataDirError::OrphanLog { .. }), "{error}");
    assert!(!dir.join("raft-id").exists());
}

#[test]
fn generation_never_decreases() {
    let (_root, dir) = fresh();
    let start = |now_ms| {
        let open = DataDir::open(Location::real(&dir)).unwrap();
        let generation = open.next_generation(now_ms).unwrap();
        open.store_generation(generation).unwrap();
        generation
    };
    let got = [1_000, 2_000, 500, 2_002, 2_001].map(start);
    assert_eq!(got, [1_000, 2_000, 2_001, 2_002, 2_003]);
}

#[test]
fn malformed_id_is_corruption() {
    let (_root, dir) = fresh();
    let open = DataDir::open(Location::real(&dir)).unwrap();
    for file in ["node-id", "raft-id"] {
        for bytes in [&b""[..], b"web-1", b"\xff\xfe"] {
            fs::write(dir.join(file), bytes).unwrap();
            let error = DataDir::check(&dir).unwrap_err();
            assert!(matches!(error, DataDirError::Damaged { .. }), "{error}");
        }
    }
    assert!(open.node_id(None).is_err());
    assert!(open.known_raft_id().is_err());
}
