//! Recorded replies in the format of the vendor's API documentation.

use crate::common::machine::testing::Network;
use crate::tests::mock::{Treated, assert_states, contact_list, dropped, fate, gaps};
use crate::{Answer, FakeFiles, Kind, Query, resolve};

const QUERY: &str = "provider=proxmox host=pve tag_name=role-server api_token=\"a@pve!b=hush\"";

const GUESTS: &str = r#"{"data":[
    {"id":"qemu/100","type":"qemu","vmid":100,"node":"pve-1","name":"server-1","status":"running","tags":"prod;role-server","template":0},
    {"id":"qemu/101","type":"qemu","vmid":101,"node":"pve-1","name":"server-off","status":"stopped","tags":"role-server","template":0},
    {"id":"qemu/102","type":"qemu","vmid":102,"node":"pve-1","name":"golden","status":"stopped","tags":"role-server","template":1},
    {"id":"lxc/103","type":"lxc","vmid":103,"node":"pve-2","name":"server-2","status":"running","tags":"role-server"},
    {"id":"lxc/104","type":"lxc","vmid":104,"node":"pve-2","name":"web-1","status":"running"}]}"#;

const AGENT: &str = r#"{"data":{"result":[
    {"name":"lo","hardware-address":"00:00:00:00:00:00","ip-addresses":[{"ip-address-type":"ipv4","ip-address":"127.0.0.1","prefix":8}]},
    {"name":"eth0","hardware-address":"bc:24:11:00:00:01","ip-addresses":[{"ip-address-type":"ipv4","ip-address":"10.0.0.5","prefix":24},{"ip-address-type":"ipv6","ip-address":"fe80::1","prefix":64}]},
    {"name":"docker0","hardware-address":"02:42:00:00:00:01","ip-addresses":[{"ip-address-type":"ipv4","ip-address":"172.17.0.1","prefix":16}]},
    {"name":"wg0"}]}}"#;

const CONTAINER: &str = r#"{"data":[
    {"name":"lo","hwaddr":"00:00:00:00:00:00","inet":"127.0.0.1/8","inet6":"::1/128"},
    {"name":"eth0","hwaddr":"bc:24:11:00:00:02","inet":"10.0.0.6/24","inet6":"fe80::2/64"}]}"#;

/// A lookup in a cluster in which the guest agent of one machine gives this answer.
async fn ask(status: u16, agent: &str) -> (Answer, usize) {
    ask_both((status, agent), (200, CONTAINER)).await
}

/// A lookup with the status and body of the replies for the machine and for the container.
async fn ask_both(of_machine: (u16, &str), of_container: (u16, &str)) -> (Answer, usize) {
    let api = "GET https://pve:8006/api2/json";
    let machine = format!("{api}/nodes/pve-1/qemu/100/agent/network-get-interfaces");
    let container = format!("{api}/nodes/pve-2/lxc/103/interfaces");
    let network = Network::default()
        .with(&format!("{api}/cluster/resources?type=vm"), 200, GUESTS)
        .with(&machine, of_machine.0, of_machine.1)
        .with(&container, of_container.0, of_container.1);
    let io = network.io(&FakeFiles::default(), &[]);
    let answer = resolve(&Query::parse(QUERY).unwrap(), &io).await.unwrap();
    let received = network.requests();
    let pass = " authorization=PVEAPIToken=a@pve!b=hush";
    assert!(
        received.iter().all(|line| line.ends_with(pass)),
        "{received:?}"
    );
    (answer, received.len())
}

#[tokio::test]
async fn tagged_guests_give_interface_addresses() {
    let (answer, _) = ask(200, AGENT).await;
    assert_eq!(contact_list(&answer), ["10.0.0.5", "10.0.0.6"]);
    assert_eq!(fate(&answer, "server-off"), dropped("is stopped"));
    assert_eq!(fate(&answer, "golden"), dropped("is a template"));
    assert_eq!(fate(&answer, "web-1"), dropped("lacks the tag"));
}

