//! The module's bucket in `MinIO`, which enforces the servers' policy. nginx adds TLS and HTTP/2.

use super::*;
use crate::agents::recovery::backups::{Site, back_up, explains};

const NGINX: &str = "
daemon off; master_process off; pid nginx.pid;
events {}
http {
  access_log access.log;
  client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
  server {
    listen ADDRESS:9443 ssl http2;
    ssl_certificate store.pem;
    ssl_certificate_key store.key;
    client_max_body_size 0;
    location / { proxy_pass http://ADDRESS:9000; proxy_set_header Host $http_host; }
  }
}";

pub(super) struct Bucket {
    name: String,
    address: String,
    /// What the module allows the servers in S3.
    statements: Vec<Value>,
    _programs: [Child; 2],
}

impl Bucket {
    pub(super) async fn start(account: &Account) -> Self {
        let world = &account.world;
        let address = world.addr(251).to_string();
        let folder = world.path("").display().to_string();
        let variables = [
            env("MINIO_ROOT_USER", OPERATOR),
            env("MINIO_ROOT_PASSWORD", OPERATOR),
            env("MINIO_BROWSER", "off"),
            env("MINIO_UPDATE", "off"),
            env("HOME", &folder),
        ];
        let minio = spawn(
            "minio",
            &format!("server --address {address}:9000 {folder}minio"),
            variables.concat(),
        );
        let certified = rcgen::generate_simple_self_signed([address.clone()]).unwrap();
        world.write("store.pem", &certified.cert.pem());
        world.write("store.key", &certified.signing_key.serialize_pem());
        world.write("nginx.conf", &NGINX.replace("ADDRESS", &address));
        let nginx = spawn(
            "nginx",
            &format!("-e stderr -p {folder} -c nginx.conf"),
            Env::new(),
        );
        reach(&format!("https://{address}:9443/minio/health/cluster")).await;

        let name = account
            .run("aws s3api list-buckets --query 'Buckets[0].Name' --output text")
            .await;
        account
            .run(&format!(
                "aws s3 mb s3://{name} --endpoint-url http://{address}:9000"
            ))
            .await;
        let policy = "aws iam get-role-policy --role-name quorate-server --policy-name quorate \
                      --query PolicyDocument.Statement";
        let mut statements: Vec<Value> = serde_json::from_str(&account.run(policy).await).unwrap();
        statements.retain(|statement| statement["Action"].to_string().contains("s3:"));
        Self {
            name,
            address,
            statements,
            _programs: [minio, nginx],
        }
    }

    /// The variables that lead a server to this bucket, with the module's rights and `more` statements.
    pub(super) async fn variables(&self, account: &Account, more: &[Value]) -> Env {
        let statements = [&self.statements, more].concat();
        let policy = json!({"Version": "2012-10-17", "Statement": statements});
        let options = format!(
            "--endpoint-url http://{}:9000 --policy '{policy}'",
            self.address
        );
        [
            account.assume_role("server", "servers", &options).await,
            env(
                "AWS_ENDPOINT_URL_S3",
                &format!("https://{}:9443", self.address),
            ),
            env(
                "AWS_CA_BUNDLE",
                &account.world.path("store.pem").display().to_string(),
            ),
        ]
        .concat()
    }

    async fn site(&self, account: &Account, prefix: &str) -> Site {
        let mut site = Site::new();
        site.url = format!("s3://{}/{prefix}", self.name);
        site.env = self.variables(account, &[]).await;
        site
    }

    pub(super) async fn keeps_a_backup_of_several_parts(&self, account: &Account) {
        let forbidden = self.site(account, "dc2").await;
        explains(&forbidden.server(1), &["AccessDenied"]).await;
        stores::back_up_and_restore(&self.site(account, "dc1/large").await, "cloud.enabled").await;
        let requests = std::fs::read_to_string(account.world.path("access.log")).unwrap();
        assert!(
            requests
                .lines()
                .any(|line| line.contains("partNumber=2") && line.contains("HTTP/2"))
        );
    }

    /// The newest backup cannot be read, as when it is archived, and nothing can be deleted.
    pub(super) async fn takes_backups_without_old_ones(&self, account: &Account) {
        let mut site = self.site(account, "dc1/locked").await;
        let mut server = site.server(1);
        server.led().await;
        back_up(&server, "k", "archived").await;
        server.kill().await;
        let newest = site
            .list()
            .await
            .pop()
            .unwrap()
            .replace("s3://", "arn:aws:s3:::");
        let denials = [
            json!({"Effect": "Deny", "Action": "s3:GetObject", "Resource": newest}),
            json!({"Effect": "Deny", "Action": "s3:DeleteObject", "Resource": "arn:aws:s3:::*"}),
        ];
        site.env = self.variables(account, &denials).await;
        let server = site.server(1);
        server.logged("the newest backup cannot be used").await;
        server.led().await;
        for value in ["1", "2", "3"] {
            back_up(&server, "k", value).await;
        }
        explains(&server, &["backups-not-pruned"]).await;
        assert!(!server.log_text().contains("backup-failed"));
    }
}
