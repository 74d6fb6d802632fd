//! What the agent does with changes that the catalog rejects.

use super::*;

#[tokio::test(start_paused = true)]
async fn rejected_write_is_an_error_until_it_is_repaired() {
    let world = World::new().await;
    world.register(with_ttl("web")).await;
    // The catalog rejects a check whose service it doesn't have.
    world.catalog.apply(&Command::Deregister(Deregistration {
        node: "n1".to_owned(),
        service_id: Some("web".to_owned()),
        check_id: None,
    }));
    let services = &world.services;
    services
        .update_ttl("service:web", Health::Passing, "")
        .await
        .unwrap();
    for _ in 0..2 {
        let error = services.synced().await.unwrap_err();
        assert!(error.contains("check service:web"), "{error}");
    }
    sleep(Duration::from_secs(16)).await;
    services.synced().await.unwrap();
    assert_eq!(world.service_ids(), ["web"]);
}

#[tokio::test(start_paused = true)]
async fn write_beyond_its_rate_holds_up_no_other_and_is_repeated() {
    let world = World::new().await;
    let services = &world.services;
    *world.catalog.limited.lock().unwrap() = Some("service:greedy");
    for name in ["greedy", "web"] {
        services
            .register(definition(with_ttl(name)), false)
            .await
            .unwrap();
        services.synced().await.unwrap_err();
    }
    assert_eq!(world.service_ids(), ["web"]);
    *world.catalog.limited.lock().unwrap() = None;
    sleep(Duration::from_secs(16)).await;
    assert_eq!(world.service_ids(), ["greedy", "web"]);
}

#[tokio::test(start_paused = true)]
async fn many_rejected_services_cost_few_writes_and_each_gets_its_turn() {
    let world = World::new().await;
    let (catalog, runaway) = (&world.catalog, ApiCaller::with_token("runaway"));
    let runaway = world.services.for_caller(runaway);
    *catalog.denied.lock().unwrap() = Some("loop-");
    let names = (0..100).map(|n| format!("loop-a{n}"));
    for name in names.chain(["loop-z".to_owned()]) {
        let service = definition(with_ttl(&name));
        runaway.register(service, false).await.unwrap();
    }
    runaway.synced().await.unwrap_err();
    let counts = || [&catalog.rejections, &catalog.looks].map(|it| *it.lock().unwrap());
    let [rejections, looks] = counts();
    sleep(Duration::from_secs(46)).await;
    assert_eq!(counts(), [rejections + 3 * 17, looks]);
    let (denied, _advice) = world.services.denied(&[], |_| None).unwrap();
    assert!(denied.contains("more changes wait"), "{denied}");

    *catalog.denied.lock().unwrap() = Some("loop-a");
    sleep(Duration::from_mins(2)).await;
    assert_eq!(world.service_ids(), ["loop-z"]);
    *catalog.denied.lock().unwrap() = None;
    sleep(Duration::from_secs(16)).await;
    assert_eq!(
        (world.items().checks.len(), world.service_ids().len()),
        (101, 101)
    );
    assert_eq!(world.services.denied(&[], |_| None), None);
}

#[tokio::test(start_paused = true)]
async fn limited_change_of_health_is_repeated_soon_and_before_rejected_services() {
    let world = World::new().await;
    let (catalog, services) = (&world.catalog, &world.services);
    world.register(with_ttl("web")).await;
    *catalog.limited.lock().unwrap() = Some("n1");
    let register = async |name: &str| {
        let service = definition(with_ttl(name));
        services.register(service, false).await.unwrap();
        services.synced().await.unwrap_err();
    };
    register("first").await;
    let updated = services.update_ttl("service:web", Health::Warning, "");
    updated.await.unwrap();
    services.synced().await.unwrap_err();

    // Further rejections put off neither retry.
    *catalog.limited.lock().unwrap() = None;
    *catalog.denied.lock().unwrap() = Some("loop-");
    for second in (2..=16).step_by(2) {
        sleep(Duration::from_secs(2)).await;
        register(&format!("loop-{second}")).await;
        let has_health = world.health("service:web").unwrap().0 == Health::Warning;
        let has_service = world.service_ids() == ["first", "web"];
        let expected = (second > 5, second > 15);
        assert_eq!((has_health, has_service), expected, "after {second} s");
    }
}

