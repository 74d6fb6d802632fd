//! Services with a catalog, in virtual time.

mod rejected;

use std::sync::Arc;
use std::time::Duration;

use quorate_base::types::{Check, Health, Loose, NODE_MAINTENANCE, Service};
use quorate_definitions::{CheckDefinition, ServiceDefinition};
use quorate_state::{Command, Deregistration, NodeItems, Registration, SERF_HEALTH};
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use tokio::time::{Instant, advance, sleep};

use super::testing::{FakeCatalog, MemoryFiles, RULES, node};
use super::*;

/// An agent with its files and the catalog of its cluster.
struct World {
    services: Services,
    catalog: Arc<FakeCatalog>,
    file_store: Arc<MemoryFiles>,
    running: JoinHandle<()>,
}

impl World {
    async fn new() -> Self {
        Self::on(Arc::default(), Arc::default(), &[]).await
    }

    async fn on(catalog: Arc<FakeCatalog>, file_store: Arc<MemoryFiles>, files: &[Value]) -> Self {
        let kept = Arc::<MemoryFiles>::clone(&file_store);
        let services = Services::new(RULES, node("n1"), kept);
        services.take_files(files, &[]).await;
        services.restore().await;
        let running = tokio::spawn({
            let (services, catalog) = (services.clone(), Arc::clone(&catalog));
            async move {
                services
                    .run(Arc::new(move |_caller| Arc::<FakeCatalog>::clone(&catalog)))
                    .await;
            }
        });
        let mut listed = services.listed();
        listed.wait_for(|is_listed| *is_listed).await.unwrap();
        Self {
            services,
            catalog,
            file_store,
            running,
        }
    }

    /// The same agent after its process was killed and started again.
    async fn restarted(self, files: &[Value]) -> Self {
        self.running.abort();
        Self::on(self.catalog, self.file_store, files).await
    }

    async fn register(&self, body: Value) {
        let definition = ServiceDefinition::read(Loose::new(body).unwrap()).unwrap();
        self.services.register(definition, false).await.unwrap();
        self.services.synced().await.unwrap();
    }

    fn items(&self) -> NodeItems {
        self.catalog.items("n1").unwrap()
    }

    fn service_ids(&self) -> Vec<String> {
        let services = self.items().services.into_iter();
        services.map(|entry| entry.service.id.clone()).collect()
    }

    /// State and output of a check in the catalog.
    fn health(&self, id: &str) -> Option<(Health, String)> {
        let checks = self.items().checks;
        let found = checks.iter().find(|entry| entry.check.id == id)?;
        Some((found.check.status, found.check.output.clone()))
    }

    fn tag_in_catalog(&self, id: &str, tag: &str) {
        let mut changed = (*self.services.service(id).unwrap()).clone();
        changed.tags = vec![tag.to_owned()];
        self.catalog.apply(&Command::Register(vec![Registration {
            node: node("n1"),
            skip_node_update: true,
            service: Some(changed),
            checks: Vec::new(),
        }]));
    }

    async fn update_ttl(&self, id: &str, status: Health, text: &str) {
        if self.services.update_ttl(id, status, text).await.unwrap() {
            self.services.synced().await.unwrap();
        }
    }
}

fn with_ttl(name: &str) -> Value {
    json!({"Name": name, "Port": 80, "Check": {"TTL": "30s"}})
}

#[tokio::test(start_paused = true)]
async fn registration_and_deregistration_reach_catalog() {
    let world = World::new().await;
    world.register(with_ttl("web")).await;
    assert_eq!(world.service_ids(), ["web"]);
    let critical = (Health::Critical, String::new());
    assert_eq!(world.health("service:web"), Some(critical));
    world
        .update_ttl("service:web", Health::Passing, "fine")
        .await;
    let fine = (Health::Passing, "fine".to_owned());
    assert_eq!(world.health("service:web"), Some(fine));
    world.services.deregister("web").await.unwrap();
    world.services.synced().await.unwrap();
    assert!(world.service_ids().is_empty() && world.health("service:web").is_none());
    let told = world.services.deregister("web").await.unwrap_err();
    assert!(matches!(told, ServicesError::NotFound(_)), "{told}");
}

