//! Addresses: defaults, errors, and conflicts.

use std::net::IpAddr;

use super::{config, load, load_on, machine_with, mistakes};

const DATA: &str = "--data-dir=/data";

#[test]
fn advertise_address_must_be_unambiguous() {
    let on = |addrs: &[&str], word: &str| {
        let machine = machine_with(addrs);
        let loaded = load_on(&machine, &[DATA, word]);
        loaded
            .map(|loaded| loaded.config.advertise_addr)
            .map_err(|errors| errors.to_string())
    };
    let addr = |text: &str| Ok::<IpAddr, String>(text.parse().unwrap());
    assert_eq!(on(&["10.0.0.1"], "--log-json"), addr("10.0.0.1"));
    assert_eq!(on(&["2a01::1", "fe80::1"], "--bind=::"), addr("2a01::1"));
    assert_eq!(on(&[], "--bind=192.0.2.9"), addr("192.0.2.9"));
    assert_eq!(on(&[], "--advertise=192.0.2.9"), addr("192.0.2.9"));
    assert_eq!(
        on(&[], "--log-json"),
        Err(
            "No private IPv4 address found; bind_addr is 0.0.0.0, so an advertise address is \
             required: please configure one with 'bind' and/or 'advertise'"
                .to_owned()
        )
    );
    assert_eq!(
        on(&["10.0.0.1", "10.0.0.2"], "--log-json"),
        Err(
            "Multiple private IPv4 addresses found; bind_addr is 0.0.0.0, so an advertise address \
             is required (10.0.0.1, 10.0.0.2): please configure one with 'bind' \
             and/or 'advertise'"
                .to_owned()
        )
    );
    assert!(on(&["10.0.0.1"], "--bind=::").is_err());
    assert!(on(&[], "--advertise=0.0.0.0").is_err());
}

#[test]
fn invalid_bind_address_is_explained() {
    let rows = [
        ("", "cannot be empty"),
        ("unix:///tmp/x", "cannot be a unix socket"),
        (
            "10.0.0.1 10.0.0.2",
            "cannot contain multiple addresses; client_addr can",
        ),
        ("localhost", "must be an ip address"),
        (
            "{{ GetInterfaceIP \"eth9\" }}",
            "matches no interface of this machine, which has eth0 10.0.0.7",
        ),
        (
            "{{ GetPrivatIP }}",
            "has a template with the unknown function GetPrivatIP; did you mean GetPrivateIP?",
        ),
    ];
    for (addr, why) in rows {
        let told = mistakes(&[DATA, &format!("--bind={addr}")]);
        assert_eq!(told, [format!("-bind: bind_addr = {addr:?} {why}")]);
    }
}

#[test]
fn two_listeners_on_one_address_are_refused() {
    let told = mistakes(&[DATA, "--server-port=8301"]);
    assert_eq!(
        told,
        [
            "Serf LAN address 0.0.0.0:8301 already configured for RPC (change ports.serf_lan or \
             ports.server)"
        ]
    );
    assert_eq!(mistakes(&[DATA, "--http-port=8300"]).len(), 1);
    assert!(load(&[DATA, "--bind=10.0.0.1", "--http-port=8300"]).is_ok());
    assert!(
        load(&[
            DATA,
            "--server-port=0",
            "--serf-lan-port=0",
            "--http-port=auto"
        ])
        .is_ok()
    );
}

#[test]
fn templates_expand_in_all_address_settings() {
    let machine = machine_with(&["10.0.0.7", "192.168.1.7"]);
    let text = "--hcl=bind_addr = \"{{ GetInterfaceIP \\\"eth1\\\" }}\"\n\
                client_addr = \"127.0.0.1 {{ GetPrivateIP }}\"\n\
                addresses { dns = \"{{ GetInterfaceIP `docker0` }}\" }\n\
                retry_join = [\"{{ GetPrivateInterfaces | join `address` ` ` }}\", \"a\"]";
    let loaded = load_on(&machine, &[DATA, text]).unwrap();
    let config = loaded.config;
    assert_eq!(config.bind_addr, IpAddr::from([192, 168, 1, 7]));
    assert_eq!(config.advertise_addr, config.bind_addr);
    let clients = [IpAddr::from([127, 0, 0, 1]), IpAddr::from([10, 0, 0, 7])];
    assert_eq!(config.client_addrs, clients);
    assert_eq!(config.dns.addrs, clients);
    let sources: Vec<&str> = config.retry_join.iter().collect();
    assert_eq!(sources, ["10.0.0.7", "192.168.1.7", "a"]);
    assert_eq!(loaded.warnings.len(), 1, "{:?}", loaded.warnings);
    assert!(
        loaded.warnings[0].starts_with("addresses.dns = "),
        "{:?}",
        loaded.warnings
    );
}

#[test]
fn gossip_and_api_bind_separately() {
    let config = config(&[
        "--serf-lan-bind=10.0.0.8",
        "--hcl=addresses { http = \"10.0.0.9 unix:///run/api.sock\" }",
    ]);
    assert_eq!(config.gossip_bind().to_string(), "10.0.0.8:8301");
    assert_eq!(config.server_bind().to_string(), "0.0.0.0:8300");
    assert_eq!(config.http_binds()[0].to_string(), "10.0.0.9:8500");
    let shown: Vec<String> = config
        .api_addrs(false)
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(shown, ["10.0.0.9", "unix:///run/api.sock"]);
    assert_eq!(config.api_ports().len(), 2);
}

#[test]
fn plain_http_stays_on_loopback_if_https_demands_certificates() {
    let plain = |verifies: bool, more: &str| {
        let mut config = config(&[more]);
        config.https_port = Some(8501);
        config.tls.https.cert_file = Some("agent.pem".into());
        config.tls.https.verify_incoming = Some(verifies);
        let addrs = config.api_addrs(false);
        addrs.iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    assert_eq!(plain(true, "--client=0.0.0.0"), ["127.0.0.1"]);
    assert_eq!(plain(true, "--client=10.0.0.9 127.0.0.2"), ["127.0.0.2"]);
    assert_eq!(plain(false, "--client=0.0.0.0"), ["0.0.0.0"]);
    let stated = "--hcl=addresses { http = \"10.0.0.9\" }";
    assert_eq!(plain(true, stated), ["10.0.0.9"]);
}

#[test]
fn listeners_follow_the_addresses_that_a_program_sets_after_loading() {
    let mut config = config(&["--client=0.0.0.0"]);
    config.bind_addr = [127, 0, 0, 2].into();
    config.client_addrs = vec![[127, 0, 0, 3].into()];
    assert_eq!(config.gossip_bind(), ([127, 0, 0, 2], 8301).into());
    assert_eq!(config.http_binds(), [([127, 0, 0, 3], 8500).into()]);
}
