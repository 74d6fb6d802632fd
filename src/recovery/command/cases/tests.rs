//! Runs the planner's cases, which are the text files in this folder.
//!
//! A case is a paragraph. It begins with a comment, and has one fact on each line, as [`add_fact`] reads
//! them. Each line with `$` is a command, and the indented lines below it are what the command prints.
//! `$ start` is the start of a server with a stored plan. `UPDATE=1 cargo test --lib cases` rewrites the
//! printed lines.
//!
//! Cluster A is the first, B and B2 are two successors of A, C is a successor of B, and X is unrelated.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use quorate_backup::recovery::{
    Choice, CloudAnswer, Facts, Halt, Member, OtherCluster, Source, Summary, Survivor,
    check_stored, plan,
};
use quorate_backup::{Backup, Fork, Manifest, Name, Position, Purpose, Server, SuccessorRecord};
use quorate_base::datadir::Reset;
use quorate_base::types::{ClusterId, INDEX_GAP, RaftId};

use crate::command::survey::Survey;
use crate::command::words;

/// The index at which the clusters of all cases have parted.
const PARTED_AT: u64 = 5;

fn clusters() -> BTreeMap<&'static str, ClusterId> {
    let a = ClusterId::random(1);
    let b = a.successor(0);
    [
        ("A", a),
        ("B", b),
        ("B2", a.successor(1 << 64)),
        ("C", b.successor(0)),
        ("X", ClusterId::random(2)),
    ]
    .into()
}

fn cluster(name: &str) -> ClusterId {
    clusters()[name]
}

/// The server `s1`, `s2` and so on.
fn server(name: &str) -> Server {
    Server {
        raft_id: RaftId::new(name.trim_start_matches('s').parse().unwrap()),
        name: name.to_owned(),
        machine: None,
    }
}

/// The words of a line after its first: values, switches, and `key=value`.
struct Words<'a>(Vec<&'a str>);

impl Words<'_> {
    fn has(&self, switch: &str) -> bool {
        self.0.contains(&switch)
    }

    fn value(&self, key: &str) -> Option<&str> {
        let mut pairs = self.0.iter().filter_map(|word| word.split_once('='));
        pairs.find(|(name, _)| *name == key).map(|(_, value)| value)
    }

    fn number(&self, key: &str, default: u64) -> u64 {
        self.value(key)
            .map_or(default, |text| text.parse().unwrap())
    }

    fn list(&self, key: &str) -> impl Iterator<Item = &str> {
        self.value(key).into_iter().flat_map(|all| all.split(','))
    }

    fn clusters(&self) -> BTreeSet<ClusterId> {
        self.0.iter().map(|name| cluster(name)).collect()
    }

    fn position(&self) -> Position {
        Position {
            term: Some(self.number("term", 1)),
            ..Position::at(self.number("index", PARTED_AT))
        }
    }

    fn summary(&self, of: ClusterId) -> Summary {
        let parted_at = PARTED_AT + of.number() * INDEX_GAP;
        Summary {
            servers: self.list("servers").map(str::to_owned).collect(),
            clients: self.number("clients", 0).try_into().unwrap(),
            index: parted_at + self.number("writes", 0),
            began_at: if of.number() == 0 { 0 } else { parted_at },
            last_entry: None,
            given_up: self.list("has-given-up").map(cluster).collect(),
        }
    }
}

fn blank_server() -> Survey {
    let facts = Facts {
        own: server("s1"),
        member: None,
        manifest: None,
        has_other_sources: false,
        newest: None,
        store_error: None,
        backup_elsewhere: None,
        set_aside: None,
        cloud: CloudAnswer::Disabled,
        strangers: BTreeSet::new(),
        running: Vec::new(),
        held: BTreeSet::new(),
        released: BTreeSet::new(),
    };
    Survey {
        facts,
        addresses: BTreeMap::new(),
        silent_addresses: BTreeSet::new(),
        store: None,
        newest_backup_age: None,
    }
}

