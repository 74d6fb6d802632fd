//! An instance that runs the module's user data and a real agent.

use super::*;
use crate::support::imds::Imds;

pub(super) struct Machine {
    pub(super) agent: Agent,
    pub(super) imds: Imds,
    pub(super) folder: PathBuf,
    _user_data: Child,
}

pub(super) fn instance_id(number: u8) -> String {
    format!("i-{number:017x}")
}

impl Machine {
    /// Runs the user data, and starts the agent with `variables` when that runs `setup`.
    pub(super) async fn boot(
        account: &Account,
        number: u8,
        zone: char,
        script: &str,
        variables: Env,
    ) -> Self {
        let Account { url, world } = account;
        let id = instance_id(number);
        let ip = world.addr(number);
        let folder = world.path(&id);
        std::fs::create_dir(&folder).unwrap();
        let imds = Imds::start(&id, &format!("eu-west-1{zone}")).await.unwrap();
        imds.set_address(ip);
        let (name, value) = imds.variable();
        // The machine's paths, and the one endpoint that no variable can redirect.
        let root = folder.display().to_string();
        let script = script
            .replace("/etc/consul.d", &root)
            .replace("/etc/systemd", &root)
            .replace("/usr/local/bin", &root)
            .replace("/opt/consul", &format!("{root}/data"))
            .replace(
                "partition =",
                &format!("sts_endpoint = {url:?}\npartition ="),
            );
        let stubs = format!("{REPOSITORY}/tests/stand_ins/opentofu/stubs.sh");
        let user_data = Command::new("/bin/sh")
            .args(["-c", &format!("exec >console 2>&1\n. '{stubs}'\n{script}")])
            .current_dir(&folder)
            .env(name, value)
            .env("TMPDIR", &folder)
            .env("CONSUL_HTTP_ADDR", format!("{ip}:8500"))
            .env("QUORATE_PROGRAM", crate::support::our_program())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        eventually("the user data runs `setup`", || async {
            folder.join("start-agent").exists().then_some(())
        })
        .await;
        let flags = [
            "agent".to_owned(),
            format!("-config-file={root}/consul.hcl"),
            format!("-node={id}"),
            format!("-client={ip}"),
        ];
        let variables = [account.variables(), env(name, value), variables];
        Self {
            agent: Agent::start_with(ip, flags.into(), variables.concat()),
            imds,
            folder,
            _user_data: user_data,
        }
    }

    /// Stops the agent, and makes the group list the instance as unhealthy.
    pub(super) async fn hang(&self) {
        self.agent.signal("STOP").await;
        std::fs::write(self.folder.join("unhealthy"), "").unwrap();
    }

    pub(super) fn is_terminated_by_another(&self) -> bool {
        self.folder.join("terminated").exists()
    }

    pub(super) fn has_completed_hook(&self) -> bool {
        self.folder.join("complete-lifecycle-action").exists()
    }

    pub(super) fn console(&self) -> String {
        std::fs::read_to_string(self.folder.join("console")).unwrap()
    }
}
