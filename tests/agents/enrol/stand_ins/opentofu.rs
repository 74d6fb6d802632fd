//! Follows `aws.md`: applies `config/opentofu/aws` to moto, and runs each instance's user data with a
//! real agent. moto gives the instances addresses on loopback, because the VPC has that range.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use super::*;
use crate::agents::cloud::aws::env as on;
use crate::agents::enrol::secret::page;
use crate::agents::recovery::backups::verified;
use crate::agents::serving::dns;
use crate::support::imds::Imds;
use crate::support::manual::{Step, steps};
use crate::support::quorate_with;

/// What the page expects the operator to have.
const VPC: &str = r#"
provider "aws" {
  s3_use_path_style = true
}
resource "aws_vpc" "main" { cidr_block = "NETWORK/24" }
resource "aws_subnet" "zone" {
  count             = 3
  vpc_id            = aws_vpc.main.id
  cidr_block        = cidrsubnet(aws_vpc.main.cidr_block, 2, count.index)
  availability_zone = "eu-west-1${["a", "b", "c"][count.index]}"
}
"#;

struct Account {
    /// By the id of their instance.
    agents: BTreeMap<String, Agent>,
    url: String,
    world: World,
}

impl Account {
    fn variables(&self) -> Env {
        let path = format!("{}:/usr/bin:/bin", program("").display());
        let all = [
            ("AWS_ENDPOINT_URL", self.url.as_str()),
            ("AWS_REGION", "eu-west-1"),
            ("AWS_DEFAULT_REGION", "eu-west-1"),
            ("PATH", &path),
        ];
        all.map(|(name, value)| env(name, value)).concat()
    }

