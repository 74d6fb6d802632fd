//! Takes the settings, permissions and ports from the AWS module's files, and removes one at a time.

use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt as _;

use quorate_discovery::Request;
use quorate_providers::Reply;
use regex_lite::{Captures, Regex};
use tokio::net::{TcpListener, TcpStream, UdpSocket};

use super::vendor::{Account, Vendor, env, reply, s3_action, store, with_header};
use super::*;
use crate::support::ec2::{Fault, Instance, StandIn};
use crate::support::imds::Imds;

const SETTINGS: &str = include_str!("../../../config/opentofu/aws/agent/settings.tftpl");
const ACCESS: &str = include_str!("../../../config/opentofu/aws/access.tf");

/// How all services of AWS word a refusal.
fn denial(action: &str) -> String {
    format!(
        "User: arn:aws:sts::123456789012:assumed-role/prod-server/i-2 is not authorized to perform: \
         {action} because no identity-based policy allows the {action} action"
    )
}

/// S3 and STS.
fn answer(account: &mut Account, request: &Request) -> Reply {
    let action = s3_action(request);
    match account.withheld.as_str() {
        _ if request.url.path() == "/" => reply(302, ""),
        "region" => with_header(
            store::refusal(301, "PermanentRedirect"),
            "x-amz-bucket-region",
            "eu-north-1",
        ),
        "bucket" => store::refusal(404, "NoSuchBucket"),
        withheld if withheld == action => reply(
            403,
            format!(
                "<Error><Code>AccessDenied</Code><Message>{}</Message></Error>",
                denial(action)
            ),
        ),
        _ => store::answer(&mut account.objects, request),
    }
}

/// Machine 1 is a running server, and machine 2 is checked.
struct Deployment {
    _peer: Agent,
    ec2: StandIn,
    imds: Imds,
    vendor: Vendor,
    digest: String,
    world: World,
}

impl Deployment {
    async fn start() -> Self {
        let world = World::new();
        let file = secret_file(&world, "secret").await;
        let deployment = Self {
            _peer: server(&world, &file, &["-datacenter=eu1"]).await,
            ec2: StandIn::start(Vec::new()).await.unwrap(),
            imds: Imds::start("i-2", "eu-west-1a").await.unwrap(),
            vendor: Vendor::start(answer).await,
            digest: show("ca-digest", &file).await,
            world,
        };
        deployment.imds.set_role(true);
        deployment.heal();
        deployment
    }

    fn heal(&self) {
        self.ec2.heal();
        self.tag(&[1, 2]);
        self.vendor.withhold("");
        self.set_aws_program(&format!("/bin/cat {}", self.world.path("secret").display()));
    }

    fn tag(&self, tagged: &[u8]) {
        let instance = |number| {
            let instance = Instance::running(&format!("i-{number}"), self.world.addr(number));
            if tagged.contains(&number) {
                instance.tag("quorate-server", "prod")
            } else {
                instance
            }
        };
        self.ec2.set_instances((1..=9).map(instance).collect());
    }

    fn set_aws_program(&self, script: &str) {
        let program = self.world.write("aws", &format!("#!/bin/sh\n{script}\n"));
        std::fs::set_permissions(program, std::fs::Permissions::from_mode(0o755)).unwrap();
    }