#[tokio::test(start_paused = true)]
async fn service_keeps_its_health_while_its_new_definition_is_rejected() {
    let world = World::new().await;
    let services = &world.services;
    world.register(with_ttl("web")).await;
    *world.catalog.denied.lock().unwrap() = Some("new-tag");
    let changed = json!({"Name": "web", "Tags": ["new-tag"], "Check": {"TTL": "30s"}});
    services.register(definition(changed), false).await.unwrap();
    for (status, seconds) in [(Health::Passing, 16), (Health::Critical, 0)] {
        services
            .update_ttl("service:web", status, "")
            .await
            .unwrap();
        services.synced().await.unwrap_err();
        assert_eq!(world.health("service:web").unwrap().0, status);
        sleep(Duration::from_secs(seconds)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn service_that_fails_while_its_token_is_denied_leaves_the_catalog_until_that_ends() {
    let world = World::new().await;
    world.register(with_ttl("web")).await;
    world.update_ttl("service:web", Health::Passing, "").await;
    *world.catalog.denied.lock().unwrap() = Some("service:web");
    sleep(Duration::from_secs(29)).await;
    assert_eq!(world.service_ids(), ["web"]);
    for seconds in [2, 300] {
        sleep(Duration::from_secs(seconds)).await;
        assert!(world.service_ids().is_empty() && world.services.denied(&[], |_| None).is_some());
    }
    *world.catalog.denied.lock().unwrap() = None;
    sleep(Duration::from_secs(16)).await;
    assert_eq!(world.health("service:web").unwrap().0, Health::Critical);
}

/// An agent with the stored files of `file_store`, whose writes with the token `other` go to `refusing`.
async fn with_refused_token(file_store: Arc<MemoryFiles>, refusing: &Arc<FakeCatalog>) -> World {
    let services = Services::new(RULES, node("n1"), Arc::<MemoryFiles>::clone(&file_store));
    services.restore().await;
    let catalog = Arc::<FakeCatalog>::default();
    let (allowing, refusing) = (Arc::clone(&catalog), Arc::clone(refusing));
    let catalog_for: CatalogFor = Arc::new(move |caller| {
        let is_refused = caller == ApiCaller::with_token("other");
        Arc::<FakeCatalog>::clone(if is_refused { &refusing } else { &allowing })
    });
    let running = services.clone();
    let running = tokio::spawn(async move { running.run(catalog_for).await });
    World {
        services,
        catalog,
        file_store,
        running,
    }
}

#[tokio::test(start_paused = true)]
async fn service_is_out_of_the_catalog_while_a_rejected_check_of_another_token_is_critical() {
    for is_denied in [true, false] {
        let refusing = Arc::<FakeCatalog>::default();
        *refusing.denied.lock().unwrap() = is_denied.then_some("");
        *refusing.over_quota.lock().unwrap() = Some("");
        let world = with_refused_token(Arc::default(), &refusing).await;
        world.register(json!({"Name": "web"})).await;
        let check = json!({"Name": "extra", "ServiceID": "web", "TTL": "1h"});
        let check = CheckDefinition::read(Loose::new(check).unwrap()).unwrap();
        let other = world.services.for_caller(ApiCaller::with_token("other"));
        other.register_check(check).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        assert!(world.service_ids().is_empty());

        // After a leave, the catalog has nothing of the node.
        world.running.abort();
        let world = with_refused_token(world.file_store, &refusing).await;
        sleep(Duration::from_secs(1)).await;
        let writes = || world.catalog.written.lock().unwrap().len();
        let before = writes();
        sleep(Duration::from_mins(5)).await;
        assert_eq!((world.service_ids().len(), writes()), (0, before));
        let line = world.services.synced().await.unwrap_err();
        assert!(line.starts_with("check extra: "), "{line}");
        assert!(line.contains("web has failed"), "{line}");

        for (status, seconds, listed) in [(Health::Passing, 1, 1), (Health::Critical, 1, 0)] {
            world
                .services
                .update_ttl("extra", status, "")
                .await
                .unwrap();
            sleep(Duration::from_secs(seconds)).await;
            assert_eq!(world.service_ids().len(), listed, "{status:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn end_of_maintenance_fails_until_the_service_is_back_in_the_catalog() {
    let world = World::new().await;
    let services = &world.services;
    world.register(json!({"Name": "web"})).await;
    *world.catalog.denied.lock().unwrap() = Some("Register");
    for is_on in [true, false] {
        services.maintain(Some("web"), is_on, "").await.unwrap();
        services.maintenance_synced(Some("web")).await.unwrap_err();
    }
    *world.catalog.denied.lock().unwrap() = None;
    services.maintenance_synced(Some("web")).await.unwrap();
    assert_eq!(world.service_ids(), ["web"]);
}

#[tokio::test(start_paused = true)]
async fn refused_maintenance_of_the_node_fails_and_withholds_all_services() {
    let world = World::new().await;
    let services = &world.services;
    world.register(with_ttl("web")).await;
    *world.catalog.denied.lock().unwrap() = Some("_node_maintenance");
    services.maintain(None, true, "").await.unwrap();
    let error = services.maintenance_synced(None).await.unwrap_err();
    assert!(
        error.to_string().contains("kept out of the catalog"),
        "{error}"
    );
    let later = definition(with_ttl("later"));
    services.register(later, false).await.unwrap();
    sleep(Duration::from_mins(5)).await;
    assert_eq!(world.service_ids(), [""; 0]);

    *world.catalog.denied.lock().unwrap() = None;
    services.maintain(None, false, "").await.unwrap();
    services.maintenance_synced(None).await.unwrap();
    assert_eq!(world.service_ids(), ["later", "web"]);
    assert_eq!(world.items().checks.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn service_that_the_catalog_shows_as_critical_stays_although_another_check_is_rejected() {
    let world = World::new().await;
    world.register(with_ttl("web")).await;
    *world.catalog.over_quota.lock().unwrap() = Some("extra");
    let check = json!({"Name": "extra", "ServiceID": "web", "TTL": "1h"});
    let check = CheckDefinition::read(Loose::new(check).unwrap()).unwrap();
    world.services.register_check(check).await.unwrap();
    world.services.synced().await.unwrap_err();
    assert_eq!(world.service_ids(), ["web"]);
}

#[tokio::test(start_paused = true)]
async fn limited_check_goes_along_with_the_next_change_of_its_token() {
    let world = World::new().await;
    let services = &world.services;
    for name in ["quiet", "flapping"] {
        world.register(with_ttl(name)).await;
    }
    for (check, limited) in [("service:quiet", Some("n1")), ("service:flapping", None)] {
        *world.catalog.limited.lock().unwrap() = limited;
        services
            .update_ttl(check, Health::Warning, "")
            .await
            .unwrap();
        services.synced().await.unwrap_err();
    }
    assert_eq!(world.health("service:quiet").unwrap().0, Health::Warning);
}

#[tokio::test(start_paused = true)]
async fn denial_is_reported_behind_three_other_refusals() {
    let world = World::new().await;
    let names = ["a", "b", "c", "d"];
    for name in names {
        world.register(with_ttl(name)).await;
    }
    *world.catalog.denied.lock().unwrap() = Some("service:d");
    for name in names {
        world.catalog.apply(&Command::Deregister(Deregistration {
            node: "n1".to_owned(),
            service_id: Some(name.to_owned()),
            check_id: None,
        }));
        let (services, check) = (&world.services, format!("service:{name}"));
        let updated = services.update_ttl(&check, Health::Passing, "");
        updated.await.unwrap();
    }
    world.services.synced().await.unwrap_err();
    let (denied, _advice) = world.services.denied(&[], |_| None).unwrap();
    assert!(denied.starts_with("check service:d"), "{denied}");
}
