//! Plans on a folder that stands for a machine. `tests/machines` runs the command on real systemd.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use clap::FromArgMatches as _;
use quorate_base::datadir::DataDir;
use quorate_base::host::Location;
use quorate_base::types::{ClusterId, JoinTokenText};
use quorate_config::CommandLine;
use quorate_pki::ClusterSecret;
use tempfile::TempDir;

use super::change::Change;
use super::essentials::Essentials;
use super::guards::free_ports;
use super::plan::{Plan, installed_files};
use super::preflight::ignored_lines;
use super::remove::entries_of;

struct Machine(TempDir);

impl Machine {
    fn with_package() -> Self {
        let machine = Self(TempDir::new().unwrap());
        machine.write("usr/lib/systemd/system/quorate.service", "");
        let data_dir = machine.path("data");
        machine.write(
            "etc/consul.d/consul.hcl",
            &format!("data_dir = {data_dir:?}"),
        );
        machine
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), text).unwrap();
    }

    /// In `flags`, `~` stands for the machine's root.
    /// Its file `stdin` is the standard input.
    fn plan(&self, flags: &str) -> Result<Plan, String> {
        let stdin = fs::read(self.path("stdin")).unwrap_or_default();
        let flags = flags.replace('~', self.0.path().to_str().unwrap());
        let words = shlex::split(&format!("setup {flags}")).unwrap();
        let matches = super::command().try_get_matches_from(words).unwrap();
        Plan::new(
            CommandLine::from_matches(&matches),
            &super::Options::from_arg_matches(&matches).unwrap(),
            self.0.path(),
            &mut stdin.as_slice(),
        )
    }

    /// Writes the planned files, without their owners, and returns the names of the changed ones.
    fn install(&self, flags: &str) -> Vec<String> {
        let plan = self.plan(flags).unwrap();
        let files: Vec<_> = plan.new_files().collect();
        for file in &files {
            fs::create_dir_all(file.path.parent().unwrap()).unwrap();
            fs::write(&file.path, &file.content).unwrap();
        }
        files
            .iter()
            .map(|file| file.path.file_name().unwrap().display().to_string())
            .collect()
    }

    #[track_caller]
    fn refuses(&self, flags: &str, words: &str) {
        let why = self.plan(flags).err().expect(flags);
        assert!(why.contains(words), "{why}");
    }

    fn join_a_cluster(&self) {
        let dir = DataDir::open(Location::real(self.path("data"))).unwrap();
        dir.store("cluster", &ClusterId::new(7)).unwrap();
    }
}

const SERVER: &str = "--server --bootstrap-expect=3 --secret-file=~/given.secret";

#[test]
fn credentials_come_from_standard_input_and_go_with_their_role() {
    let machine = Machine::with_package();
    let (server, client) = (
        "--server --bootstrap-expect=3 --secret-file=-",
        "--join-token-file=-",
    );
    let removes = |flags, name| {
        let path = machine.path("etc/consul.d").join(name);
        let is_it =
            |change: &Change| matches!(change, Change::Removal(removed) if *removed == path);
        machine.plan(flags).unwrap().changes.iter().any(is_it)
    };
    machine.refuses(client, "standard input is empty");
    let secret = ClusterSecret::new().unwrap().reveal();
    machine.write("stdin", &secret);
    assert_eq!(machine.install(server)[0], "cluster.secret");
    assert!(!removes("--retry-join=10.0.0.1", "cluster.secret"));

    let token = JoinTokenText {
        secret: [1; 32],
        pin: [2; 32],
    };
    machine.write("stdin", &format!("{}\r\n", token.reveal()));
    assert!(removes(client, "cluster.secret"));
    assert_eq!(machine.install(client)[0], "join.token");
    machine.write("stdin", &secret);
    assert!(removes(server, "join.token"));
}

