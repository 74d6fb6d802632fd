//! Backups and their restore, against real stores.

use super::*;
use crate::agents::recovery::backups::{Site, back_up, explains, first_answer, verified};
use base64::Engine as _;

/// The key of the account that Azurite is started with.
const AZURE_KEY: &str = "MDEyMzQ1Njc4OWFiY2RlZg==";

/// Waits until a store answers `snapshot list`, with or without an error of its own.
async fn listens(site: &Site) {
    let mut tick = tokio::time::interval(Duration::from_millis(500));
    let ready = async {
        while site
            .run(1, "snapshot list URL")
            .await
            .stderr
            .contains("connecting")
        {
            tick.tick().await;
        }
    };
    tokio::time::timeout(START_TIMEOUT, ready).await.unwrap();
}

/// A site with the bucket `backups` at port 9000 of its address 50.
fn s3() -> Site {
    let mut site = Site::new();
    site.url = format!(
        "s3://backups/a/b?endpoint=http://{}:9000",
        site.world.addr(50)
    );
    site.env = [
        env("AWS_ACCESS_KEY_ID", "servers"),
        env("AWS_SECRET_ACCESS_KEY", "a-secret-key"),
    ]
    .concat();
    site
}

/// Writes the key and 9 MB that do not compress, and returns the last index. The server takes no
/// backups meanwhile, because an unoptimised one needs ten seconds for each.
async fn write_noise(site: &Site) -> u64 {
    let mut server = site.world.agent(1, &["-server"]);
    server.write("k", "kept").await;
    for n in 0..18 {
        let mut noise = vec![0_u8; 500_000];
        rand::fill(&mut noise[..]);
        let sent = server
            .http()
            .put(server.url(&format!("/v1/kv/noise/{n}")))
            .body(noise);
        sent.send().await.unwrap().error_for_status().unwrap();
    }
    let index = server.header("/v1/kv/noise/17", "x-consul-index").await;
    server.kill().await;
    index.parse().unwrap()
}

/// Backs up a state of two parts, prunes, and restores on a new server, which first says `doubt`.
pub(super) async fn back_up_and_restore(site: &Site, doubt: &str) {
    let mut old = site.server(1);
    old.led().await;
    let (id, first) = (old.cluster_id().await, back_up(&old, "k", "first").await);
    back_up(&old, "k", "second").await;
    old.kill().await;
    let index = write_noise(site).await;
    let mut old = site.server(1);
    verified(&old, "", index).await;
    let bytes: u64 = old.stat("backup", "bytes").await.parse().unwrap();
    assert!(bytes > 8 << 20, "{bytes}");
    eventually("the first is pruned", || async {
        (!site.list().await.contains(&first)).then_some(())
    })
    .await;
    old.kill().await;
    restore(site, &id, doubt).await;
}

async fn restore(site: &Site, old: &str, doubt: &str) {
    let new = site.server(2);
    explains(&new, &["founding-blocked", doubt]).await;
    site.replace(2, old).await;
    assert_eq!(first_answer(&new, "k").await, "kept");
}

#[tokio::test]
#[ignore = "needs moto"]
async fn moto_keeps_backups() {
    let site = s3();
    let ip = site.world.addr(50);
    let _store = spawn("moto_server", &format!("-H {ip} -p 9000"), Env::new());
    let client = reach(&format!("http://{ip}:9000/moto-api/")).await;
    let missing = site.run(1, "snapshot list URL").await;
    assert!(missing.stderr.contains("NoSuchBucket"), "{missing:?}");
    let created = client.put(format!("http://{ip}:9000/backups")).send().await;
    created.unwrap().error_for_status().unwrap();
    back_up_and_restore(&site, "cloud.enabled").await;
}

#[tokio::test]
#[ignore = "needs SeaweedFS"]
async fn seaweedfs_keeps_backups_and_checks_signatures() {
    let mut site = s3();
    let (ip, folder) = (site.world.addr(50), site.world.path("store"));
    let identity = json!({
        "name": "servers",
        "credentials": [{"accessKey": "servers", "secretKey": "a-secret-key"}],
        "actions": ["Admin", "Read", "Write", "List"],
    });
    let keys = site
        .world
        .write("keys.json", &json!({"identities": [identity]}).to_string());
    let words = format!(
        "server -ip={ip} -ip.bind={ip} -dir={} -master.telemetry=false -master.volumeSizeLimitMB=64 \
         -volume.max=20 -s3 -s3.port=9000 -s3.config={}",
        folder.display(),
        keys.display()
    );
    let _store = spawn("weed", &words, Env::new());
    listens(&site).await;
    let client = reach(&format!("http://{ip}:8888/")).await;
    let created = client
        .post(format!("http://{ip}:8888/buckets/backups/"))
        .send()
        .await;
    created.unwrap().error_for_status().unwrap();
    back_up_and_restore(&site, "cloud.enabled").await;
    site.env[1].1 = "wrong".to_owned();
    let refused = site.run(1, "snapshot list URL").await;
    assert!(
        refused.stderr.contains("SignatureDoesNotMatch"),
        "{refused:?}"
    );
}

#[tokio::test]
#[ignore = "needs rclone"]
async fn rclone_keeps_backups_but_cannot_choose_one_successor() {
    let site = s3();
    let folder = site.world.path("store");
    std::fs::create_dir(folder.join("backups")).unwrap();
    let (ip, folder) = (site.world.addr(50), folder.display());
    let words = format!("serve s3 --auth-key servers,a-secret-key --addr {ip}:9000 {folder}");
    let _store = spawn("rclone", &words, Env::new());
    listens(&site).await;
    back_up_and_restore(&site, "conditional writes").await;
}

#[tokio::test]
#[ignore = "needs Azurite"]
async fn azurite_keeps_backups() {
    let mut site = Site::new();
    let ip = site.world.addr(50);
    site.url = format!("azure://backups/a?account=ours&endpoint=http://{ip}:9000/ours");
    site.env = env("AZURE_STORAGE_KEY", AZURE_KEY);
    let words = format!(
        "--blobHost {ip} --blobPort 9000 --inMemoryPersistence --disableTelemetry --skipApiVersionCheck"
    );
    let account = env("AZURITE_ACCOUNTS", &format!("ours:{AZURE_KEY}"));
    let _store = spawn("azurite-blob", &words, account);
    listens(&site).await;
    create_container(&format!("http://{ip}:9000/ours/backups?restype=container")).await;
    back_up_and_restore(&site, "cloud.enabled").await;
}

/// Signs as in <https://learn.microsoft.com/rest/api/storageservices/authorize-with-shared-key>.
async fn create_container(url: &str) {
    use base64::engine::general_purpose::STANDARD;
    let text =
        "PUT\n\n\n\n\n\n\n\n\n\n\n\nx-ms-version:2023-11-03\n/ours/ours/backups\nrestype:container";
    let key = aws_lc_rs::hmac::Key::new(
        aws_lc_rs::hmac::HMAC_SHA256,
        &STANDARD.decode(AZURE_KEY).unwrap(),
    );
    let signature = STANDARD.encode(aws_lc_rs::hmac::sign(&key, text.as_bytes()));
    let request = client().put(url).header("x-ms-version", "2023-11-03");
    let request = request.header("authorization", format!("SharedKey ours:{signature}"));
    request.send().await.unwrap().error_for_status().unwrap();
}