    /// The settings that the module writes for a role.
    fn settings(&self, role: &str) -> String {
        let (common, roles) = SETTINGS.split_once("%{ if is_server ~}").unwrap();
        let (server, client) = roles.split_once("%{ else ~}").unwrap();
        let own = if role == "server" { server } else { client };
        let fields = "partition = \"aws\"\naccount = \"123456789012\"\nrole = \"prod-client\"";
        let directive = |found: &Captures<'_>| match &found[0] {
            text if text.starts_with("%{ for field, value in rule") => fields,
            // AWS has no settings for its proof, and none of those for Azure.
            _ => "",
        };
        let directives = Regex::new(r"(?s)%\{ (for|if) .*?%\{ end\w+ ~\}|%\{ endif ~\}").unwrap();
        let text = [common, own].concat();
        let text = directives.replace_all(&text, directive);
        let value = |found: &Captures<'_>| match &found[1] {
            "jsonencode(datacenter)" => "\"eu1\"",
            "jsonencode(retry_join)" => {
                "\"provider=aws region=eu-west-1 tag_key=quorate-server tag_value=prod\""
            }
            "cloud" => "aws",
            "jsonencode(client_services)" => "[\"web\"]",
            "jsonencode(backup_url)" => "\"s3://backups?region=eu-west-1\"",
            "jsonencode(backup_interval)" => "\"15m\"",
            "backup_retain" => "30",
            "ca_digest" => self.digest.as_str(),
            "more" => "",
            other => panic!("the test has no value for {other}"),
        };
        Regex::new(r"\$\{([^}]*)\}")
            .unwrap()
            .replace_all(&text, value)
            .replace("/usr/local/bin/quorate-secret", "aws")
            .replace("/opt/consul", self.world.path("data").to_str().unwrap())
            .replace(
                "partition =",
                &format!("sts_endpoint = {:?}\npartition =", self.vendor.url),
            )
    }

    async fn run(&self, settings: &str) -> Report {
        let mut flags = self.world.flags(2);
        flags.retain(|flag| !flag.starts_with("-data-dir"));
        flags.push(format!(
            "-config-file={}",
            self.world.write("consul.hcl", settings).display()
        ));
        let folder = self.world.path("").display().to_string();
        let variables = env(&[
            self.imds.variable(),
            ("AWS_ENDPOINT_URL_EC2", &self.ec2.url()),
            ("AWS_ENDPOINT_URL_S3", &self.vendor.url),
            ("PATH", &folder),
            ("HOME", &folder),
        ]);
        Report::of(&flags, variables).await
    }

    async fn run_as(&self, role: &str) -> Report {
        self.run(&self.settings(role)).await
    }
}