fn member(words: &Words<'_>) -> Member {
    let own = cluster(words.0[0]);
    Member {
        cluster: own,
        servers: Vec::new(),
        unasked: words.list("unasked").map(str::to_owned).collect(),
        summary: words.summary(own),
        others: BTreeMap::new(),
        known_successor: words.value("has-met").map(cluster),
        has_moved: words.has("moved"),
        is_fenced: words.has("stopped"),
        obeys_store: true,
        awaits_restore: words.has("awaits-restore"),
        has_data: !words.has("without-data"),
    }
}

fn add_survivor(member: &mut Member, words: &Words<'_>) {
    let Server { raft_id, name, .. } = server(words.0[0]);
    let voters = (1..=words.number("voters", 3)).map(|n| server(&format!("s{n}")));
    member.summary.servers.push(name.clone());
    member.servers.push(Survivor {
        cluster: member.cluster,
        raft_id,
        name,
        position: words.position(),
        voters: voters.map(|voter| (voter.raft_id, voter.name)).collect(),
        is_listed: true,
        has_leader: words.has("leader"),
        is_held: words.has("held"),
        continued: None,
    });
}

fn manifest(words: &Words<'_>) -> Manifest {
    let owner = cluster(words.0[0]);
    let mut manifest = Manifest::new(owner);
    if let Some(old) = words.value("replaced") {
        let lost = Manifest::new(cluster(old)).declared_lost(server("s9"), Vec::new(), false);
        manifest = lost.succeeded_by(SuccessorRecord {
            successor: owner,
            servers: Vec::new(),
            restores: None,
            index: 0,
        });
    }
    if let Some(by) = words.value("declared-lost-by") {
        let survivors = words.list("awaits").map(server).collect();
        manifest = manifest.declared_lost(server(by), survivors, false);
    }
    manifest.rivals = words.list("rivals").map(cluster).collect();
    manifest.is_copy = words.has("copy");
    manifest.fork = words.has("disputed").then_some(Fork::Copied);
    manifest
}

fn add_fact(survey: &mut Survey, line: &str) {
    let mut words = line.split(' ');
    let kind = words.next().unwrap();
    let words = Words(words.collect());
    let texts = || words.0.iter().map(|word| (*word).to_owned()).collect();
    let facts = &mut survey.facts;
    if kind.starts_with("bucket") {
        survey.store = Some("s3://backups".parse().unwrap());
    }
    match kind {
        "member-of" => facts.member = Some(member(&words)),
        "server" => add_survivor(facts.member.as_mut().unwrap(), &words),
        "other-cluster" => {
            let id = cluster(words.0[0]);
            let other = OtherCluster {
                has_leader: words.has("leader"),
                replaces_own: words.has("replaces-ours"),
                has_all_writes: words.has("has-all-writes"),
                summary: (!words.has("release-0.9")).then(|| words.summary(id)),
            };
            facts.member.as_mut().unwrap().others.insert(id, other);
        }
        "bucket-of" => {
            facts.manifest = Some(manifest(&words));
            facts.has_other_sources = words.has("other-retry-join");
        }
        "bucket-is-empty" => {}
        "bucket-is-down" => facts.store_error = Some("connection refused".to_owned()),
        "backup" => {
            let (owner, position) = (facts.manifest.as_ref().unwrap().cluster, words.position());
            facts.newest = Some(Backup {
                position,
                ..Backup::named(Name::after(None, owner, position.index, 0))
            });
        }
        "backup-elsewhere" => facts.backup_elsewhere = Some("s2 has found a backup".to_owned()),
        "machines-exist" => facts.cloud = CloudAnswer::Exist(texts()),
        "machines-are-gone" => facts.cloud = CloudAnswer::Gone(texts()),
        "cloud-is-down" => facts.cloud = CloudAnswer::Failed("connection refused".to_owned()),
        "clients-of" => facts.strangers = words.clusters(),
        "holds-clients-of" => facts.held = words.clusters(),
        "has-replaced" => facts.released = words.clusters(),
        "servers-of-another-cluster" => facts.running = texts(),
        "silent-address" => survey.silent_addresses = [words.0[0].parse().unwrap()].into(),
        "set-aside" => facts.set_aside = Some(words.0[0].to_owned()),
        _ => panic!("unknown fact: {line}"),
    }
}

