//! What the driver of a client reports to the engine.

use std::time::Duration;

use quorate_autojoin::join::Phase;
use quorate_autojoin::why::{Readiness, ServerReport};
use quorate_base::host::Real;
use quorate_base::types::MemberStatus::{self, Alive, Failed};
use quorate_base::types::testing::{member, server};
use quorate_base::types::{ClusterId, Member, Reason, Role};
use quorate_cluster::testing::{client, client_of};
use quorate_config::testing::test_config;
use tokio::time::advance;

use super::lookup::Source;
use super::*;

/// A driver without join sources. Its engine goes idle once there are other members and a leader.
struct World {
    driver: JoinDriver,
    reported: watch::Sender<ServerReason>,
    _evidence: watch::Receiver<Evidence>,
    _statuses: watch::Receiver<Vec<SourceStatus>>,
}

impl World {
    fn new() -> Self {
        let config = Arc::new(test_config(&["--dev"]));
        let dir = DataDir::memory();
        let host = Arc::new(Real);
        let directory = quorate_directory::Directory::new(quorate_discovery::Io::real());
        let lookup = Lookup::new(directory, quorate_config::Mode::Server, 8301);
        let (reported, server_status) = watch::channel(None);
        let (evidence, seen) = watch::channel(Evidence::default());
        let (source_statuses, shown) = watch::channel(Vec::new());
        let inputs = Inputs {
            joiner: None,
            settings: watch::channel(config).1,
            server_status,
            lookup,
            gossip: client(),
            raft: None,
            admission: None,
            raft_view: watch::channel(RaftView::default()).1,
            membership: Arc::new(Membership::new(dir.clone(), Some(ClusterId::new(7)))),
            dir,
            host,
            tasks: Tasks::new().0,
        };
        let mut driver = JoinDriver::new(inputs, Sources::default(), evidence, source_statuses);
        driver.engine = Engine::new(Policy::default(), []);
        driver.handle(Event::Started);
        Self {
            driver,
            reported,
            _evidence: seen,
            _statuses: shown,
        }
    }

    /// An idle client that knows a server and another client.
    fn resting() -> Self {
        let mut world = Self::new();
        world.driver.check_members(&Roster::of(&pool(Alive, Alive)));
        assert!(matches!(world.driver.engine.phase(), Phase::Resting { .. }));
        world
    }

    /// Whether the engine started a new round.
    fn begins_a_round(&mut self, look: impl FnOnce(&mut JoinDriver)) -> bool {
        let before = self.driver.engine.phase();
        look(&mut self.driver);
        self.driver.engine.phase() != before
    }
}

/// A server and a client with these statuses.
fn pool(of_server: MemberStatus, of_client: MemberStatus) -> [Member; 2] {
    [
        server(1, "s1", of_server),
        member(50, "web1", of_client, Role::Client),
    ]
}

#[test]
fn join_policy_depends_on_role_and_cluster_state() {
    let config =
        |expect: &str| test_config(&["--server", "--data-dir=/data", "--bind=127.0.0.1", expect]);
    let three = config("--bootstrap-expect=3");
    let one = config("--bootstrap-expect=1");
    let usual = Policy::configured(three.retry_interval, None);
    let of_member = Policy::of_member(three.retry_interval, None);
    assert_ne!(usual, of_member);
    let refresh = std::time::Duration::from_mins(1);
    let of_server = |policy: &Policy| Policy {
        refresh,
        ..policy.clone()
    };
    let rows = [
        (&three, true, true, of_server(&usual).founding(true)),
        (&one, true, true, of_server(&usual).founding(true)),
        (&three, true, false, of_server(&of_member)),
        (&one, true, false, of_server(&of_member)),
        (&three, false, false, usual.clone()),
        (&one, false, true, usual),
    ];
    for (config, is_server, has_no_cluster, expected) in rows {
        assert_eq!(
            policy(config, is_server, has_no_cluster),
            expected,
            "{is_server} {has_no_cluster}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn isolated_agent_starts_join_round() {
    let mut world = World::resting();
    assert!(
        !world.begins_a_round(|driver| driver.check_members(&Roster::of(&pool(Alive, Failed))))
    );
    // The engine does not rest before it has seen a member.
    world.driver.check_members(&Roster::of(&[]));
    assert_eq!(world.driver.engine.phase(), Phase::Seeking);
    let mut world = World::resting();
    world
        .driver
        .check_members(&Roster::of(&pool(Failed, Failed)));
    assert_eq!(world.driver.engine.phase(), Phase::Seeking);
}

#[tokio::test(start_paused = true)]
async fn client_without_servers_starts_join_round() {
    let mut world = World::resting();
    assert!(world.begins_a_round(|driver| driver.check_members(&Roster::of(&pool(Failed, Alive)))));
    assert!(
        !world.begins_a_round(|driver| driver.check_members(&Roster::of(&pool(Failed, Alive)))),
        "once per fall"
    );
}

#[tokio::test(start_paused = true)]
async fn join_round_starts_after_ten_seconds_without_leader() {
    for leaves in [true, false] {
        let mut world = World::resting();
        let told = ServerReport {
            by: "192.0.2.1:8300".to_owned(),
            readiness: Readiness::plain(Reason::NoLeader),
        };
        world.reported.send_replace(Some(Ok(told)));
        world.driver.check_leader();
        advance(Duration::from_millis(9_900)).await;
        assert!(!world.begins_a_round(JoinDriver::check_leader));
        if leaves {
            advance(Duration::from_millis(100)).await;
            assert!(world.begins_a_round(JoinDriver::check_leader));
            continue;
        }
        // A leader returns in time, and is lost again.
        for reported in [Reason::Ready, Reason::NoLeader] {
            let readiness = Readiness::plain(reported);
            let by = String::new();
            world
                .reported
                .send_replace(Some(Ok(ServerReport { by, readiness })));
            world.driver.check_leader();
        }
        advance(Duration::from_millis(9_900)).await;
        assert!(!world.begins_a_round(JoinDriver::check_leader));
    }
}

#[tokio::test]
async fn stored_addresses_of_left_members_are_skipped() {
    let world = World::new();
    let stays = client_of(1);
    let leaves = client_of(2);
    let own = &world.driver.inputs.gossip;
    for other in [&stays, &leaves] {
        assert!(own.join(&[other.local_addr()]).await.failed.is_empty());
    }
    leaves.leave().await;
    let mut members = own.watch();
    let has_left = |members: &Arc<[Member]>| {
        members
            .iter()
            .any(|member| member.status == MemberStatus::Left)
    };
    drop(
        tokio::time::timeout(Duration::from_secs(20), members.wait_for(has_left))
            .await
            .unwrap(),
    );
    let unknown = "192.0.2.77:8301".parse().unwrap();
    let all = vec![stays.local_addr(), leaves.local_addr(), unknown];
    let left = world.driver.without_left_members(Source::Remembered(all));
    assert!(
        matches!(&left, Source::Remembered(rest) if *rest == [stays.local_addr(), unknown]),
        "{left:?}"
    );
}

#[tokio::test]
async fn stored_addresses_are_tried_until_one_answers() {
    let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let mut targets = vec![closed.local_addr().unwrap()];
    drop(closed);
    let own = client();
    let others: Vec<_> = (1..=12).map(client_of).collect();
    targets.extend(others.iter().map(Gossip::local_addr));
    let report = work::contact(&own, &targets, true).await;
    assert_eq!(report.failed.len(), 1);
    // On a loaded machine, a few more may have begun before the first answer.
    assert!((1..12).contains(&report.contacted.len()), "{report:?}");
}