#[tokio::test]
async fn each_missing_permission_is_named() {
    let aws = Deployment::start().await;
    let all = "settings address data-dir secret place notices machines join peer clock store backup enrolment";
    aws.run_as("server").await.passes(all);
    let pattern = Regex::new(r#""([a-z0-9]+:[A-Z]\w+)""#).unwrap();
    assert!(pattern.is_match(ACCESS));
    for found in pattern.captures_iter(ACCESS) {
        aws.heal();
        match &found[1] {
            // The user data and EC2 use these, and the agent does not.
            "autoscaling:CompleteLifecycleAction"
            | "autoscaling:DescribeAutoScalingGroups"
            | "ec2:TerminateInstances"
            | "sts:AssumeRole" => {}
            action @ "ec2:DescribeInstances" => {
                let body = format!(
                    "<Response><Errors><Error><Code>UnauthorizedOperation</Code><Message>{}</Message></Error></Errors></Response>",
                    denial(action)
                );
                aws.ec2.fail(
                    usize::MAX,
                    Fault::Body {
                        status: 403,
                        body: body.into(),
                    },
                );
                let report = aws.run_as("server").await;
                report.blames("machines join", &format!("`{action}`"));
                report.blames("machines join", "role prod-server.");
                aws.run_as("client")
                    .await
                    .blames("join", &format!("`{action}`"));
            }
            action @ "secretsmanager:GetSecretValue" => {
                aws.set_aws_program(&format!("echo '{}' >&2; exit 254", denial(action)));
                let report = aws.run_as("server").await;
                report.blames("secret", "standard error");
                assert!(report.output.stderr.contains(action));
            }
            action => {
                aws.vendor.withhold(action);
                aws.run_as("server")
                    .await
                    .blames("store", &format!("`{action}`"));
            }
        }
    }
}

/// Passes the module's ports on from one address to another, except for the one that is `closed`.
async fn firewall(from: Ipv4Addr, to: Ipv4Addr, closed: &str) {
    for port in [8300, 8301]
        .into_iter()
        .filter(|port| closed != format!("TCP port {port}"))
    {
        let listener = TcpListener::bind((from, port)).await.unwrap();
        tokio::spawn(async move {
            while let Ok((mut outer, _)) = listener.accept().await {
                let mut inner = TcpStream::connect((to, port)).await.unwrap();
                tokio::spawn(
                    async move { tokio::io::copy_bidirectional(&mut outer, &mut inner).await },
                );
            }
        });
    }
    if closed == "UDP port 8301" {
        return;
    }
    let socket = UdpSocket::bind((from, 8301)).await.unwrap();
    tokio::spawn(async move {
        let inner = (to, 8301).into();
        let mut caller = inner;
        let mut buffer = [0; 64];
        while let Ok((len, sender)) = socket.recv_from(&mut buffer).await {
            if sender != inner {
                caller = sender;
            }
            let target: std::net::SocketAddr = if sender == inner { caller } else { inner };
            socket.send_to(&buffer[..len], target).await.unwrap();
        }
    });
}

/// Only a running agent notices that its own ports are closed, so `partition::mistakes` closes those
/// of a client.
#[tokio::test]
async fn each_closed_port_of_a_server_is_named() {
    let aws = Deployment::start().await;
    let behind_firewall = async |number, closed: &str| {
        firewall(aws.world.addr(number), aws.world.addr(1), closed).await;
        aws.tag(&[number]);
        aws.run_as("client").await
    };
    behind_firewall(3, "").await.passes("place join peer");
    let pattern = Regex::new(r#"to = "server", protocol = "(\w+)", port = (\d+)"#).unwrap();
    assert!(pattern.is_match(ACCESS));
    for (number, rule) in (4..).zip(pattern.captures_iter(ACCESS)) {
        let closed = format!("{} port {}", rule[1].to_uppercase(), &rule[2]);
        behind_firewall(number, &closed)
            .await
            .blames("peer", &closed);
    }
}

#[tokio::test]
async fn missing_tag_bucket_file_or_role_is_named() {
    let aws = Deployment::start().await;
    aws.tag(&[1]);
    aws.run_as("server")
        .await
        .blames("join", "`quorate-server=prod`");
    aws.tag(&[]);
    let elsewhere = aws
        .settings("server")
        .replace("aws region=eu-west-1", "aws region=us-east-2");
    aws.run(&elsewhere)
        .await
        .blames("join", "`region=eu-west-1`");
    aws.heal();
    for (withheld, remedy) in [
        ("region", "`?region=eu-north-1`"),
        ("bucket", "name backups"),
    ] {
        aws.vendor.withhold(withheld);
        aws.run_as("server").await.blames("store", remedy);
    }
    for file in ["aws", "secret"] {
        aws.heal();
        std::fs::remove_file(aws.world.path(file)).unwrap();
        aws.run_as("server").await.blames("secret", "secret file");
    }
    let in_the_way = aws.world.write("data", "");
    aws.run_as("client")
        .await
        .blames("data-dir", in_the_way.to_str().unwrap());
    std::fs::remove_file(in_the_way).unwrap();
    aws.imds.set_role(false);
    aws.run_as("client")
        .await
        .blames("join enrolment", "instance profile");
}

/// Some settings can be left out on purpose, so a line that names them is enough. The module's other
/// settings have defaults, or say what an enrolled client may do.
#[tokio::test]
async fn each_missing_setting_is_named() {
    let aws = Deployment::start().await;
    let of_server = "data_dir datacenter retry_join enabled server bootstrap_expect secret_command \
                     rules account role url";
    for (role, names) in [
        ("server", of_server),
        ("client", "datacenter ca_digest secure_join"),
    ] {
        let settings = aws.settings(role);
        let before = aws.run(&settings).await.findings;
        for name in names.split(' ') {
            let setting = Regex::new(&format!(
                r"(?m)^ *{name} +(= \[[^\]]*\]|= .*|\{{(?s:.*?)\n *\}})"
            ))
            .unwrap();
            let report = aws.run(&setting.replace(&settings, "")).await;
            let mut changed = report
                .findings
                .iter()
                .filter(|finding| !before.contains(finding));
            let is_named = changed
                .any(|finding| format!("{} {:?}", finding.detail, finding.remedy).contains(name));
            assert!(is_named, "{role} without {name}: {}", report.output.stdout);
        }
    }
}
