//! Records after a restart, after a crash, and when damaged.

use proptest::prelude::*;

use super::*;

#[test]
fn peer_addresses_survive_restart() {
    let (_root, dir) = fresh();
    let peers = vec![(NodeId::new(7), "10.0.0.1:8301".parse().unwrap())];
    {
        let open = DataDir::open(Location::real(&dir)).unwrap();
        assert_eq!(open.peers().unwrap(), []);
        open.store_peers(&peers).unwrap();
    }
    let open = DataDir::open(Location::real(&dir)).unwrap();
    assert_eq!(open.peers().unwrap(), peers);
    let written = |dir: &Path| {
        dir.join("peers.record")
            .metadata()
            .unwrap()
            .modified()
            .unwrap()
    };
    let before = (written(&dir), inode(&dir));
    open.store_peers(&peers).unwrap();
    assert_eq!((written(&dir), inode(&dir)), before, "written again");
    open.store_peers(&[]).unwrap();
    assert_eq!(open.peers().unwrap(), []);
}

#[test]
fn stored_peers_are_unused_after_leave() {
    let (_root, dir) = fresh();
    let peers = vec![(NodeId::new(7), "10.0.0.1:8301".parse().unwrap())];
    let open = DataDir::open(Location::real(&dir)).unwrap();
    let met = |dir: &DataDir| [false, true].map(|rejoins| dir.peers_to_meet(rejoins).unwrap());
    open.store_peers(&peers).unwrap();
    assert_eq!(met(&open), [peers.clone(), peers.clone()]);
    open.store_left().unwrap();
    drop(open);
    let open = DataDir::open(Location::real(&dir)).unwrap();
    assert_eq!(met(&open), [vec![], peers.clone()]);
    open.store_peers(&peers).unwrap();
    assert_eq!(met(&open), [peers.clone(), peers]);
}

fn inode(dir: &Path) -> u64 {
    use std::os::unix::fs::MetadataExt;
    dir.join("peers.record").metadata().unwrap().ino()
}

#[test]
fn crash_while_writing_leaves_the_old_record() {
    let (_root, dir) = fresh();
    let open = DataDir::open(Location::real(&dir)).unwrap();
    open.store("x", &"old").unwrap();
    // Simulate a crash before the temporary file was renamed.
    fs::write(dir.join("x.record.tmp"), b"hal").unwrap();
    assert_eq!(open.load::<String>("x").unwrap().unwrap(), "old");
    open.store("x", &"new").unwrap();
    assert_eq!(open.load::<String>("x").unwrap().unwrap(), "new");
    assert!(!dir.join("x.record.tmp").exists());
}

#[test]
fn corrupt_record_error_names_file() {
    let (_root, dir) = fresh();
    let open = DataDir::open(Location::real(&dir)).unwrap();
    open.store("x", &"value").unwrap();
    let path = dir.join("x.record");
    let good = fs::read(&path).unwrap();
    let mut flipped = good.clone();
    *flipped.last_mut().unwrap() ^= 1;
    let longer = [good.clone(), vec![0]].concat();
    let mut formats = (0..8).map(|bit| {
        let mut bytes = good.clone();
        bytes[0] ^= 1 << bit;
        bytes
    });
    let others = [vec![], good[..20].to_vec(), flipped, longer];
    for bytes in others.into_iter().chain(&mut formats) {
        fs::write(&path, bytes).unwrap();
        let error = open.load::<String>("x").unwrap_err();
        assert!(matches!(error, DataDirError::Damaged { .. }), "{error}");
        assert!(error.to_string().contains(path.to_str().unwrap()));
    }
    let value = &good[33..];
    let sum = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, &[&[2], value].concat());
    fs::write(&path, [&[2], sum.as_ref(), value].concat()).unwrap();
    let error = open.load::<String>("x").unwrap_err();
    assert!(matches!(error, DataDirError::Newer { format: 2, .. }));
}

#[test]
fn corrupt_optional_record_suggests_removal() {
    let (_root, dir) = fresh();
    let open = DataDir::open(Location::real(&dir)).unwrap();
    open.store_generation(1_000).unwrap();
    open.store_peers(&[]).unwrap();
    fs::write(dir.join("peers.record"), "").unwrap();
    fs::write(dir.join("generation.record"), "").unwrap();
    let texts = [
        open.peers().unwrap_err().to_string(),
        open.next_generation(2_000).unwrap_err().to_string(),
    ];
    for (text, file) in texts.iter().zip(["peers.record", "generation.record"]) {
        assert!(text.contains("remove it") && text.contains(file), "{text}");
        fs::remove_file(dir.join(file)).unwrap();
    }
    assert_eq!(open.peers().unwrap(), []);
    assert_eq!(open.next_generation(2_000).unwrap(), 2_000);
}