#[test]
fn repeated_plan_changes_only_what_differs() {
    let machine = Machine::with_package();
    machine.write("given.secret", &ClusterSecret::new().unwrap().reveal());
    machine.write("web.hcl", "services { name = \"web\" }");
    let flags = format!("{SERVER} --config-file=~/web.hcl");
    assert_eq!(
        machine.install(&flags),
        ["cluster.secret", "web.hcl", "zz-setup.hcl", "setup.conf"]
    );
    assert_eq!(machine.install(&flags), [""; 0]);
    let in_place = "--server --bootstrap-expect=3 --secret-file=~/etc/consul.d/cluster.secret --config-dir=~/etc/consul.d";
    assert_eq!(machine.install(in_place), [""; 0]);

    let plan = machine
        .plan(&format!(
            "{flags} --log-level=debug --encrypt=MDEyMzQ1Njc4OWFiY2RlZg=="
        ))
        .unwrap();
    let lines = plan.changed_settings().join("\n");
    assert!(
        lines.contains("log_level: \"INFO\" -> \"DEBUG\""),
        "{lines}"
    );
    assert!(
        lines.contains("encrypt") && !lines.contains("MDEy"),
        "{lines}"
    );
}

#[test]
fn only_an_earlier_copy_is_removed_when_the_command_drops_its_file() {
    let machine = Machine::with_package();
    machine.write("web.hcl", "services { name = \"web\" }");
    machine.write("etc/consul.d/own.hcl", "");
    machine.install("--config-file=~/web.hcl --config-file=~/etc/consul.d/own.hcl");
    let plan = machine.plan("").unwrap();
    let is_touched = |name| plan.touches(&machine.path("etc/consul.d").join(name));
    assert!(is_touched("web.hcl") && !is_touched("own.hcl") && !is_touched("consul.hcl"));
    assert!(plan.next.definitions.services.is_empty());

    machine.write("web.hcl", "");
    machine.refuses("--config-file=~/web.hcl", "is empty");
}

#[test]
fn replaced_or_removed_file_is_backed_up() {
    let machine = Machine::with_package();
    machine.write("web.hcl", "# New");
    for (flags, by_hand) in [("--config-file=~/web.hcl", "# Written"), ("", "# Edited")] {
        machine.write("etc/consul.d/web.hcl", by_hand);
        machine.install(flags);
        let backup = fs::read_to_string(machine.path("var/backups/consul.d/web.hcl"));
        assert_eq!(backup.unwrap(), by_hand);
    }
}

#[test]
fn environment_file_is_changed_only_if_all_may_read_it() {
    let machine = Machine::with_package();
    machine.write("etc/consul.d/consul.env", "TOKEN=secret");
    let path = machine.path("etc/consul.d/consul.env");
    for (mode, is_changed) in [(0o644, true), (0o600, false)] {
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
        assert_eq!(machine.plan("").unwrap().touches(&path), is_changed);
    }
}

#[test]
fn disk_of_the_data_directory_has_to_be_mounted() {
    let machine = Machine::with_package();
    machine.write(
        "etc/fstab",
        "/dev/a / ext4\n/dev/b /disk/ ext4 nofail\n# /disk/data",
    );
    machine.refuses("--data-dir=/disk/data", "not mounted");
    assert!(machine.plan("--data-dir=/disk2").is_ok());
    machine.write("proc/self/mounts", "/dev/b /disk ext4");
    assert!(machine.plan("--data-dir=/disk/data").is_ok());
}

#[test]
fn only_a_port_that_the_agent_does_not_have_yet_must_be_free() {
    let machine = Machine::with_package();
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let plan = machine
        .plan(&format!(
            "--dns-port={}",
            taken.local_addr().unwrap().port()
        ))
        .unwrap();
    assert_eq!(free_ports(&plan.next, &plan.next), Ok(()));
    let why = free_ports(&plan.current.unwrap(), &plan.next).unwrap_err();
    assert!(why.contains("in use"), "{why}");
}

