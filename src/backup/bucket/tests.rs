//! Against a bucket in memory. `tests/stand_ins` has real stores.

#[path = "../../../tests/support/store.rs"]
mod store;

use std::io::Write;
use std::sync::Mutex;

use quorate_base::types::RaftId;
use quorate_discovery::{BoxFuture, Environment, Io, Reply};
use quorate_discovery::{FakeDns, Http, HttpError, Request};
use quorate_pki::{ClusterSecret, Step};

use super::*;
use crate::{Backup, Manifest, Phase, Position, Server, SuccessorRecord};

const CLUSTER: ClusterId = ClusterId::new(1);
/// The size of a segment, and of one with its tag.
const SEGMENT: usize = 65_536;
const SEALED: usize = SEGMENT + 16;

type Tamper = fn(&Request, Reply) -> Reply;

/// The store, Google's metadata service, and the credentials of a container in AWS.
#[derive(Debug, Clone)]
struct Fake(Arc<Mutex<(store::Objects, Tamper)>>);

impl Http for Fake {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Reply, HttpError>> {
        let (objects, tamper) = &mut *self.0.lock().unwrap();
        let proof = request.headers.get("authorization");
        let proof = proof.map_or("", |proof| proof.to_str().unwrap());
        let reply = if request.url.host_str() == Some("metadata.example") {
            Reply {
                status: 200,
                headers: [(
                    "metadata-flavor".parse().unwrap(),
                    "Google".parse().unwrap(),
                )]
                .into_iter()
                .collect(),
                body: br#"{"access_token": "of-the-machine"}"#.into(),
            }
        } else if request.url.path() == "/role-of-the-task" {
            Reply {
                status: 200,
                headers: reqwest::header::HeaderMap::new(),
                body: br#"{"AccessKeyId": "id", "SecretAccessKey": "key", "Token": "t"}"#.into(),
            }
        } else if proof == "Bearer of-the-machine" || proof.contains("Credential=id/") {
            tamper(&request, store::answer(objects, &request))
        } else {
            store::refusal(403, "AccessDenied")
        };
        Box::pin(std::future::ready(Ok(reply)))
    }
}

impl Fake {
    async fn open(url: &str) -> (Self, Bucket) {
        let fake = Self(Arc::new(Mutex::new((store::Objects::new(), |_, reply| {
            reply
        }))));
        let variables = Environment::fixed([
            ("AWS_ACCESS_KEY_ID", "id"),
            ("AWS_SECRET_ACCESS_KEY", "key"),
            ("GCE_METADATA_HOST", "metadata.example"),
        ]);
        let io = Io::new(variables, FakeDns::default()).with_http(fake.clone());
        let bucket = Bucket::open(&url.parse().unwrap(), &io).await.unwrap();
        (fake, bucket.below("dc1"))
    }

    async fn s3() -> (Self, Bucket) {
        Self::open("s3://backups?region=eu-west-1").await
    }

    fn tamper(&self, tamper: Tamper) {
        self.0.lock().unwrap().1 = tamper;
    }

    fn object(&self, name: Name) -> Vec<u8> {
        self.0.lock().unwrap().0[&format!("dc1/{name}")].clone()
    }

    fn put(&self, name: Name, bytes: Vec<u8>) {
        self.0
            .lock()
            .unwrap()
            .0
            .insert(format!("dc1/{name}"), bytes);
    }
}

fn key(byte: u8) -> Keys {
    Keys::new(Some(&[byte; 32]), None, []).unwrap()
}

const fn name(index: u64) -> Name {
    Name {
        cluster: CLUSTER,
        index,
        random: 7,
    }
}

fn content(len: usize) -> Vec<u8> {
    b"a token ".iter().copied().cycle().take(len).collect()
}

async fn save(bucket: &Bucket, index: u64, keys: &Keys, len: usize) -> Result<u64, BucketError> {
    let fill = move |to: &mut dyn Write| to.write_all(&content(len));
    bucket
        .store(name(index), Label::default(), keys, fill, &mut |_, _| {})
        .await
}

async fn load(bucket: &Bucket, index: u64, keys: &Keys) -> Result<Vec<u8>, BucketError> {
    let name = name(index).to_string();
    let fetched = bucket.fetch(&name, keys, Vec::new(), &mut |_, _| {}).await;
    fetched.map(|(content, _)| content)
}

