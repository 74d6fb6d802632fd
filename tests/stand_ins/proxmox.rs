//! A group with a lasting token, whose machines fakepve lists.

use super::*;
use crate::agents::enrol::lasting::{CLOUD, Site};
use crate::support::Net;

const API_TOKEN: &str = "root@pam!quorate=0f0e0d0c-0b0a-4908-8706-050403020100";
/// Starts fakepve's command with an API token, for which it has no option.
const START: &str = "
import os, fakepve.__main__ as command
class WithToken(command.FakePve):
    def __init__(self, **options):
        super().__init__(**options)
        self.apitokens.update([os.environ['API_TOKEN'].split('=')])
command.FakePve = WithToken
command.main()
";

#[tokio::test]
#[ignore = "needs fakepve, and root for a network namespace"]
async fn proxmox_admits_places_and_removes_a_client() {
    let Some(_net) = Net::enter(
        module_path!(),
        "proxmox_admits_places_and_removes_a_client",
        0,
    ) else {
        return;
    };
    // The provider ignores the loopback addresses of guests.
    for addr in ["10.77.0.1", "10.77.0.2"] {
        let added = Command::new("ip")
            .args(["addr", "add", addr, "dev", "br0"])
            .status()
            .await;
        assert!(added.unwrap().success());
    }
    let mut site = Site::new().await;
    let config = json!({"tags": "web", "net0": "name=eth0,bridge=vmbr0,ip=10.77.0.2/24"});
    let guests = json!({"guests": [{"vmid": 100, "name": "other"}, {"type": "lxc", "vmid": 102, "name": "web", "config": config}]});
    let signed = rcgen::generate_simple_self_signed(["127.0.0.2".to_owned()]).unwrap();
    let certificate = site.world.write("cert.pem", &signed.cert.pem());
    let python = program("fakepve")
        .canonicalize()
        .unwrap()
        .with_file_name("python");
    let _api = Command::new(python)
        .args(["-c", START, "--time-scale=0"])
        .arg(site.world.write("guests.json", &guests.to_string()))
        .arg("--cert")
        .arg(&certificate)
        .arg("--key")
        .arg(
            site.world
                .write("key.pem", &signed.signing_key.serialize_pem()),
        )
        .env("API_TOKEN", API_TOKEN)
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    crate::support::within(START_TIMEOUT, "fakepve answers", || call("GET", "/config")).await;

    let machines = format!(
        "-machines=provider=proxmox host=127.0.0.2 tag_name=web api_token=\"{API_TOKEN}\" ca_file={}",
        certificate.display()
    );
    let token = site.group("web", &machines).await;
    site.start(&[CLOUD, "-bind=10.77.0.1"]).await;
    let mut client = site.agent(
        2,
        &[&token, CLOUD, "-bind=10.77.0.2", "-retry-join=10.77.0.1"],
    );
    client.logged("no running machine").await;
    call("POST", "/status/start").await.unwrap();
    site.admits(&client, "lxc/102", "pve1").await;
    client.kill().await;
    call("DELETE", "?force=1").await.unwrap();
    site.removes().await;
}

/// Sends a request about the client's container, and returns `None` unless it succeeds.
async fn call(method: &str, path: &str) -> Option<()> {
    let url = format!("https://127.0.0.2:8006/api2/json/nodes/pve1/lxc/102{path}");
    let request = client().request(method.parse().unwrap(), url);
    let request = request.header("authorization", format!("PVEAPIToken={API_TOKEN}"));
    request
        .send()
        .await
        .ok()?
        .status()
        .is_success()
        .then_some(())
}