    /// Runs a line of the operator's shell, and returns its output.
    async fn run(&self, line: &str) -> String {
        let mut shell = Command::new("/bin/sh");
        shell
            .args(["-ec", &format!("quorate() {{ \"$0\" \"$@\"; }}\n{line}")])
            .arg(crate::support::OURS)
            .current_dir(self.world.path(""))
            .env_clear();
        shell.envs(self.variables()).envs([
            ("AWS_ACCESS_KEY_ID", "operator"),
            ("AWS_SECRET_ACCESS_KEY", "key"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
            ("CHECKPOINT_DISABLE", "1"),
        ]);
        let output = shell.output().await.unwrap();
        let (out, error) = (
            String::from_utf8_lossy(&output.stdout),
            String::from_utf8_lossy(&output.stderr),
        );
        assert!(output.status.success(), "{line}\n{out}\n{error}");
        out.trim().to_owned()
    }

    /// The running instances of a group, with their addresses.
    async fn instances(&self, group: &str) -> Vec<(String, Ipv4Addr)> {
        let line = format!(
            "aws ec2 describe-instances --query 'Reservations[].Instances[].[InstanceId,PrivateIpAddress]' \
             --filters Name=tag:Name,Values=quorate-{group} Name=instance-state-name,Values=running"
        );
        serde_json::from_str(&self.run(&line).await).unwrap()
    }

    /// Boots the instances of a group: runs their user data, and then the agent that it has enabled.
    async fn boot(&mut self, group: &str) -> Vec<String> {
        let line = format!(
            "id=$(aws autoscaling describe-auto-scaling-groups --auto-scaling-group-names quorate-{group} \
               --query 'AutoScalingGroups[0].LaunchTemplate.LaunchTemplateId' --output text)
             aws ec2 describe-launch-template-versions --launch-template-id $id --output text \
               --query 'LaunchTemplateVersions[0].LaunchTemplateData.UserData' | base64 -d"
        );
        let (script, instances) = (self.run(&line).await, self.instances(group).await);
        for (id, ip) in &instances {
            let root = self.world.path(id).display().to_string();
            std::fs::create_dir(&root).unwrap();
            // The machine's paths, and the one endpoint that no variable can redirect.
            let script = script
                .replace("/etc/consul.d", &root)
                .replace("/opt/consul", &format!("{root}/data"))
                .replace(
                    "partition =",
                    &format!("sts_endpoint = {:?}\npartition =", self.url),
                );
            let called = self
                .run(&format!("systemctl() {{ echo \"$@\"; }}\n{script}"))
                .await;
            assert_eq!(called, "enable --now --no-block quorate");
            let flags = [
                "agent".to_owned(),
                format!("-config-dir={root}"),
                format!("-node={id}"),
                format!("-bind={ip}"),
                format!("-client={ip}"),
            ];
            let imds = Imds::start(id, "eu-west-1a").await.unwrap();
            let variables = [
                self.variables(),
                on(&imds),
                self.assume_role(group, id).await,
            ];
            let agent = Agent::start_with(*ip, flags.into(), variables.concat());
            self.agents.insert(id.clone(), agent);
        }
        instances.into_iter().map(|instance| instance.0).collect()
    }

    /// The credentials that EC2 would give an instance.
    async fn assume_role(&self, group: &str, id: &str) -> Env {
        let line = format!(
            "aws sts assume-role --role-arn arn:aws:iam::123456789012:role/quorate-{group} --output text \
             --role-session-name {id} --query 'Credentials.[AccessKeyId,SecretAccessKey,SessionToken]'"
        );
        let names = [
            "AWS_ACCESS_KEY_ID",
            "AWS_SECRET_ACCESS_KEY",
            "AWS_SESSION_TOKEN",
        ];
        let key = self.run(&line).await;
        names
            .into_iter()
            .zip(key.split('\t'))
            .flat_map(|(name, value)| env(name, value))
            .collect()
    }

    /// Follows the page's numbered steps. Returns its last command, which replaces a server.
    async fn apply(&self) -> String {
        let [
            Step::Command(init),
            Step::File(module),
            Step::Command(apply),
            Step::Command(store),
            Step::Command(replace),
        ] = &steps(&page("aws.md"))[..]
        else {
            panic!("the page has other steps");
        };
        let digest = self.run(init).await;
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/config/opentofu/aws");
        let own_value = |line: &str| match line.split_whitespace().next() {
            Some("source") => format!("source = {source:?}\nbackup_interval = \"1s\""),
            Some("subnet_ids") => "subnet_ids = aws_subnet.zone[*].id".to_owned(),
            Some("image_id") => "image_id = \"ami-12c6146b\"".to_owned(),
            Some("ca_digest") => format!("ca_digest = {digest:?}"),
            _ => line.to_owned(),
        };
        let module: Vec<_> = module.lines().map(own_value).collect();
        let vpc = VPC.replace("NETWORK", &self.world.addr(0).to_string());
        self.world.write("main.tf", &(vpc + &module.join("\n")));
        // S3 Control puts the account before the host, so moto has to be its proxy.
        let url = &self.url;
        self.run(&format!(
            "export AWS_ENDPOINT_URL_S3_CONTROL=http://s3-control.example HTTP_PROXY={url}
             export TF_CLI_ARGS_apply='-no-color -auto-approve'
             {apply}"
        ))
        .await;
        self.run(store).await;
        replace.clone()
    }
}

#[tokio::test]
#[ignore = "needs OpenTofu, the AWS command line and moto"]
async fn module_deploys_a_cluster_that_returns_after_its_servers_are_terminated() {
    let world = World::new();
    let url = format!("http://{}:5000", world.addr(250));
    let _moto = spawn(
        "moto_server",
        &format!("-H {} -p 5000", world.addr(250)),
        Env::new(),
    );
    reach(&format!("{url}/moto-api/")).await;
    let agents = BTreeMap::new();
    let mut account = Account { agents, url, world };
    let replace = account.apply().await;
    let (servers, clients) = (account.boot("server").await, account.boot("client").await);
    assert_eq!((servers.len(), clients.len()), (3, 1));
    let client = account.agents.remove(&clients[0]).unwrap();
    says(&client, "ready", "").await;

    let token = account
        .run("quorate secure-join show management-token cluster.secret")
        .await;
    let at = format!("{}:8500", client.addr());
    let variables = [
        env("CONSUL_HTTP_ADDR", &at),
        env("CONSUL_HTTP_TOKEN", &token),
    ]
    .concat();
    assert_eq!(
        quorate_with(&["kv", "put", "k", "kept"], variables)
            .await
            .code,
        Some(0)
    );
    let key = format!("/v1/kv/k?token={token}");
    let index = client.get_json(&key).await[0]["ModifyIndex"]
        .as_u64()
        .unwrap();
    verified(&client, &token, index).await;

    for (_, mut server) in std::mem::take(&mut account.agents) {
        server.kill().await;
    }
    for id in &servers {
        account.run(&replace.replace("ID", id)).await;
    }
    let new = account.boot("server").await;
    assert!(
        new.len() == 3 && new.iter().all(|server| !servers.contains(server)),
        "{new:?}"
    );
    says(&account.agents[&new[0]], "ready", "").await;
    client.logged("following the successor").await;
    eventually("the key and DNS are back", || async {
        let (_, value) = client.try_get(&format!("{key}&raw")).await?;
        let web = dns::ask(client.addr(), "web.service.consul").await?;
        (value == "kept" && web.answers.len() == 1).then_some(())
    })
    .await;
}