fn claim(successor: u128) -> SuccessorRecord {
    SuccessorRecord {
        successor: ClusterId::new(successor),
        servers: Vec::new(),
        restores: Some(name(1)),
        index: 9,
    }
}

#[tokio::test]
async fn backup_of_any_length_comes_back_and_shows_nothing() {
    let (fake, bucket) = Fake::s3().await;
    for len in [0, 1, SEGMENT - 1, SEGMENT, SEGMENT + 1, 2 * SEGMENT] {
        save(&bucket, 1, &key(1), len).await.unwrap();
        assert_eq!(load(&bucket, 1, &key(1)).await.unwrap(), content(len));
        assert!(memchr::memmem::find(&fake.object(name(1)), b"a token").is_none());
    }
}

#[tokio::test]
async fn changed_cut_or_foreign_object_is_refused() {
    let (fake, bucket) = Fake::s3().await;
    save(&bucket, 1, &key(1), 2 * SEGMENT + 5).await.unwrap();
    let good = fake.object(name(1));
    let start = good.len() - 2 * SEALED - 21;
    let changed = (0..start).chain([start, good.len() - 1]).map(|at| {
        let mut bytes = good.clone();
        bytes[at] ^= 1;
        bytes
    });
    let cut = [
        0,
        5,
        start,
        start + SEALED,
        start + 2 * SEALED,
        good.len() - 1,
    ];
    let (header, segments) = good.split_at(start);
    let swapped = [
        header,
        &segments[SEALED..2 * SEALED],
        &segments[..SEALED],
        &segments[2 * SEALED..],
    ];
    let others = [swapped.concat(), [&good[..], b"x"].concat()];
    for bytes in changed
        .chain(cut.map(|len| good[..len].to_vec()))
        .chain(others)
    {
        fake.put(name(1), bytes);
        let error = load(&bucket, 1, &key(1)).await.unwrap_err();
        assert!(!matches!(error, BucketError::Store { .. }), "{error}");
    }
    fake.put(name(2), good.clone());
    let error = load(&bucket, 2, &key(1)).await.unwrap_err();
    assert!(error.to_string().contains("another name"), "{error}");
    fake.put(name(1), good);
    let error = load(&bucket, 1, &key(2)).await.unwrap_err();
    assert!(matches!(error, BucketError::OtherKey(_)), "{error}");
}

#[tokio::test]
async fn new_secret_file_opens_all_backups_and_the_old_one_those_from_before_the_switch() {
    let (_fake, bucket) = Fake::s3().await;
    let mut secret = ClusterSecret::new().unwrap();
    let mut files = vec![Keys::new(None, Some(&secret), []).unwrap()];
    secret.rotate(false).unwrap();
    for step in [Step::Received, Step::Switched, Step::Done] {
        files.push(Keys::new(None, Some(&secret.at(step)), []).unwrap());
    }
    for (index, keys) in (0..).zip(&files) {
        save(&bucket, index, keys, 9).await.unwrap();
        for (at, file) in files.iter().enumerate() {
            let opens = load(&bucket, index, file).await.is_ok();
            assert_eq!(opens, at > 0 || index <= 1, "backup {index}, file {at}");
        }
    }
}

/// Pins the formats: this is what version 0.5 has stored.
#[tokio::test]
async fn stored_backup_and_claim_of_the_first_format_open() {
    let (fake, bucket) = Fake::s3().await;
    let stored = include_str!("../../../tests/formats/backup.txt");
    let (backup, claimed) = stored.split_once('\n').unwrap();
    fake.put(
        name(1),
        data_encoding::BASE64.decode(backup.as_bytes()).unwrap(),
    );
    assert_eq!(load(&bucket, 1, &key(1)).await.unwrap(), content(9));
    let claim: SuccessorRecord = serde_json::from_str(claimed).unwrap();
    assert_eq!(serde_json::to_string(&claim).unwrap(), claimed.trim());
    assert_eq!((claim.restores, claim.servers.len()), (Some(name(1)), 1));
}

#[tokio::test]
async fn upload_that_reads_back_wrong_is_deleted() {
    let (fake, bucket) = Fake::s3().await;
    fake.tamper(|_, mut reply| {
        if let Some(last) = reply.body.last_mut().filter(|_| reply.status == 206) {
            *last ^= 1;
        }
        reply
    });
    let error = save(&bucket, 1, &key(1), 5_000).await.unwrap_err();
    assert!(matches!(error, BucketError::Damaged(_)), "{error}");
    assert_eq!(bucket.manifest().await.unwrap(), None);
}

