//! Follows `aws.md`: applies `config/opentofu/aws` to moto, and then tries what it has created with
//! real agents. It is one test, because applying the module takes minutes.

mod bucket;
mod rehearsal;

use super::*;
use crate::agents::enrol::secret::page;
use crate::support::manual::{Step, steps};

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
            Some("source") => format!("source = {source:?}\nserver_settings = {AUTOPILOT:?}"),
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
        let server = "$(aws ec2 describe-instances --filters Name=tag:Name,Values=quorate-server \
                      --query 'Reservations[0].Instances[0].InstanceId' --output text)";
        self.run(&replace.replace("ID", server)).await;
    }
}

#[tokio::test]
#[ignore = "needs OpenTofu, the AWS command line, moto, MinIO and nginx"]
async fn cluster_of_the_module_survives_all_that_its_scaling_group_does() {
    let world = World::new();
    let url = format!("http://{}:5000", world.addr(250));
    let _moto = spawn(
        "moto_server",
        &format!("-H {} -p 5000", world.addr(250)),
        Env::new(),
    );
    reach(&format!("{url}/moto-api/")).await;
    let account = Account { url, world };
    account.apply().await;
    let bucket = bucket::Bucket::start(&account).await;
    rehearsal::run(&account, bucket.variables(&account, &[]).await).await;
    bucket.keeps_a_backup_of_several_parts(&account).await;
    bucket.takes_backups_without_old_ones(&account).await;
}