#[test]
fn bad_input_is_refused_with_its_own_name() {
    let machine = Machine::with_package();
    machine.write("typo.hcl", "\nsevrer = true");
    machine.write("a.hcl", "data_dir = \"/data\"");
    machine.write("other/a.hcl", "");
    machine.write("relative.hcl", "data_dir = \"data\"");
    for (flags, words) in [
        ("--dev", "keeps no data"),
        ("--bootstrap-expect=three", "-bootstrap-expect"),
        ("--config-file=~/typo.hcl", "/typo.hcl:2"),
        ("--config-file=~/missing.hcl", "missing.hcl"),
        ("--config-file=~/a.hcl", "would override data_dir"),
        ("--config-file=~/a.hcl --config-dir=~/other", "rename one"),
        ("--config-file=~/relative.hcl", "absolute path"),
        (SERVER, "secure-join init"),
        ("--server --secret-file=~/a.hcl", "a.hcl"),
        ("--join-token-file=~/a.hcl", "is not a join token"),
    ] {
        machine.refuses(flags, words);
    }
}

#[test]
fn what_the_service_would_not_find_is_refused_with_the_cause() {
    let machine = Machine::with_package();
    machine.write("conf/consul.env", "A=b");
    for (flags, words) in [
        (
            r#"--hcl='tls { defaults { ca_file = "ca.pem" } }'"#,
            "ca.pem has to be an absolute path",
        ),
        (
            r#"--enable-local-script-checks --hcl='services { name = "a", checks = [{ args = ["./check"], interval = "1s" }] }'"#,
            "./check has to be an absolute path",
        ),
        (
            r#"--hcl='{"log_level":"debug"}'"#,
            "give JSON with -config-file",
        ),
        ("--config-dir=~/conf", "would not read"),
    ] {
        machine.refuses(flags, words);
    }
}

#[test]
fn member_keeps_its_role_data_and_protection() {
    let machine = Machine::with_package();
    machine.write("given.secret", &ClusterSecret::new().unwrap().reveal());
    machine.install(SERVER);
    let slips = [
        (String::new(), "lacks -server"),
        (
            format!("{SERVER} --data-dir=/elsewhere"),
            "another -data-dir",
        ),
        (format!("{SERVER} --datacenter=dc2"), "another -datacenter"),
    ];
    machine.refuses("--server", "name it with -secret-file");
    assert!(slips.iter().all(|(flags, _)| machine.plan(flags).is_ok()));
    machine.join_a_cluster();
    for (flags, words) in &slips {
        machine.refuses(flags, words);
    }
}

#[test]
fn member_ends_a_safeguard_only_when_told_to() {
    const KEY: &str = "MDEyMzQ1Njc4OWFiY2RlZg==";
    let tls =
        |name| format!("ca_file = \"/ca\"\ncert_file = \"/c\"\nkey_file = \"/k\"\n{name} = true");
    let rule =
        r#"secure_join { rules = [{ platform = "aws", account = "123456789012", role = "web" }] }"#;
    let deny = "acl { enabled = true, default_policy = \"deny\" }";
    for (base, settings, name) in [
        ("--server", format!("encrypt = \"{KEY}\""), "encrypt"),
        ("--server", tls("verify_outgoing"), "verify-outgoing"),
        ("--server", tls("verify_incoming"), "verify-incoming"),
        ("--server", deny.to_owned(), "default-deny"),
        (
            "",
            "serf_lan_allowed_cidrs = [\"0.0.0.0/0\"]".to_owned(),
            "allowed-cidrs",
        ),
        (
            SERVER,
            "backup { url = \"file:///backups\" }".to_owned(),
            "backups",
        ),
        (SERVER, "audit { enabled = true }".to_owned(), "audit"),
        (
            SERVER,
            rule.to_owned(),
            "rule:aws account=123456789012 role=web",
        ),
    ] {
        let machine = Machine::with_package();
        machine.write("given.secret", &ClusterSecret::new().unwrap().reveal());
        machine.write("more.hcl", &settings);
        machine.install(&format!("{base} --config-file=~/more.hcl"));
        assert!(machine.plan(base).is_ok(), "{name}");
        machine.join_a_cluster();
        machine.refuses(&format!("{base} --drop=other"), name);
        let refusal = machine.plan(base).err().unwrap();
        let (_, flags) = refusal.split_once(", add -").unwrap();
        assert!(
            machine.plan(&format!("{base} --{flags}")).is_ok(),
            "{refusal}"
        );
    }
}