#[tokio::test(start_paused = true)]
async fn backlog_larger_than_a_log_entry_is_synced() {
    for (services, checks, output_bytes) in [(80, 1, 60_000), (1, 80, 60_000), (1, 2, 5 << 20)] {
        let world = World::new().await;
        let rules = Rules {
            output_max: usize::MAX,
            ..RULES
        };
        world.services.configure(rules, tls::Caller::default());
        for n in 0..services {
            let check = |c| json!({"CheckID": format!("{n}-{c}"), "TTL": "30s"});
            let checks: Value = (0..checks).map(check).collect();
            world
                .register(json!({"Name": format!("web{n}"), "Checks": checks}))
                .await;
        }
        *world.catalog.failure.lock().unwrap() = Some("no leader".to_owned());
        let output = "x".repeat(output_bytes);
        for entry in world.items().checks {
            let updating = world
                .services
                .update_ttl(&entry.check.id, Health::Warning, &output);
            updating.await.unwrap();
        }
        *world.catalog.failure.lock().unwrap() = None;
        world.services.synced().await.unwrap();
        let statuses: Vec<_> = world
            .items()
            .checks
            .iter()
            .map(|it| it.check.status)
            .collect();
        assert_eq!(statuses, vec![Health::Warning; services * checks]);
    }
}

#[tokio::test(start_paused = true)]
async fn ttl_check_expires_to_critical() {
    let world = World::new().await;
    world.register(with_ttl("web")).await;
    for _ in 0..3 {
        world
            .update_ttl("service:web", Health::Passing, "fine")
            .await;
        sleep(Duration::from_secs(29)).await;
        assert_eq!(world.health("service:web").unwrap().0, Health::Passing);
    }
    sleep(Duration::from_secs(2)).await;
    let (status, output) = world.health("service:web").unwrap();
    assert_eq!(status, Health::Critical);
    assert_eq!(
        output,
        "TTL expired (last output before timeout follows): fine"
    );
}

#[tokio::test(start_paused = true)]
async fn ttl_report_counts_while_another_change_waits_for_the_disk() {
    let world = World::new().await;
    world.register(with_ttl("web")).await;
    let writing = world.services.0.persist_lock.lock().await;
    let report = world.update_ttl("service:web", Health::Passing, "fine");
    let slow_disk = async {
        sleep(Duration::from_secs(10)).await;
        assert_eq!(world.health("service:web").unwrap().0, Health::Passing);
        drop(writing);
    };
    tokio::join!(report, slow_disk);
    let world = world.restarted(&[]).await;
    let fine = (Health::Passing, "fine".to_owned());
    assert_eq!(world.health("service:web"), Some(fine));
}

#[tokio::test(start_paused = true)]
async fn long_critical_service_is_deregistered() {
    let world = World::new().await;
    let mut body = with_ttl("web");
    body["Check"]["DeregisterCriticalServiceAfter"] = json!("90s");
    world.register(body).await;
    world.update_ttl("service:web", Health::Critical, "").await;
    sleep(Duration::from_mins(1)).await;
    world.update_ttl("service:web", Health::Warning, "").await;
    world.update_ttl("service:web", Health::Critical, "").await;
    sleep(Duration::from_secs(85)).await;
    assert_eq!(world.service_ids(), ["web"], "counted anew");
    sleep(Duration::from_secs(10)).await;
    assert!(world.service_ids().is_empty());
}

#[tokio::test(start_paused = true)]
async fn service_that_was_removed_as_critical_is_named_until_it_returns_or_for_an_hour() {
    let world = World::new().await;
    let mut body = with_ttl("web");
    body["Check"]["TTL"] = json!("1h");
    body["Check"]["DeregisterCriticalServiceAfter"] = json!("1m");
    for _ in 0..2 {
        world.register(body.clone()).await;
        world
            .update_ttl("service:web", Health::Critical, "404")
            .await;
        assert!(world.services.removed_as_critical().is_empty());
        sleep(Duration::from_mins(2)).await;
        assert_eq!(world.services.removed_as_critical(), ["web (404)"]);
    }
    sleep(Duration::from_hours(1)).await;
    assert!(world.services.removed_as_critical().is_empty());
}

