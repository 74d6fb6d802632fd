//! Follows `opentofu.md` and `aws.md`: applies `config/opentofu/aws` to moto, and then tries what it has
//! created with real agents. Most of that is one test, because applying the module takes minutes.

mod bucket;
mod clients;
mod machine;
mod rehearsal;
mod upgrade;

use super::*;
use crate::agents::enrol::secret::page;
use crate::support::manual::{Step, steps};

const REPOSITORY: &str = env!("CARGO_MANIFEST_DIR");
const MODULE: &str = "config/opentofu/aws";
/// One of moto's images.
const IMAGE: &str = "ami-12c6146b";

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
resource "aws_lb_target_group" "web" {
  vpc_id   = aws_vpc.main.id
  port     = 80
  protocol = "HTTP"
}
"#;

/// Lets new servers vote soon, even on a busy machine.
const AUTOPILOT: &str =
    r#"autopilot { server_stabilization_time = "1s" last_contact_threshold = "5s" }"#;

/// The operator's access key, and its secret.
const OPERATOR: &str = "operator";

struct Account {
    url: String,
    world: World,
}

impl Account {
    fn new() -> Self {
        let world = World::new();
        let url = format!("http://{}:5000", world.addr(250));
        Self { url, world }
    }

    async fn start_moto(&self) -> Child {
        let words = format!("-H {} -p 5000", self.world.addr(250));
        let moto = spawn("moto_server", &words, Env::new());
        reach(&format!("{}/moto-api/", self.url)).await;
        moto
    }

    fn configure(&self, module: &str) {
        let vpc = VPC.replace("NETWORK", &self.world.addr(0).to_string());
        self.world.write("main.tf", &(vpc + module));
    }

    async fn run_tofu(&self, line: &str) -> String {
        // S3 Control puts the account before the host, so moto has to be its proxy.
        let url = &self.url;
        self.run(&format!(
            "export AWS_ENDPOINT_URL_S3_CONTROL=http://s3-control.example HTTP_PROXY={url}
             export TF_CLI_ARGS_apply='-no-color -auto-approve'
             {line}"
        ))
        .await
    }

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
            .args([
                "-ec",
                &format!("quorate() {{ \"$0\" \"$@\"; }}\nsudo() {{ \"$@\"; }}\n{line}"),
            ])
            .arg(crate::support::our_program())
            .current_dir(self.world.path(""))
            .env_clear();
        shell.envs(self.variables()).envs([
            ("AWS_ACCESS_KEY_ID", OPERATOR),
            ("AWS_SECRET_ACCESS_KEY", OPERATOR),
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

    /// The user data of the group `server` or `client`.
    async fn user_data(&self, group: &str) -> String {
        let line = format!(
            "id=$(aws autoscaling describe-auto-scaling-groups --auto-scaling-group-names quorate-{group} \
               --query 'AutoScalingGroups[0].LaunchTemplate.LaunchTemplateId' --output text)
             aws ec2 describe-launch-template-versions --launch-template-id $id --output text \
               --query 'LaunchTemplateVersions[0].LaunchTemplateData.UserData' | base64 -d"
        );
        self.run(&line).await
    }

    /// The credentials that EC2 would give an instance.
    async fn assume_role(&self, group: &str, id: &str, options: &str) -> Env {
        let line = format!(
            "aws sts assume-role --role-arn arn:aws:iam::123456789012:role/quorate-{group} --output text \
             --role-session-name {id} --query 'Credentials.[AccessKeyId,SecretAccessKey,SessionToken]' {options}"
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

    /// Runs the page's commands.
    async fn apply(&self) {
        let [Step::Command(init), .., Step::File(service)] = &steps(&page("opentofu.md"))[..]
        else {
            panic!("the common page has other steps");
        };
        let [
            Step::File(module),
            Step::Command(apply),
            Step::Command(store),
            Step::Command(replace),
        ] = &steps(&page("aws.md"))[..]
        else {
            panic!("the page has other steps");
        };
        let digest = self.run(init).await;
        // The client's check needs a program that listens.
        let service = service.replace("127.0.0.1:80", self.url.trim_start_matches("http://"));
        let own_value = |line: &str| match line.split_whitespace().next() {
            Some("source") => format!(
                "source = \"{REPOSITORY}/{MODULE}\"
                 server_settings = {AUTOPILOT:?}
                 client_target_group_arns = [aws_lb_target_group.web.arn]
                 {service}"
            ),
            Some("subnet_ids") => "subnet_ids = aws_subnet.zone[*].id".to_owned(),
            Some("package") => format!("image_id = {IMAGE:?}"),
            Some("ca_digest") => format!("ca_digest = {digest:?}"),
            _ => line.to_owned(),
        };
        let module: Vec<_> = module.lines().map(own_value).collect();
        self.configure(&module.join("\n"));
        self.run_tofu(apply).await;
        self.run(store).await;
        let server = "$(aws ec2 describe-instances --filters Name=tag:Name,Values=quorate-server \
                      --query 'Reservations[0].Instances[0].InstanceId' --output text)";
        self.run(&replace.replace("ID", server)).await;
    }

    /// Runs the commands that the page gives for a shell on a server.
    async fn creates_first_token(&self, server: &machine::Machine) {
        let [_, Step::Command(create), _] = &steps(&page("opentofu.md"))[..] else {
            panic!("the page has other steps");
        };
        let lines = format!(
            "export CONSUL_HTTP_ADDR=unix://{}/data/admin.sock\n{create}",
            server.folder.display()
        );
        assert!(self.run(&lines).await.contains("SecretID"));
    }

    /// The instances of a resource in the state file, in the order of their keys.
    fn created(&self, kind: &str, name: &str) -> Vec<Value> {
        let state = std::fs::read(self.world.path("terraform.tfstate")).unwrap();
        let state: Value = serde_json::from_slice(&state).unwrap();
        let mut resources = state["resources"].as_array().unwrap().iter();
        let found = resources.find(|resource| resource["type"] == kind && resource["name"] == name);
        found.expect(kind)["instances"].as_array().unwrap().clone()
    }

    fn has_ssh_and_target_group(&self) {
        for template in self.created("aws_launch_template", "agent") {
            assert_eq!(template["attributes"]["key_name"], "operator");
        }
        assert_eq!(
            self.created("aws_vpc_security_group_ingress_rule", "ssh")
                .len(),
            2
        );
        for group in self.created("aws_autoscaling_group", "agent") {
            let has_target = group["attributes"]["target_group_arns"][0].is_string();
            assert_eq!(has_target, group["index_key"] == "client");
        }
    }

    /// `tofu destroy` deletes a resource before those that it depends on.
    fn keeps_rules_until_the_machines_are_gone(&self) {
        for group in self.created("aws_autoscaling_group", "agent") {
            let needed = group["dependencies"].to_string();
            assert!(needed.contains("egress_rule.all"), "{needed}");
            assert!(needed.contains("ingress_rule.agents"), "{needed}");
        }
    }
}

#[tokio::test]
#[ignore = "needs OpenTofu, the AWS command line, moto, MinIO, nginx and an agent with the feature aws"]
async fn cluster_of_the_module_survives_all_that_its_scaling_group_does() {
    let account = Account::new();
    let _moto = account.start_moto().await;
    account.apply().await;
    account.has_ssh_and_target_group();
    account.keeps_rules_until_the_machines_are_gone();
    let bucket = bucket::Bucket::start(&account).await;
    rehearsal::run(&account, bucket.variables(&account, &[]).await).await;
    bucket.keeps_a_backup_of_several_parts(&account).await;
    bucket.takes_backups_without_old_ones(&account).await;
}