#[test]
fn secret_file_takes_over_from_a_key_and_default_deny() {
    let machine = Machine::with_package();
    machine.write("given.secret", &ClusterSecret::new().unwrap().reveal());
    machine.write(
        "more.hcl",
        "encrypt = \"MDEyMzQ1Njc4OWFiY2RlZg==\"\nacl { enabled = true, default_policy = \"deny\" }",
    );
    machine.install("--server --config-file=~/more.hcl");
    machine.join_a_cluster();
    assert_eq!(machine.plan(SERVER).err(), None);
}

#[test]
fn invalid_installed_file_switches_no_guard_off() {
    let machine = Machine::with_package();
    machine.write("web.hcl", "audit { enabled = true }");
    machine.install("--server --config-file=~/web.hcl");
    machine.join_a_cluster();
    machine.write("etc/consul.d/web.hcl", "audit {");
    machine.refuses("--config-file=~/web.hcl", "lacks -server");
    machine.refuses(
        "--server --config-file=~/web.hcl --data-dir=/new",
        "another -data-dir",
    );
    machine.refuses("--server", "-drop=audit");
    assert!(machine.plan("--server --config-file=~/web.hcl").is_ok());
}

#[test]
fn way_back_restores_every_file_unless_the_agent_would_refuse_it() {
    let machine = Machine::with_package();
    let folder = machine.path("etc/consul.d");
    let undo = |flags: &str| super::undo::changes(&machine.plan(flags).unwrap(), &folder);
    machine.write("old.hcl", "# Old");
    machine.write("new.hcl", "# New");
    machine.install("--server --config-file=~/old.hcl");
    let own = fs::read(folder.join("zz-setup.hcl")).unwrap();
    let restored: Vec<_> = undo("--server --config-file=~/new.hcl")
        .into_iter()
        .map(|change| match change {
            Change::File(file) => (file.path, Some(file.content)),
            other => (other.file().unwrap().to_owned(), None),
        })
        .collect();
    let expected = [
        ("old.hcl", Some(b"# Old".to_vec())),
        ("new.hcl", None),
        ("zz-setup.hcl", Some(own)),
    ];
    assert_eq!(
        restored,
        expected.map(|(name, content)| (folder.join(name), content))
    );

    machine.write(
        "deny.hcl",
        "acl { enabled = true, default_policy = \"deny\" }",
    );
    assert!(undo("--server --config-file=~/deny.hcl").is_empty());
    machine.install("--server --config-file=~/deny.hcl");
    machine.write("given.secret", &ClusterSecret::new().unwrap().reveal());
    assert!(undo(SERVER).is_empty());
}

#[test]
fn only_a_new_server_needs_every_protection() {
    let machine = Machine::with_package();
    machine.write("given.secret", &ClusterSecret::new().unwrap().reveal());
    machine.write(
        "deny.hcl",
        "acl { enabled = true, default_policy = \"deny\" }",
    );
    let passes = |flags| {
        Essentials::of(&machine.plan(flags).unwrap().next)
            .check_protected()
            .is_ok()
    };
    let partly = "--server --config-file=~/deny.hcl --encrypt=MDEyMzQ1Njc4OWFiY2RlZg==";
    assert_eq!(
        [SERVER, "", "--server", partly].map(passes),
        [true, true, false, false]
    );
    machine.join_a_cluster();
    assert!(passes("--server"));
}