#[test]
fn record_of_other_type_is_error() {
    let data = DataDir::memory();
    data.store("x", &(1_u8, 2_u8)).unwrap();
    assert!(data.load::<u8>("x").is_err(), "half of the value");
    assert!(data.load::<[u8; 3]>("x").is_err(), "more than the value");
}

#[test]
fn oversized_record_is_rejected() {
    let (_root, dir) = fresh();
    let open = DataDir::open(Location::real(&dir)).unwrap();
    let large = vec![0_u8; disk::BYTES_MAX];
    let error = open.store("x", &large).unwrap_err();
    assert!(error.to_string().contains("exceed the limit"), "{error}");
    fs::write(dir.join("x.record"), vec![1; disk::BYTES_MAX + 1]).unwrap();
    let error = open.load::<Vec<u8>>("x").unwrap_err();
    assert!(matches!(error, DataDirError::Damaged { .. }), "{error}");
    assert!(error.to_string().contains("larger"), "{error}");
}

#[test]
fn memory_backend_behaves_like_disk() {
    let data = DataDir::memory();
    assert_eq!(data.path(), None);
    assert_eq!(data.node_id(None).unwrap(), data.node_id(None).unwrap());
    data.check_no_raft_data().unwrap();
    let raft_id = data.new_raft_id().unwrap();
    assert_eq!(data.known_raft_id().unwrap(), Some(raft_id));
    assert_eq!(data.next_generation(5).unwrap(), 5);
    data.store_generation(5).unwrap();
    assert_eq!(data.next_generation(5).unwrap(), 6);
    assert_eq!(data.load::<u8>("x").unwrap(), None);
    data.store("x", &1_u8).unwrap();
    assert_eq!(data.load::<u8>("x").unwrap(), Some(1));
}

proptest! {
    #[test]
    fn random_bytes_are_not_a_record(
        bytes in prop::collection::vec(any::<u8>(), 0..100)
    ) {
        prop_assert!(envelope::unwrap::<String>(Path::new("x"), &bytes).is_err());
    }
}

#[test]
fn remove_is_idempotent() {
    let dir = tempfile::tempdir().unwrap();
    for backend in [
        DataDir::open(Location::real(dir.path())).unwrap(),
        DataDir::memory(),
    ] {
        backend.store("note", &7_u8).unwrap();
        backend.remove("note").unwrap();
        backend.remove("note").unwrap();
        assert_eq!(backend.load::<u8>("note").unwrap(), None);
    }
}

#[test]
fn files_survive_restart_until_removed() {
    let (_root, dir) = fresh();
    let open = DataDir::open(Location::real(&dir)).unwrap();
    assert_eq!(open.files("a/b").unwrap(), []);
    open.put_file("a/b", "one", b"1", true).unwrap();
    open.put_file("a/b", "two", b"2", false).unwrap();
    open.put_file("a", "three", b"3", true).unwrap();
    drop(open);
    let open = DataDir::open(Location::real(&dir)).unwrap();
    let mut files = open.files("a/b").unwrap();
    files.sort();
    let of = |name: &str, content: &str| (name.to_owned(), content.as_bytes().to_vec());
    assert_eq!(files, [of("one", "1"), of("two", "2")]);
    assert_eq!(
        open.files("a").unwrap(),
        [of("three", "3")],
        "folders are no files"
    );
    open.remove_file("a/b", "one").unwrap();
    open.remove_file("a/b", "one").unwrap();
    assert_eq!(open.files("a/b").unwrap(), [of("two", "2")]);
}

#[test]
fn oversized_file_is_rejected() {
    let (_root, dir) = fresh();
    let open = DataDir::open(Location::real(&dir)).unwrap();
    let mut bytes = vec![0; disk::BYTES_MAX];
    open.put_file("a", "one", &bytes, false).unwrap();
    bytes.push(0);
    open.put_file("a", "one", &bytes, false).unwrap_err();
    // A stray file doesn't keep the others from being read.
    fs::write(dir.join("a/stray"), &bytes).unwrap();
    let files = open.files("a").unwrap();
    let sizes: Vec<usize> = files.iter().map(|(_, bytes)| bytes.len()).collect();
    assert_eq!(sizes, [disk::BYTES_MAX]);
}