#[tokio::test]
async fn missing_bucket_is_not_empty_and_its_error_shows_no_token() {
    let (_fake, bucket) = Fake::open("s3://other?region=eu-west-1").await;
    assert_eq!(
        bucket.history().await.unwrap_err().to_string(),
        "cannot list s3://other/dc1?region=eu-west-1: 404 Not Found: NoSuchBucket: refused"
    );
}

#[tokio::test(start_paused = true)]
async fn claim_whose_answer_is_lost_is_recognised_and_a_second_one_loses() {
    let (fake, bucket) = Fake::s3().await;
    fake.put(name(1), Vec::new());
    fake.tamper(
        |request, reply| match (request.method.as_str(), reply.status) {
            ("PUT", 200) => store::refusal(500, "InternalError"),
            _ => reply,
        },
    );
    for successor in [2, 3] {
        bucket.claim(CLUSTER, &claim(successor)).await.unwrap();
        let winner = bucket.manifest().await.unwrap().unwrap().cluster;
        assert_eq!(winner, ClusterId::new(2));
    }
}

/// Pins the format: this is what version 0.7 has stored.
#[tokio::test]
async fn manifest_of_the_first_format_is_written_as_it_was_read() {
    let (fake, bucket) = Fake::s3().await;
    let stored = include_str!("../../../tests/formats/head.json");
    let path = |number: u64| format!("dc1/head/{number:020}.json");
    fake.0.lock().unwrap().0.insert(path(7), stored.into());
    let manifest = bucket.manifest().await.unwrap().unwrap();
    bucket
        .propose_manifest(Some(&manifest), manifest.clone())
        .await
        .unwrap();
    let written = fake.0.lock().unwrap().0[&path(8)].clone();
    let (fields, _) = stored.rsplit_once("\n}").unwrap();
    let with_place = format!("{fields},\n  \"place\": \"s3://backups/dc1\"\n}}");
    assert_eq!(String::from_utf8(written).unwrap(), with_place);
}

/// Pins the fields that version 0.8 has added.
#[tokio::test]
async fn manifest_with_stops_and_addresses_is_written_as_it_was_read() {
    let (fake, bucket) = Fake::s3().await;
    let stored = include_str!("../../../tests/formats/head-with-stops.json");
    let path = |number: u64| format!("dc1/head/{number:020}.json");
    fake.0.lock().unwrap().0.insert(path(7), stored.into());
    let manifest = bucket.manifest().await.unwrap().unwrap();
    bucket.propose_manifest(None, manifest).await.unwrap();
    let written = fake.0.lock().unwrap().0[&path(8)].clone();
    assert_eq!(String::from_utf8(written).unwrap(), stored.trim());
}

#[tokio::test]
async fn signature_of_a_manifest_counts_only_with_its_key_content_number_and_store() {
    let url = |host| format!("s3://backups?region=eu-west-1&endpoint=http://{host}");
    let (fake, bucket) = Fake::open(&url("drill.example")).await;
    let mut manifest = Manifest::new(CLUSTER);
    manifest.is_signed = true;
    manifest.moved_from.push(Server {
        raft_id: RaftId::new(1),
        name: "s1".to_owned(),
        machine: None,
    });
    let signing = bucket.signing_with(key(1));
    signing.propose_manifest(None, manifest).await.unwrap();
    let path = |number: u64| format!("dc1/head/{number:020}.json");
    let stored = String::from_utf8(fake.0.lock().unwrap().0[&path(1)].clone()).unwrap();
    let pinned = "40a0f091fed3e279e559a9b30e142f73c70587565fb345dc9cae5c8df00e94dc";
    assert!(stored.contains(pinned), "{stored}");

    let read = async |host, secret, number, text: &str| {
        let (fake, bucket) = Fake::open(&url(host)).await;
        fake.0.lock().unwrap().0.insert(path(number), text.into());
        let manifest = bucket.signing_with(key(secret)).manifest().await;
        let manifest = manifest.unwrap().unwrap();
        (manifest.is_signed, manifest.moved_from.len())
    };
    let changed = stored.replace("000000000001", "000000000009");
    assert_eq!(read("drill.example", 1, 1, &stored).await, (true, 1));
    assert_eq!(read("drill.example", 2, 1, &stored).await, (false, 1));
    assert_eq!(read("drill.example", 1, 2, &stored).await, (false, 1));
    assert_eq!(read("drill.example", 1, 1, &changed).await, (false, 1));
    assert_eq!(read("store.example", 1, 1, &stored).await, (false, 0));
}