#[tokio::test(start_paused = true)]
async fn check_flaps_from_its_third_failure_until_they_pause() {
    let world = World::new().await;
    world.register(with_ttl("web")).await;
    for _ in 0..2 {
        for _ in 0..3 {
            assert!(world.services.flapping().is_empty());
            world.update_ttl("service:web", Health::Passing, "").await;
            sleep(Duration::from_secs(40)).await;
        }
        assert_eq!(world.services.flapping(), ["service:web (TTL expired)"]);
        sleep(Duration::from_mins(2)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn output_update_is_deferred_while_status_is_unchanged() {
    let world = World::new().await;
    world.register(with_ttl("web")).await;
    world.update_ttl("service:web", Health::Passing, "1").await;
    let written = || world.catalog.written.lock().unwrap().len();
    let before = written();
    let begun = Instant::now();
    while world.health("service:web").unwrap().1 == "1" {
        world.update_ttl("service:web", Health::Passing, "2").await;
        sleep(Duration::from_secs(10)).await;
    }
    let waited = begun.elapsed();
    let (least, most) = (RULES.output_defer / 2, RULES.output_defer * 3 / 2);
    assert!(
        waited >= least && waited <= most + Duration::from_secs(20),
        "{waited:?}"
    );
    assert_eq!(written(), before + 1);
}

#[tokio::test(start_paused = true)]
async fn sync_removes_foreign_entries_except_leader_managed() {
    let world = World::new().await;
    let others = Registration {
        node: node("n1"),
        skip_node_update: true,
        service: None,
        checks: vec![check(SERF_HEALTH, ""), check("stray", "")],
    };
    let of = |id: &str| Registration {
        service: Some(service(id)),
        checks: Vec::new(),
        ..others.clone()
    };
    let all = vec![others.clone(), of("consul"), of("stray")];
    world.catalog.apply(&Command::Register(all));
    world.register(with_ttl("web")).await;
    world.services.look_again();
    sleep(Duration::from_secs(1)).await;
    assert_eq!(world.service_ids(), ["consul", "web"]);
    assert!(world.health(SERF_HEALTH).is_some() && world.health("stray").is_none());
}

/// Earlier versions stored such registrations, and a file can add the second spelling of an id.
#[tokio::test(start_paused = true)]
async fn removal_spares_what_shares_its_id_in_the_catalog() {
    let world = World::new().await;
    let serf = json!({"Name": "web", "Check": {"CheckID": SERF_HEALTH, "TTL": "1h"}});
    for body in [with_ttl("db"), with_ttl("DB"), serf] {
        world.register(body).await;
    }
    world.services.deregister("DB").await.unwrap();
    world.services.deregister_check(SERF_HEALTH).await.unwrap();
    world.services.synced().await.unwrap();
    assert_eq!(world.service_ids(), ["db", "web"]);
    assert!(world.health("service:db").is_some() && world.health(SERF_HEALTH).is_some());
}

fn check(id: &str, service: &str) -> Check {
    Check {
        id: id.to_owned(),
        service_id: service.to_owned(),
        ..Check::default()
    }
}

fn service(id: &str) -> Service {
    Service {
        id: id.to_owned(),
        name: id.to_owned(),
        ..Service::default()
    }
}

#[tokio::test(start_paused = true)]
async fn missing_catalog_entry_is_restored_within_two_minutes() {
    let world = World::new().await;
    world.register(with_ttl("web")).await;
    world.catalog.apply(&Command::Deregister(Deregistration {
        node: "n1".to_owned(),
        service_id: Some("web".to_owned()),
        check_id: None,
    }));
    assert!(world.service_ids().is_empty());
    sleep(Duration::from_secs(121)).await;
    assert_eq!(world.service_ids(), ["web"]);
    assert!(world.health("service:web").is_some());
}

#[tokio::test(start_paused = true)]
async fn tag_override_keeps_catalog_tags() {
    let world = World::new().await;
    for (name, is_kept) in [("mine", false), ("yours", true)] {
        world
            .register(json!({"Name": name, "Tags": ["own"], "EnableTagOverride": is_kept}))
            .await;
        world.tag_in_catalog(name, "other");
    }
    world.services.look_again();
    sleep(Duration::from_secs(1)).await;
    let services = world.items().services;
    let tags: Vec<&str> = services
        .iter()
        .map(|it| it.service.tags[0].as_str())
        .collect();
    assert_eq!(tags, ["own", "other"]);
    assert_eq!(world.services.service("yours").unwrap().tags, ["other"]);
}

#[tokio::test(start_paused = true)]
async fn reload_keeps_tags_that_the_catalog_owns() {
    let file = |port| [json!({"name": "db", "port": port, "enable_tag_override": true})];
    let world = World::on(Arc::default(), Arc::default(), &file(1)).await;
    for (port, tag) in [(2, "active"), (2, "standby")] {
        world.tag_in_catalog("db", tag);
        world.services.take_files(&file(port), &[]).await;
        world.services.synced().await.unwrap();
        let listed = &world.items().services[0].service;
        assert_eq!((listed.port, listed.tags.concat()), (port, tag.to_owned()));
    }
}

#[tokio::test(start_paused = true)]
async fn node_is_not_listed_while_a_live_node_has_its_name() {
    let catalog = Arc::new(FakeCatalog::default());
    let holder = |status| {
        let mut registration = Registration {
            node: node("n1"),
            skip_node_update: false,
            service: Some(service("db")),
            checks: vec![check(SERF_HEALTH, "")],
        };
        registration.node.id = Some(quorate_base::types::NodeId::new(8));
        registration.checks[0].status = status;
        Command::Register(vec![registration])
    };
    catalog.apply(&holder(Health::Passing));
    let mut starting = Box::pin(World::on(Arc::clone(&catalog), Arc::default(), &[]));
    let listed = tokio::time::timeout(Duration::from_mins(1), &mut starting).await;
    assert!(listed.is_err());
    let looks = *catalog.looks.lock().unwrap();
    assert!((30..=64).contains(&looks), "{looks}");
    assert_eq!(catalog.items("n1").unwrap().services.len(), 1);
    catalog.apply(&holder(Health::Critical));
    assert_eq!(starting.await.items().node.info.id, node("n1").id);
}

#[tokio::test(start_paused = true)]
async fn registration_without_leader_syncs_later() {
    let world = World::new().await;
    let set = |failure: Option<&str>| {
        *world.catalog.failure.lock().unwrap() = failure.map(str::to_owned);
    };
    set(Some("No cluster leader"));
    let definition = ServiceDefinition::read(Loose::new(with_ttl("web")).unwrap()).unwrap();
    world.services.register(definition, false).await.unwrap();
    let told = world.services.synced().await;
    assert_eq!(told, Err("No cluster leader".to_owned()));
    set(None);
    sleep(Duration::from_secs(1)).await;
    assert_eq!(world.service_ids(), ["web"]);
}

#[tokio::test(start_paused = true)]
async fn concurrent_registrations_are_batched() {
    let world = World::new().await;
    let before = world.catalog.written.lock().unwrap().len();
    let names: Vec<String> = (0..20).map(|n| format!("s{n}")).collect();
    let all = names.iter().map(|name| world.register(with_ttl(name)));
    futures_util::future::join_all(all).await;
    assert_eq!(world.service_ids().len(), 20);
    let written = world.catalog.written.lock().unwrap().len() - before;
    assert!(written <= 3, "{written} commands");
}

#[tokio::test(start_paused = true)]
async fn restart_keeps_services_and_check_status() {
    let world = World::new().await;
    world.register(with_ttl("web")).await;
    let mut run = with_ttl("run");
    // No process listens there, and the first run comes within a second.
    run["Check"] = json!({"TCP": "127.0.0.1:1", "Interval": "1h", "Status": "passing"});
    world.register(run).await;
    world.services.note_run("service:run");
    world
        .update_ttl("service:web", Health::Passing, "fine")
        .await;
    world.services.maintain(None, true, "work").await.unwrap();
    let passing = Some(Health::Passing);
    let state = |world: &World, id: &str| world.health(id).map(|(status, _)| status);
    tokio::task::yield_now().await;
    assert_eq!(state(&world, "service:run"), passing);
    let world = world.restarted(&[]).await;
    assert_eq!(world.service_ids(), ["run", "web"]);
    assert_eq!(state(&world, "service:web"), passing);
    assert_eq!(state(&world, "service:run"), passing);
    assert_eq!(state(&world, NODE_MAINTENANCE), Some(Health::Critical));
    world.services.deregister("web").await.unwrap();
    let world = world.restarted(&[]).await;
    assert_eq!(world.service_ids(), ["run"]);
}

#[tokio::test(start_paused = true)]
async fn check_keeps_its_earlier_entry_until_it_runs_after_a_restart() {
    let world = World::new().await;
    let mut web = with_ttl("web");
    web["Check"] = json!({"TCP": "127.0.0.1:1", "Interval": "1h"});
    world.register(web).await;
    world.services.note_run("service:web");
    tokio::task::yield_now().await;
    let mut earlier = world.services.deciding_checks("web");
    Arc::make_mut(&mut earlier[0].check).status = Health::Passing;
    let status = |services: &Services| {
        let checks = services.present_checks("web", &earlier).unwrap();
        checks[0].check.status
    };
    assert_eq!(status(&world.services), Health::Critical);

    let restarted = Services::new(RULES, node("n1"), world.file_store);
    restarted.restore().await;
    assert_eq!(status(&restarted), Health::Passing);
}

#[tokio::test(start_paused = true)]
async fn result_counts_after_a_restart_only_if_it_is_recent_and_of_this_boot() {
    let world = World::new().await;
    let set_clock = |seconds: u64| *world.file_store.now_ms.lock().unwrap() = seconds * 1000;
    set_clock(100);
    world.services.set_boot("first".to_owned());
    // This kind of check ends without any input or output.
    let check = json!({"OSService": "unit", "Interval": "10s"});
    world.register(json!({"Name": "web", "Check": check})).await;
    sleep(Duration::from_secs(3)).await;
    world.running.abort();
    let mut found = world.items();
    Arc::make_mut(&mut found.checks[0].check).status = Health::Passing;
    for (boot, seconds, expected) in [
        ("first", 129, Health::Passing),
        ("first", 131, Health::Critical),
        ("first", 99, Health::Critical),
        ("second", 101, Health::Critical),
    ] {
        set_clock(seconds);
        let file_store = Arc::<MemoryFiles>::clone(&world.file_store);
        let services = Services::new(RULES, node("n1"), file_store);
        services.set_boot(boot.to_owned());
        services.restore().await;
        services.change(|table, _| table.compare(Some(&found)));
        let status = services.checks()[0].check.status;
        assert_eq!(status, expected, "{boot} {seconds}");
    }
}

#[tokio::test(start_paused = true)]
async fn result_of_consul_counts_until_the_first_run() {
    let world = World::new().await;
    let check = json!({"OSService": "unit", "Interval": "10s"});
    world.register(json!({"Name": "web", "Check": check})).await;
    sleep(Duration::from_secs(3)).await;
    world.running.abort();
    let mut found = world.items();
    Arc::make_mut(&mut found.checks[0].check).status = Health::Passing;
    let mark = quorate_base::types::META_ON_CONSUL.to_owned();
    found.node.info.meta.insert(mark, "pending".to_owned());
    let file_store = Arc::<MemoryFiles>::clone(&world.file_store);
    let started = Services::new(RULES, node("n1"), file_store);
    started.set_boot("other".to_owned());
    started.restore().await;
    for (services, expected) in [
        (&started, Health::Passing),
        (&world.services, Health::Critical),
    ] {
        services.change(|table, _| table.compare(Some(&found)));
        assert_eq!(services.checks()[0].check.status, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn quick_restart_gives_a_report_that_was_valid_a_whole_ttl() {
    let files = [
        json!({"name": "web", "check": {"ttl": "30s", "status": "passing"}}),
        json!({"name": "proxy", "check": {"alias_service": "web"}}),
    ];
    // The agent stops and starts so many seconds after the report.
    for (stop, start, expected) in [
        (19, 20, Health::Passing),
        (29, 32, Health::Passing),
        (31, 32, Health::Critical),
        (29, 91, Health::Critical),
    ] {
        let world = World::on(Arc::default(), Arc::default(), &files).await;
        world.update_ttl("service:web", Health::Passing, "").await;
        sleep(Duration::from_secs(stop)).await;
        *world.file_store.now_ms.lock().unwrap() = start * 1000;
        let world = world.restarted(&files).await;
        sleep(Duration::from_secs(29)).await;
        for id in ["service:web", "service:proxy"] {
            assert_eq!(world.health(id).unwrap().0, expected, "{id} {stop} {start}");
        }
        sleep(Duration::from_secs(2)).await;
        let expired = (Health::Critical, "TTL expired".to_owned());
        assert_eq!(world.health("service:web"), Some(expired));
    }
}

#[tokio::test(start_paused = true)]
async fn file_definitions_override_and_are_removed_with_file() {
    let world = World::new().await;
    world.register(json!({"Name": "web", "Port": 1})).await;
    let files = [
        json!({"name": "web", "port": 2}),
        json!({"name": "db", "check": {"ttl": "1m"}}),
    ];
    let world = world.restarted(&files).await;
    assert_eq!(world.service_ids(), ["db", "web"]);
    assert_eq!(world.services.service("web").unwrap().port, 2);
    world.services.take_files(&files[1..], &[]).await;
    world.services.synced().await.unwrap();
    assert_eq!(world.service_ids(), ["db"]);
    let world = world.restarted(&[]).await;
    assert!(
        world.service_ids().is_empty(),
        "nothing is left of what a file replaced"
    );
}

#[tokio::test(start_paused = true)]
async fn alias_check_mirrors_other_service() {
    let world = World::new().await;
    world.register(with_ttl("db")).await;
    world
        .register(json!({"Name": "web", "Check": {"AliasService": "db"}}))
        .await;
    assert_eq!(world.health("service:web").unwrap().0, Health::Critical);
    world.update_ttl("service:db", Health::Passing, "").await;
    assert_eq!(world.health("service:web").unwrap().0, Health::Passing);
    world.services.deregister("db").await.unwrap();
    world.services.synced().await.unwrap();
    let (status, output) = world.health("service:web").unwrap();
    assert_eq!(status, Health::Critical);
    assert!(output.contains("Service db could not be found"), "{output}");
}

#[tokio::test(start_paused = true)]
async fn existing_checks_are_replaced_only_on_request() {
    let world = World::new().await;
    world.register(with_ttl("web")).await;
    let bare = || ServiceDefinition::read(Loose::new(json!({"Name": "web"})).unwrap()).unwrap();
    world.services.register(bare(), false).await.unwrap();
    assert_eq!(world.services.checks().len(), 1);
    world.services.register(bare(), true).await.unwrap();
    assert!(world.services.checks().is_empty());
}

#[tokio::test(start_paused = true)]
async fn remote_script_checks_need_permission() {
    let body = json!({"Name": "x", "Args": ["true"], "Interval": "1h"});
    let check = || CheckDefinition::read(Loose::new(body.clone()).unwrap()).unwrap();
    let with = |api_runs_scripts| {
        let rules = Rules {
            api_runs_scripts,
            ..RULES
        };
        Services::new(rules, node("n1"), Arc::new(MemoryFiles::default()))
    };
    let told = with(false).register_check(check()).await.unwrap_err();
    let advice =
        "from remote calls; define the check in a configuration file, and set 'enable_local";
    assert!(told.to_string().contains(advice), "{told}");
    with(true).register_check(check()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn check_output_is_truncated() {
    let services = testing::idle("n1");
    let body = json!({"Name": "x", "TTL": "1h", "OutputMaxSize": 4});
    let check = CheckDefinition::read(Loose::new(body).unwrap()).unwrap();
    services.register_check(check).await.unwrap();
    advance(Duration::from_secs(1)).await;
    services
        .update_ttl("x", Health::Passing, "12\u{e4}45")
        .await
        .unwrap();
    let output = services.checks()[0].check.output.clone();
    assert_eq!(output, "12\u{e4} ... (captured 4 of 6 bytes)");
}

fn definition(body: Value) -> ServiceDefinition {
    ServiceDefinition::read(Loose::new(body).unwrap()).unwrap()
}

#[tokio::test(start_paused = true)]
async fn registration_that_cannot_be_stored_has_no_effect() {
    for folder in [files::SERVICES, files::CHECKS] {
        let world = World::new().await;
        *world.file_store.broken.lock().unwrap() = Some(folder);
        let services = &world.services;
        services
            .register(definition(with_ttl("web")), false)
            .await
            .unwrap_err();
        if folder == files::CHECKS {
            let check = Loose::new(json!({"Name": "x", "TTL": "1h"})).unwrap();
            let check = CheckDefinition::read(check).unwrap();
            services.register_check(check).await.unwrap_err();
            services.maintain(None, true, "").await.unwrap_err();
        }
        assert_eq!(services.counts(), Counts::default(), "{folder}");
        let world = world.restarted(&[]).await;
        assert_eq!(world.services.counts(), Counts::default(), "{folder}");
    }
}

#[tokio::test(start_paused = true)]
async fn stored_registration_takes_effect_even_if_the_client_hangs_up() {
    let file_store = MemoryFiles {
        hangs: true,
        ..MemoryFiles::default()
    };
    let services = Services::new(RULES, node("n1"), Arc::new(file_store));
    let registering = services.register(definition(with_ttl("web")), false);
    tokio::time::timeout(Duration::from_secs(1), registering)
        .await
        .unwrap_err();
    assert!(services.service("web").is_some());
}

#[tokio::test(start_paused = true)]
async fn ttl_check_from_a_file_keeps_its_state_across_a_restart() {
    let files = [with_ttl("web")];
    let world = World::on(Arc::default(), Arc::default(), &files).await;
    world
        .update_ttl("service:web", Health::Passing, "fine")
        .await;
    let world = world.restarted(&files).await;
    let fine = (Health::Passing, "fine".to_owned());
    assert_eq!(world.health("service:web"), Some(fine));
    // The stored state doesn't apply to a check of another type with the same id.
    let services = Services::new(RULES, node("n1"), world.file_store);
    let script = json!({"Name": "web", "Check": {"Args": ["true"], "Interval": "1h"}});
    services.take_files(&[script], &[]).await;
    services.restore().await;
    assert_eq!(services.checks()[0].check.status, Health::Critical);
}

/// A service with its optional fields, and a check of each type.
fn full_service() -> Value {
    json!({
        "ID": "web-1", "Name": "web", "Tags": ["a"], "Address": "192.0.2.1", "Port": 80,
        "TaggedAddresses": {"wan": {"Address": "192.0.2.2", "Port": 81}},
        "Meta": {"k": "v"}, "Weights": {"Passing": 3, "Warning": 2}, "EnableTagOverride": true,
        "Locality": {"Region": "r", "Zone": "z"},
        "Checks": [
            {"CheckID": "ttl", "Name": "n", "Notes": "note", "Status": "warning", "TTL": "30s"},
            {
                "HTTP": "https://web.test/", "Method": "POST", "Header": {"A": ["1", "2"]},
                "Body": "b", "DisableRedirects": true, "TLSServerName": "tls.test",
                "TLSSkipVerify": true, "Interval": "10s", "Timeout": "2s", "OutputMaxSize": 99,
                "SuccessBeforePassing": 2, "FailuresBeforeWarning": 3, "FailuresBeforeCritical": 4,
                "DeregisterCriticalServiceAfter": "5m",
            },
            {"TCP": "web.test:1", "TCPUseTLS": true, "Interval": "10s"},
            {"UDP": "web.test:2", "Interval": "10s"},
            {"GRPC": "web.test:3/s", "GRPCUseTLS": true, "Interval": "10s"},
            {"H2PING": "web.test:4", "H2PingUseTLS": false, "Interval": "10s"},
            {"AliasNode": "n2", "AliasService": "db"},
            {"Args": ["true", "x"], "Interval": "10s"},
            {"DockerContainerID": "c", "Shell": "sh", "Args": ["true"], "Interval": "10s"},
            {"OSService": "unit", "Interval": "10s"},
        ],
    })
}

#[tokio::test(start_paused = true)]
async fn files_of_services_and_checks_are_pinned() {
    let file_store = Arc::new(MemoryFiles::default());
    let open = || Services::new(RULES, node("n1"), Arc::<MemoryFiles>::clone(&file_store));
    let written = open();
    written
        .register(definition(full_service()), false)
        .await
        .unwrap();
    written
        .update_ttl("ttl", Health::Passing, "fine")
        .await
        .unwrap();
    written.maintain(None, true, "work").await.unwrap();
    let files = file_store.files.lock().unwrap().clone();
    let lines = files.iter().map(|((folder, name), bytes)| {
        let mut content: Value = serde_json::from_slice(bytes).unwrap();
        content.sort_all_objects();
        format!("{folder}/{name} {content}\n")
    });
    quorate_formats::pin_lines("service-files", &lines.collect::<Vec<_>>().concat());

    let restored = open();
    restored.restore().await;
    assert_eq!(restored.services(), written.services());
    assert_eq!(restored.checks(), written.checks());
    let definitions = |table: &Table| {
        let rows = table.checks.values();
        rows.map(|row| row.definition.clone()).collect::<Vec<_>>()
    };
    assert_eq!(restored.read(definitions), written.read(definitions));
}

#[tokio::test]
async fn registrations_stop_at_the_agents_limit_and_leave_room_for_another_token() {
    let services = testing::idle("n1");
    lock(&services.0.table).capacity.max = 40_000;
    let register = async |token, name: &str| {
        let own = services.for_caller(ApiCaller::with_token(token));
        own.register(definition(with_ttl(name)), false).await
    };
    let mut names = Vec::new();
    for token in ["greedy", "other"] {
        let before = names.len();
        let refused = loop {
            let name = format!("s{}", names.len());
            match register(token, &name).await {
                Ok(()) => names.push(name),
                Err(error) => break error.to_string(),
            }
            assert!(names.len() < 1_000);
        };
        assert!(refused.contains("quota exceeded"), "{refused}");
        assert!(names.len() > before, "{token} found no room");
    }
    register("greedy", "s0").await.unwrap();
    for name in &names {
        services.deregister(name).await.unwrap();
    }
    assert_eq!(services.read(|table| table.capacity.taken), 0);
}

#[tokio::test(start_paused = true)]
async fn check_that_moves_to_another_service_decides_only_the_health_of_that() {
    let world = World::new().await;
    let ids = |service| {
        let checks = world.services.deciding_checks(service);
        checks
            .iter()
            .map(|entry| entry.check.id.clone())
            .collect::<Vec<_>>()
    };
    let with_check = |name| json!({"Name": name, "Check": {"CheckID": "moving", "TTL": "30s"}});
    world.register(with_check("web")).await;
    world
        .register(json!({"Name": "proxy", "Check": {"AliasService": "web"}}))
        .await;
    assert_eq!(world.health("service:proxy").unwrap().0, Health::Critical);
    world.register(with_check("db")).await;
    assert_eq!(world.health("service:proxy").unwrap().0, Health::Passing);
    world.services.maintain(None, true, "").await.unwrap();
    assert_eq!(ids("web"), [NODE_MAINTENANCE]);
    assert_eq!(ids("db"), [NODE_MAINTENANCE, "moving"]);
}
