//! What a power cut leaves, and when an armed disk dies.

use std::collections::BTreeSet;
use std::io::Read as _;

use quorate_base::host::{FileSystem as _, Opening};
use rand::SeedableRng as _;

use super::*;

fn write(disk: &Disk, path: &str, bytes: &[u8], is_synced: bool) -> io::Result<()> {
    let mut file = disk.open(Path::new(path), Opening::WriteOrCreate)?;
    file.write_all(bytes)?;
    if is_synced { file.sync_data() } else { Ok(()) }
}

fn read(disk: &Disk, path: &str) -> Option<Vec<u8>> {
    let (mut file, mut bytes) = (disk.open(Path::new(path), Opening::Read).ok()?, Vec::new());
    file.read_to_end(&mut bytes).unwrap();
    Some(bytes)
}

/// All that `/a` and `/b` can be after these steps, the end of the process, and a power cut. At
/// first `/a` is durable, and holds one sector of ones.
fn outcomes(steps: impl Fn(&Disk)) -> BTreeSet<[Option<Vec<u8>>; 2]> {
    let outcome = |seed| {
        let disk = Disk::new(StdRng::seed_from_u64(seed));
        write(&disk, "/a", &[1; 512], true).unwrap();
        disk.sync_dir(Path::new("/")).unwrap();
        steps(&disk);
        disk.end_life();
        disk.cut_power();
        ["/a", "/b"].map(|path| read(&disk, path))
    };
    (0..300).map(outcome).collect()
}

#[test]
fn synced_file_needs_a_synced_name() {
    let (a, b) = (Some(vec![1; 512]), Some(vec![2]));
    let create = |disk: &Disk| write(disk, "/b", &[2], true).unwrap();
    let both = [a.clone(), b.clone()];
    assert_eq!(outcomes(create), [[a.clone(), None], both.clone()].into());
    let synced = outcomes(|disk| {
        create(disk);
        disk.sync_dir(Path::new("/")).unwrap();
    });
    assert_eq!(synced, [both].into());
    let renamed = outcomes(|disk| disk.rename(Path::new("/a"), Path::new("/b")).unwrap());
    assert_eq!(renamed, [[a.clone(), None], [None, a]].into());
    let independent = outcomes(|disk| {
        create(disk);
        disk.remove_file(Path::new("/a")).unwrap();
    });
    assert_eq!(independent.len(), 4);
}

#[test]
fn unsynced_sectors_are_lost_independently() {
    let left = outcomes(|disk| write(disk, "/a", &[2; 1024], false).unwrap());
    let sectors = |[a, _]: [Option<Vec<u8>>; 2]| a.unwrap().into_iter().step_by(512).collect();
    let left: BTreeSet<Vec<u8>> = left.into_iter().map(sectors).collect();
    let all = [&[1][..], &[2], &[1, 0], &[1, 2], &[2, 0], &[2, 2]];
    assert_eq!(left, all.map(<[u8]>::to_vec).into());
}

#[test]
fn armed_disk_dies_between_two_calls() {
    let disk = Disk::new(StdRng::seed_from_u64(0));
    disk.arm("create /b", 2);
    write(&disk, "/a", &[1], true).unwrap();
    assert!(write(&disk, "/b", &[2], true).is_err() && disk.has_died());
    assert!(write(&disk, "/a", &[3], false).is_err());
    disk.end_life();
    assert_eq!(read(&disk, "/b"), Some(vec![2]));
    write(&disk, "/a", &[3], true).unwrap();
}

#[test]
fn missing_sync_fails_the_run() {
    let disk = Disk::new(StdRng::seed_from_u64(0));
    write(&disk, "/forgotten", &[1], true).unwrap();
    disk.end_life();
    let is_told = |it: &String| it.ends_with("no sync of / after create /forgotten");
    assert!(story::failures().iter().any(is_told));
}