/// A manifest that stops the first cluster.
fn declare_lost(manifest: &mut Manifest) {
    manifest.is_signed = true;
    manifest.backup = Some(Backup::named(name(5)));
    manifest.phase = Phase::Lost {
        declared_by: Server {
            raft_id: RaftId::new(1),
            name: "s1".to_owned(),
            machine: None,
        },
        committed: Position::at(5),
        ends_lineage: false,
    };
}

/// Stores a manifest in which a successor has replaced the first cluster, and a disk has moved.
/// Returns a server of that cluster, and the server whose disk it was.
async fn replace(bucket: &Bucket, is_signed: bool) -> [(ClusterId, Server); 2] {
    let [old, moved] = [1, 2].map(|id| Server {
        raft_id: RaftId::new(id),
        name: format!("s{id}"),
        machine: None,
    });
    let successor = CLUSTER.successor(7 << 64);
    let mut lost = Manifest::new(CLUSTER);
    declare_lost(&mut lost);
    let mut next = lost.succeeded_by(SuccessorRecord {
        successor,
        servers: Vec::new(),
        restores: None,
        index: 0,
    });
    next.moved_from.push(moved.clone());
    next.is_signed = is_signed;
    bucket.propose_manifest(None, next).await.unwrap();
    [(CLUSTER, old), (successor, moved)]
}

/// Whether the store stops each of these servers, if they have this key.
async fn stops(bucket: &Bucket, secret: u8, servers: &[(ClusterId, Server); 2]) -> [bool; 2] {
    let manifest = bucket.clone().signing_with(key(secret)).manifest().await;
    let manifest = manifest.unwrap().unwrap();
    let is_stopped = |(cluster, server): &(_, _)| manifest.proves_replaced(*cluster, server);
    servers.each_ref().map(is_stopped)
}

#[tokio::test]
async fn replaced_servers_stop_after_their_successor_has_dropped_their_key() {
    let bucket = Fake::s3().await.1;
    let servers = replace(&bucket.clone().signing_with(key(1)), true).await;
    let later = bucket.clone().signing_with(key(2));
    for day in [1, 2] {
        let renew = |manifest: &mut Manifest| (manifest.is_signed, manifest.day) = (true, day);
        later.change_manifest(CLUSTER, renew).await.unwrap();
    }
    assert_eq!(stops(&bucket, 1, &servers).await, [true; 2]);
    assert_eq!(stops(&bucket, 3, &servers).await, [false; 2]);

    // A seal ends with its verdict, so a writer without the key cannot bring the verdict back.
    let before = later.manifest().await.unwrap().unwrap();
    let revoke = |manifest: &mut Manifest| manifest.forget_verdicts();
    later.change_manifest(CLUSTER, revoke).await.unwrap();
    let forge = |manifest: &mut Manifest| {
        manifest.predecessors.clone_from(&before.predecessors);
        manifest.moved_from.clone_from(&before.moved_from);
    };
    bucket.change_manifest(CLUSTER, forge).await.unwrap();
    assert_eq!(stops(&bucket, 1, &servers).await, [false; 2]);
}

#[tokio::test]
async fn verdict_stops_nobody_unless_a_holder_of_the_key_has_vouched_for_it() {
    for (secret, is_signed) in [(None, true), (Some(3), true), (Some(1), false)] {
        let bucket = Fake::s3().await.1;
        let writer = match secret {
            Some(secret) => bucket.clone().signing_with(key(secret)),
            None => bucket.clone(),
        };
        let servers = replace(&writer, is_signed).await;
        assert_eq!(stops(&bucket, 1, &servers).await, [false; 2]);
    }
}