#[test]
fn route_for_names_outlasts_its_flag_and_follows_the_settings() {
    let machine = Machine::with_package();
    assert!(
        !machine
            .install("--resolver")
            .contains(&"quorate-dns.service".to_owned())
    );
    machine.write("run/systemd/resolve/stub-resolv.conf", "");
    assert_eq!(machine.install(""), [""; 0]);
    assert_eq!(machine.install("--resolver"), ["quorate-dns.service"]);
    machine.install("--dns-port=8601 --domain=example --client=0.0.0.0");
    let unit = fs::read_to_string(machine.path("etc/systemd/system/quorate-dns.service")).unwrap();
    assert!(
        unit.contains("consul0 \"~example\"\n") && unit.contains("consul0 127.0.0.1:8601\n"),
        "{unit}"
    );
    machine.refuses("--dns-port=-1", "needs a fixed DNS port");
}

#[test]
fn removal_takes_only_what_setup_and_the_agent_have_written() {
    let machine = Machine::with_package();
    machine.write("given.secret", &ClusterSecret::new().unwrap().reveal());
    machine.write("web.hcl", "# Copied");
    machine.write("etc/consul.d/consul.env", "");
    machine.write("etc/systemd/system/quorate-dns.service", "# By hand");
    machine.install(&format!("{SERVER} --config-file=~/web.hcl"));
    let paths = installed_files(machine.0.path());
    let names: Vec<_> = paths.iter().map(|path| path.file_name().unwrap()).collect();
    assert_eq!(
        names,
        ["setup.conf", "web.hcl", "cluster.secret", "zz-setup.hcl"]
    );

    machine.write("data/raft/log", "");
    let (data, uid) = (machine.path("data"), nix::unistd::geteuid().as_raw());
    assert_eq!(entries_of(uid, &data).unwrap(), [data.join("raft")]);
    assert!(entries_of(uid + 1, &data).unwrap().is_empty());
}

#[test]
fn unit_is_written_unless_the_package_or_the_operator_has_one() {
    let machine = Machine(TempDir::new().unwrap());
    let unit = |plan: &Plan| {
        let unit = plan
            .files()
            .find(|file| file.path.ends_with("quorate.service"));
        unit.map(|file| String::from_utf8(file.content.clone()).unwrap())
    };
    let plan = machine.plan("").unwrap();
    let text = unit(&plan).unwrap();
    assert!(
        text.contains("/usr/local/bin/quorate agent -config-dir=/etc/consul.d\n"),
        "{text}"
    );
    assert_eq!(plan.next.data_dir, Some("/opt/consul".into()));

    let path = "etc/systemd/system/quorate.service";
    machine.write("usr/lib/systemd/system/quorate.service", "");
    assert_eq!(unit(&machine.plan("").unwrap()), None);
    machine.write(path, &text);
    assert!(
        unit(&machine.plan("").unwrap())
            .unwrap()
            .contains("/usr/bin/quorate agent")
    );
    machine.write(path, include_str!("../../../config/debian/quorate.service"));
    assert_eq!(unit(&machine.plan("").unwrap()), None);
    machine.write(path, include_str!("../../../config/quorate-server.service"));
    machine.refuses("", "remove that unit");
}

#[test]
fn data_directory_with_content_keeps_its_owner() {
    let machine = Machine::with_package();
    let change = Change::DataDir(machine.path("data"));
    assert!(change.is_needed());
    machine.write("data/lost+found/file", "");
    assert!(change.is_needed());
    machine.write("data/file", "");
    assert!(!change.is_needed());
}

#[test]
fn lines_that_systemd_ignores_are_named() {
    let warnings = ignored_lines(b"\xef\xbb\xbfA=b\n# caf\xe9\nB=c\n export C=d\n");
    let [first, second] = warnings.as_slice() else {
        panic!("{warnings:?}")
    };
    assert!(
        first.contains("line 1") && second.contains("line 4"),
        "{warnings:?}"
    );
}