/// Reads the flags. `-from` takes `FILE`, or a backup as `CLUSTER/INDEX`.
fn choice(flags: &Words<'_>) -> Choice {
    let backup = flags.value("-from").map(|from| from.split_once('/'));
    let source = match (backup, flags.value("-keep")) {
        (Some(Some((of, index))), _) => {
            Source::Backup(Name::after(None, cluster(of), index.parse().unwrap(), 0))
        }
        (Some(None), _) => Source::File,
        (None, Some(side)) => Source::Side(cluster(side)),
        (None, None) if flags.has("-keep") => Source::Own,
        (None, None) if flags.has("-empty") => Source::Empty,
        (None, None) => Source::Newest,
    };
    Choice {
        source,
        cluster: flags.value("-cluster").map(cluster),
        is_forced: flags.has("-force"),
        purpose: flags.has("-drill").then_some(Purpose::Drill),
    }
}

fn run(survey: &Survey, command: &str) -> String {
    let words = Words(command.split(' ').collect());
    let planned = if words.has("start") {
        let listed = words.list("peers.json").map(|name| server(name).raft_id);
        match check_stored(&survey.facts, words.has("-force"), &listed.collect()) {
            Ok(_) => return "(goes on)".to_owned(),
            Err(Halt::Waits(obstacle)) => Err(obstacle),
            Err(cancelled) => return format!("(is cancelled: {cancelled:?})"),
        }
    } else {
        plan(&survey.facts, choice(&words))
    };
    let report = words::report(survey, planned.as_ref(), Reset::of(Path::new("/data")));
    let mut lines = report.lines;
    lines.extend(report.obstacle.map(|why| format!("Error: {why}")));
    lines.extend(report.digest.map(|_| "Run: ... --apply".to_owned()));
    let with_names =
        |text: String, (name, id): (&str, ClusterId)| text.replace(&id.to_string(), name);
    clusters().into_iter().fold(lines.join("\n"), with_names)
}

/// The text of a file, with what each command prints today.
fn with_output(cases: &str) -> String {
    let mut survey = blank_server();
    let mut lines = Vec::new();
    for line in cases.lines().filter(|line| !line.starts_with(' ')) {
        lines.push(line.to_owned());
        if let Some(command) = line.strip_prefix("$ ") {
            let printed = run(&survey, command);
            lines.extend(printed.lines().map(|line| format!("    {line}")));
        } else if line.is_empty() {
            survey = blank_server();
        } else if !line.starts_with('#') {
            add_fact(&mut survey, line);
        }
    }
    lines.join("\n") + "\n"
}

#[test]
fn each_case_prints_its_plan() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("command/cases");
    let mut files: Vec<_> = folder
        .read_dir()
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    files.retain(|path| path.extension() == Some("txt".as_ref()));
    assert!(!files.is_empty());
    for path in files {
        let expected = std::fs::read_to_string(&path).unwrap();
        let found = with_output(&expected);
        if std::env::var_os("UPDATE").is_some() {
            std::fs::write(&path, &found).unwrap();
            continue;
        }
        for (found, expected) in found.split("\n\n").zip(expected.split("\n\n")) {
            assert!(
                found == expected,
                "{} has:\n{expected}\n\nThe planner prints:\n{found}",
                path.display()
            );
        }
    }
}

fn digest(facts: &str, flags: &str) -> String {
    let mut survey = blank_server();
    for line in facts.split("; ") {
        add_fact(&mut survey, line);
    }
    let flags = Words(flags.split(' ').collect());
    plan(&survey.facts, choice(&flags)).unwrap().digest()
}

#[test]
fn digest_changes_with_the_survivors_and_their_data_but_not_with_a_hold() {
    let of = |servers: &str| digest(&format!("member-of A; {servers}"), "");
    let first = of("server s1 voters=5");
    assert_eq!(of("server s1 voters=5 held"), first);
    assert_ne!(of("server s1 voters=5 index=6"), first);
    assert_ne!(of("server s1 voters=5; server s2 voters=5 index=4"), first);
}

#[test]
fn digest_of_a_choice_outlasts_the_writes_of_both_sides() {
    let after = |writes: u64| {
        let own = format!("member-of A; server s1 voters=1 leader index={writes}");
        let other = format!("other-cluster B leader replaces-ours writes={writes}");
        digest(&format!("{own}; {other}"), "-keep=A")
    };
    assert_eq!(after(6), after(7));
}