#[tokio::test]
async fn form_of_the_seals_is_pinned() {
    let (fake, bucket) =
        Fake::open("s3://backups?region=eu-west-1&endpoint=http://store.example").await;
    replace(&bucket.signing_with(key(1)), true).await;
    let stored = fake.0.lock().unwrap().0[&format!("dc1/head/{:020}.json", 1)].clone();
    let stored: serde_json::Value = serde_json::from_slice(&stored).unwrap();
    let pinned = serde_json::json!({
        "moved 00000000-0000-0000-0000-000000000002":
            "f67355cb2c4bcefa7652b10362f0ece7267edc4443b9a7367380020d3b0277a1",
        "replaced 00000000-0000-0000-0000-000000000001":
            "2b22ed19d426ba50f7bcb936558bb535fd4d41246d08c84be33db53195bfa540",
    });
    assert_eq!(stored["seals"], pinned);
}

/// The keys after a rotation from `key(1)` to `key(2)`.
fn rotated() -> Keys {
    Keys::new(Some(&[2; 32]), None, [[1; 32].as_slice()]).unwrap()
}

#[tokio::test]
async fn server_that_has_missed_a_rotation_verifies_the_manifest() {
    let bucket = Fake::s3().await.1.signing_with(rotated());
    bucket.change_manifest(CLUSTER, declare_lost).await.unwrap();
    for (secret, is_signed) in [(1, true), (2, true), (3, false)] {
        let manifest = bucket.clone().signing_with(key(secret)).manifest().await;
        assert_eq!(manifest.unwrap().unwrap().is_signed, is_signed, "{secret}");
    }
}

#[test]
fn signed_id_keeps_its_place_in_the_lineage_and_is_verified_with_an_older_key() {
    let unsigned = CLUSTER.successor(7 << 64);
    let signed = rotated().sign_id(unsigned);
    assert!(signed.succeeds(CLUSTER) && signed.number() == 1);
    assert!(rotated().has_signed(signed) && key(1).has_signed(signed));
    assert!(!key(3).has_signed(signed));
    let renumbered = signed.successor(signed.bits());
    assert!(!key(1).has_signed(unsigned) && !key(1).has_signed(renumbered));
    assert_eq!(signed.to_string(), "65597120-0000-8007-8000-010000000001");
}

#[tokio::test]
async fn claim_counts_only_in_its_own_store_and_a_copied_one_blocks_no_successor() {
    let open = async |host| {
        let url = format!("s3://backups?region=eu-west-1&endpoint=http://{host}");
        let (fake, bucket) = Fake::open(&url).await;
        (fake, bucket.signing_with(key(1)))
    };
    let owner = async |bucket: &Bucket| bucket.manifest().await.unwrap().unwrap().cluster.bits();
    let path = format!("dc1/{CLUSTER}/successor.json");
    let (of_drill, drill) = open("drill.example").await;
    drill.change_manifest(CLUSTER, declare_lost).await.unwrap();
    drill.claim(CLUSTER, &claim(2)).await.unwrap();
    assert_eq!(owner(&drill).await, 2);
    let signed = of_drill.0.lock().unwrap().0[&path].clone();
    let as_0_8_reads_it: SuccessorRecord = serde_json::from_slice(&signed).unwrap();
    assert_eq!(as_0_8_reads_it, claim(2));

    for copied in [signed, serde_json::to_vec(&claim(2)).unwrap()] {
        let (fake, production) = open("store.example").await;
        let lead = |manifest: &mut Manifest| manifest.is_signed = true;
        production.change_manifest(CLUSTER, lead).await.unwrap();
        fake.0.lock().unwrap().0.insert(path.clone(), copied);
        assert_eq!(owner(&production).await, 1);
        let lost = production.change_manifest(CLUSTER, declare_lost).await;
        assert_eq!((lost, owner(&production).await), (Ok(()), 1));
        for successor in [3, 4] {
            production.claim(CLUSTER, &claim(successor)).await.unwrap();
            assert_eq!(owner(&production).await, 3);
        }
    }
}

#[tokio::test]
async fn unsigned_claim_counts_if_it_restores_the_backup_of_a_lost_cluster() {
    let (_fake, of_0_8) = Fake::s3().await;
    let bucket = of_0_8.clone().signing_with(key(1));
    bucket.change_manifest(CLUSTER, declare_lost).await.unwrap();
    let claim = SuccessorRecord {
        restores: Some(name(5)),
        ..claim(2)
    };
    of_0_8.claim(CLUSTER, &claim).await.unwrap();
    let manifest = bucket.manifest().await.unwrap().unwrap();
    assert!(manifest.admits(claim.successor));
}