#[tokio::test]
async fn stopped_guest_agent_is_not_retried() {
    for body in [
        r#"{"data":null}"#,
        r#"{"data":null,"message":"QEMU guest agent is not running\n"}"#,
        r#"{"data":null,"message":"No QEMU guest agent configured\n"}"#,
    ] {
        let (answer, count) = ask(500, body).await;
        assert_eq!(contact_list(&answer), ["10.0.0.6"]);
        assert!(answer.is_complete(), "{body}");
        assert_eq!(count, 3);
    }
}

#[tokio::test]
async fn any_other_server_error_is_a_gap() {
    let (answer, _) = ask_both((200, AGENT), (500, r#"{"data":null}"#)).await;
    assert_eq!(gaps(&answer), [("guest lxc/103", Kind::Unavailable)]);
    for body in [r#"{"data":null,"message":"got timeout\n"}"#, "<html>"] {
        let (answer, _) = ask(500, body).await;
        assert_eq!(gaps(&answer), [("guest qemu/100", Kind::Unavailable)]);
    }
}

#[tokio::test]
async fn denied_guest_is_gap() {
    let (answer, _) = ask(403, "{}").await;
    assert_eq!(gaps(&answer), [("guest qemu/100", Kind::Denied)]);
}

#[tokio::test]
async fn guest_deleted_during_the_lookup_is_a_gap() {
    let (answer, _) = ask(404, "{}").await;
    assert_eq!(contact_list(&answer), ["10.0.0.6"]);
    assert_eq!(gaps(&answer), [("guest qemu/100", Kind::Answer)]);
}

#[test]
fn malformed_token_is_rejected_without_leaking() {
    let error = Query::parse(&QUERY.replace("a@pve!b=hush", "hush")).unwrap_err();
    assert!(!error.to_string().contains("hush"), "{error}");
}

#[tokio::test]
async fn token_without_visible_guests_is_denied() {
    let list = "GET https://pve:8006/api2/json/cluster/resources?type=vm";
    let network = Network::default().with(list, 200, r#"{"data":[]}"#);
    let io = network.io(&FakeFiles::default(), &[]);
    let error = resolve(&Query::parse(QUERY).unwrap(), &io)
        .await
        .unwrap_err();
    assert_eq!(error.kind(), Kind::Denied, "{error}");
}

#[tokio::test]
async fn serial_numbers_are_read_on_request_and_an_unread_one_is_a_gap() {
    let api = "GET https://pve:8006/api2/json";
    let machine = format!("{api}/nodes/pve-1/qemu/100");
    let container = format!("{api}/nodes/pve-2/lxc/103");
    let uuid = r#"{"data":{"smbios1":"base64=1,uuid=7d0e","net0":"virtio=BC:24:11:00:00:01"}}"#;
    let mac = r#"{"data":{"net0":"name=eth0,hwaddr=BC:24:11:00:00:02"}}"#;
    for (status, serial) in [(200, Some("BC:24:11:00:00:02")), (403, None)] {
        let network = Network::default()
            .with(&format!("{api}/cluster/resources?type=vm"), 200, GUESTS)
            .with(
                &format!("{machine}/agent/network-get-interfaces"),
                200,
                AGENT,
            )
            .with(&format!("{machine}/config"), 200, uuid)
            .with(&format!("{container}/interfaces"), 200, CONTAINER)
            .with(&format!("{container}/config"), status, mac);
        let notes = crate::Notes::default();
        let io = network
            .io(&FakeFiles::default(), &[])
            .with_notes(&notes)
            .with_serials();
        let answer = resolve(&Query::parse(QUERY).unwrap(), &io).await.unwrap();
        assert_eq!(notes.serial("qemu/100").as_deref(), Some("7d0e"));
        assert_eq!(notes.serial("lxc/103").as_deref(), serial);
        assert_eq!(answer.is_complete(), serial.is_some());
    }
}

/// The usual values of a guest's `status`. Proxmox publishes no whole list.
#[test]
fn every_state_of_the_vendor_is_mapped() {
    assert_states(
        &super::reply::STATES,
        &[
            (Treated::Joined, "running, unknown"),
            (Treated::Stopped, "stopped"),
        ],
    );
}