#[tokio::test]
async fn manifest_follows_the_servers_although_the_store_refuses_overwrites() {
    let refusals: [Tamper; 3] = [
        |request, reply| refuse_change(request, reply, 403, "RetentionPolicyNotMet"),
        |request, reply| refuse_change(request, reply, 403, "AccessDenied"),
        |request, reply| refuse_change(request, reply, 409, "BlobImmutableDueToPolicy"),
    ];
    let servers = |ids: [u128; 2]| {
        Vec::from(ids.map(|id| Server {
            raft_id: RaftId::new(id),
            name: format!("s{id}"),
            machine: None,
        }))
    };
    for refusal in refusals {
        let (fake, bucket) = Fake::s3().await;
        let lead = |ids| {
            move |manifest: &mut Manifest| {
                (manifest.leader, manifest.servers) = (Some(1), servers(ids));
            }
        };
        bucket.change_manifest(CLUSTER, lead([1, 2])).await.unwrap();
        let list = format!("dc1/{CLUSTER}/servers.json");
        let first = fake.0.lock().unwrap().0[&list].clone();
        fake.tamper(refusal);
        bucket.change_manifest(CLUSTER, lead([1, 3])).await.unwrap();
        // The fake has refused only in its answer.
        fake.0.lock().unwrap().0.insert(list, first);
        let manifest = bucket.manifest().await.unwrap().unwrap();
        assert_eq!((manifest.number, manifest.servers), (2, servers([1, 3])));
        assert!(bucket.overwrite("other", &1).await.is_err());
    }
}

/// Refuses every write that could overwrite an object, and every delete of one.
fn refuse_change(request: &Request, reply: Reply, status: u16, code: &str) -> Reply {
    let may_overwrite = request.method == "PUT" && !request.headers.contains_key("if-none-match");
    if may_overwrite || reply.status == 204 {
        return store::refusal(status, code);
    }
    reply
}

#[tokio::test]
async fn trial_under_a_retention_rule_finds_that_only_pruning_fails() {
    let (fake, bucket) = Fake::s3().await;
    fake.tamper(|request, reply| match reply.status {
        412 => store::refusal(403, "RetentionPolicyNotMet"),
        _ if request.url.query().is_some() => reply,
        _ => refuse_change(request, reply, 403, "RetentionPolicyNotMet"),
    });
    let trial = bucket.try_requests().await.unwrap();
    let Trial::KeepsObjects(error) = trial else {
        panic!("{trial:?}")
    };
    assert!(error.remedy().unwrap().contains("retention rule"));
}

#[tokio::test(start_paused = true)]
async fn retries_outlast_a_limit_of_one_change_a_second() {
    let (fake, bucket) = Fake::s3().await;
    fake.tamper(|_, _| store::refusal(429, "SlowDown"));
    let began = tokio::time::Instant::now();
    bucket.delete(name(1)).await.unwrap_err();
    assert!(began.elapsed() > Duration::from_secs(1));
}

#[tokio::test]
async fn rebuilt_manifest_matches_no_retry_join() {
    let (_fake, bucket) = Fake::s3().await;
    let mut label = Label::default();
    label.position.term = Some(1);
    let empty = |_: &mut dyn Write| Ok(());
    let (keys, progress) = (key(1), &mut |_, _| {});
    bucket
        .store(name(1), label, &keys, empty, progress)
        .await
        .unwrap();
    assert_eq!(
        bucket.manifest().await.unwrap().unwrap().sources,
        ["unknown"]
    );
}

#[tokio::test]
async fn stalled_writer_changes_nothing_even_if_its_number_was_pruned() {
    let (_fake, bucket) = Fake::s3().await;
    for day in 1..=15 {
        bucket
            .change_manifest(CLUSTER, |manifest| manifest.day = day)
            .await
            .unwrap();
    }
    assert_eq!(bucket.objects().await.unwrap().len(), 10);
    for number in [0, 14] {
        let stalled = Manifest {
            number,
            ..Manifest::new(ClusterId::new(2))
        };
        bucket.propose_manifest(None, stalled).await.unwrap();
        let manifest = bucket.manifest().await.unwrap().unwrap();
        assert_eq!((manifest.cluster, manifest.day), (CLUSTER, 15));
    }
}

#[tokio::test]
async fn store_of_0_6_is_imported_although_its_claims_are_archived() {
    let (fake, bucket) = Fake::s3().await;
    for night in 1..=100 {
        let cluster = ClusterId::new(night.into());
        fake.put(
            Name {
                cluster,
                ..name(night << 37)
            },
            Vec::new(),
        );
        let next = SuccessorRecord {
            index: (night + 1) << 37,
            ..claim((night + 1).into())
        };
        bucket.claim(cluster, &next).await.unwrap();
    }
    let cluster = ClusterId::new(101);
    let manifest = bucket.manifest().await.unwrap().unwrap();
    assert_eq!(
        (manifest.cluster, manifest.predecessors.len()),
        (cluster, 32)
    );
    assert!(manifest.rivals.is_empty() && manifest.inherited.is_empty());

    fake.put(
        Name {
            cluster,
            ..name(101 << 37)
        },
        Vec::new(),
    );
    fake.tamper(|request, reply| match reply.status {
        200 if request.url.path().contains("successor") => {
            store::refusal(403, "InvalidObjectState")
        }
        _ => reply,
    });
    let manifest = bucket.manifest().await.unwrap().unwrap();
    assert_eq!((manifest.cluster, manifest.rivals.len()), (cluster, 0));
}

#[tokio::test]
async fn import_notices_a_backup_that_was_stored_after_its_cluster_was_replaced() {
    let (fake, bucket) = Fake::s3().await;
    let drill = SuccessorRecord {
        index: 1 + (1 << 36),
        ..claim(2)
    };
    bucket.claim(CLUSTER, &drill).await.unwrap();
    for (index, rivals) in [(1, 0), (2, 1)] {
        fake.put(name(index), Vec::new());
        let manifest = bucket.manifest().await.unwrap().unwrap();
        assert_eq!(
            (manifest.cluster, manifest.rivals.len()),
            (drill.successor, rivals)
        );
    }
}

#[tokio::test]
async fn probe_finds_a_store_that_ignores_the_condition() {
    let (fake, bucket) = Fake::s3().await;
    assert!(bucket.refuses_second_create().await.unwrap());
    fake.tamper(|_, reply| match reply.status {
        412 => Reply {
            status: 200,
            body: Vec::new(),
            ..reply
        },
        _ => reply,
    });
    assert!(!bucket.refuses_second_create().await.unwrap());
}

#[tokio::test]
async fn store_that_refuses_conditions_counts_as_one_that_ignores_them() {
    let (fake, bucket) = Fake::s3().await;
    fake.tamper(
        |request, reply| match request.headers.get("if-none-match") {
            Some(_) => store::refusal(501, "NotImplemented"),
            None => reply,
        },
    );
    assert!(!bucket.refuses_second_create().await.unwrap());
}

#[tokio::test]
async fn url_decides_the_host_the_checksum_and_the_encryption() {
    for (parameters, expected) in [
        (
            "region=cn-north-1",
            "s3.cn-north-1.amazonaws.com.cn checksum",
        ),
        (
            "region=r&checksum=none&sse=AES256",
            "s3.r.amazonaws.com AES256",
        ),
        (
            "endpoint=https://oss.example&addressing=virtual",
            "backups.oss.example",
        ),
        (
            "endpoint=http://h&checksum=sha256&sse=aws:kms&kms_key=k",
            "h checksum aws:kms k",
        ),
    ] {
        let (fake, bucket) = Fake::open(&format!("s3://backups?{parameters}")).await;
        // The refusal repeats what the request has.
        fake.tamper(|request, _| {
            let header = |name| request.headers.get(name)?.to_str().ok();
            let sent = [
                request.url.host_str(),
                header("x-amz-checksum-sha256").and(Some("checksum")),
                header("x-amz-server-side-encryption"),
                header("x-amz-server-side-encryption-aws-kms-key-id"),
            ];
            store::refusal(
                400,
                &sent.into_iter().flatten().collect::<Vec<_>>().join(" "),
            )
        });
        let error = save(&bucket, 1, &key(1), 9).await.unwrap_err().to_string();
        assert!(
            error.ends_with(&format!(": {expected}: refused")),
            "{error}"
        );
    }
}

#[test]
fn refusal_keeps_its_details_and_its_end() {
    let long = "arn:aws:".repeat(100);
    let body = format!("<Code>Denied</Code><Message>{long}</Message><Details>no scope</Details>");
    assert_eq!(
        transport::message(body.as_bytes()),
        format!("Denied: {long}: no scope")
    );
}

#[cfg(feature = "aws")]
#[tokio::test]
async fn credentials_of_the_machine_are_used_if_the_store_refuses_those_of_the_provider() {
    let container = (
        "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
        "/role-of-the-task",
    );
    let no_identity = ("AWS_EC2_METADATA_DISABLED", "true");
    for (provider_key, variable, is_stored) in [
        ("id", no_identity, true),
        ("only-for-ec2", container, true),
        ("only-for-ec2", no_identity, false),
    ] {
        let (fake, _) = Fake::s3().await;
        let io = Io::new(Environment::fixed([variable]), FakeDns::default()).with_http(fake);
        let query = format!(
            "provider=aws tag_key=a tag_value=b access_key_id={provider_key} secret_access_key=key"
        );
        let queries = [quorate_discovery::Query::parse(&query).unwrap()];
        let location = "s3://backups?region=eu-west-1".parse().unwrap();
        let bucket = Bucket::open_datacenter(&location, "dc1", &io, &queries)
            .await
            .unwrap();
        let saved = save(&bucket, 1, &key(1), 9).await;
        assert_eq!(saved.is_ok(), is_stored, "{provider_key}: {saved:?}");
        assert!(
            saved
                .err()
                .is_none_or(|error| error.to_string().contains("AccessDenied"))
        );
    }
}

#[cfg(feature = "aws")]
#[tokio::test]
async fn credentials_of_the_provider_are_kept_if_they_reach_only_the_datacenters_folder() {
    let (fake, _) = Fake::s3().await;
    // The machine's role, which has a session token, may only read.
    fake.tamper(|request, reply| {
        let is_allowed = if request.headers.contains_key("x-amz-security-token") {
            request.method == reqwest::Method::GET
        } else {
            request.url.as_str().contains("dc1")
        };
        if is_allowed {
            reply
        } else {
            store::refusal(403, "AccessDenied")
        }
    });
    let role = (
        "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
        "/role-of-the-task",
    );
    let io = Io::new(Environment::fixed([role]), FakeDns::default()).with_http(fake);
    let query = "provider=aws tag_key=a tag_value=b access_key_id=id secret_access_key=key";
    let queries = [quorate_discovery::Query::parse(query).unwrap()];
    let location = "s3://backups?region=eu-west-1".parse().unwrap();
    let bucket = Bucket::open_datacenter(&location, "dc1", &io, &queries)
        .await
        .unwrap();
    save(&bucket, 1, &key(1), 9).await.unwrap();
}

#[cfg(feature = "gce")]
#[tokio::test]
async fn google_store_is_used_with_the_token_of_the_machine() {
    let (_fake, bucket) = Fake::open("gs://backups").await;
    save(&bucket, 1, &key(1), 9).await.unwrap();
    assert!(bucket.refuses_second_create().await.unwrap());
    bucket.claim(CLUSTER, &claim(2)).await.unwrap();
    let history = bucket.history().await.unwrap();
    assert_eq!(history.source(ClusterId::new(2)), Some(name(1)));
    bucket.delete(name(1)).await.unwrap();
    assert!(bucket.backups(CLUSTER).await.unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn network_without_ipv4_reaches_s3_with_the_advised_variable() {
    #[derive(Debug)]
    struct OnlyIpv6(Fake);
    impl Http for OnlyIpv6 {
        fn send(&self, request: Request) -> BoxFuture<'_, Result<Reply, HttpError>> {
            if request.url.host_str() == Some("s3.dualstack.eu-west-1.amazonaws.com") {
                return self.0.send(request);
            }
            let cause = "Network is unreachable".to_owned();
            Box::pin(std::future::ready(Err(HttpError::Connect { cause })))
        }
    }
    let save_with = async |variable: (&str, &str)| {
        let variables = [
            ("AWS_ACCESS_KEY_ID", "id"),
            ("AWS_SECRET_ACCESS_KEY", "key"),
            variable,
        ];
        let io = Io::new(Environment::fixed(variables), FakeDns::default());
        let io = io.with_http(OnlyIpv6(Fake::s3().await.0));
        let url = "s3://backups?region=eu-west-1".parse().unwrap();
        save(&Bucket::open(&url, &io).await?.below("dc1"), 1, &key(1), 9).await
    };
    let error = save_with(("OTHER", "")).await.unwrap_err();
    let advised = error.remedy().unwrap().split('`').nth(1).unwrap();
    save_with(advised.split_once('=').unwrap()).await.unwrap();
}
