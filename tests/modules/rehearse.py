"""Follows opentofu.md in each cloud, and then updates and loses machines while a client writes. Nobody repairs anything."""

import argparse
import hashlib
import json
import re
import time
import traceback
from pathlib import Path

from fleet import released_checkout, released_package, released_program
from hosts import Failed, Host, Network, outside, until
from in_aws import Aws
from in_azure import Azure
from in_google import Google
from pages import ROOT, block, check
from plans import Workspace
from region import PACKAGE_HOST, Machine, Region
from upgrades import await_cluster_version
from writer import start_writer, written_by

CLOUDS: dict[str, type[Region]] = {cloud.module: cloud for cloud in (Aws, Azure, Google)}
ROLES = ("server", "client")
# In seconds: how long an update or a restore may take on a busy machine.
PATIENCE = 600
# In seconds. It is longer than new servers need to found a cluster, or to take one over.
BROKEN_WAIT = 45

# The page's service.
WEB = "systemd-run --quiet --unit=web python3 -m http.server --directory /srv 80"


class Rehearsal:
    def __init__(self, cloud: type[Region], network: Network, package: Path, checkout: Path = ROOT, program: Path | str = "quorate") -> None:
        folder = network.folder / "operator"
        self.workspace = Workspace(folder, cloud.module, cloud.page, checkout / "config/opentofu")
        self.checksum = hashlib.sha256(package.read_bytes()).hexdigest()
        self.variables: dict[str, object] = {
            "ca_digest": outside("sh", "-ec", f"cd {folder}\n" + block("opentofu.md", "secure-join init").replace("quorate", str(program), 1)),
            "package": self.package("1"),
            "client_package": self.package("1"),
            "backup_interval": "5s",
        }
        self.secret = (folder / "cluster.secret").read_text()
        self.token = outside("quorate", "secure-join", "show", "management-token", folder / "cluster.secret")
        self.region = cloud(network, self.workspace.apply(self.variables), package)
        # The acknowledged writes that a loss of all servers was allowed to take.
        self.excused: set[str] = set()
        self.writers: list[Host] = []

    def package(self, version: str) -> dict[str, str]:
        return {"url": f"https://{PACKAGE_HOST}/{version}/quorate.deb", "sha256": self.checksum}

    def apply(self, **changes: object) -> None:
        self.region.plan = self.workspace.apply(self.variables | changes)

    @property
    def client(self) -> Host:
        return self.region.running("client")[0].host

    def read(self, path: str) -> list[str]:
        found: list[str] = json.loads(self.client.run(f"curl -fsS -H 'X-Consul-Token: {self.token}' '127.0.0.1:8500/v1/{path}'"))
        return found

    def await_console(self, machine: Machine, text: str) -> None:
        until(f"the console of {machine.name} has {text!r}", lambda: text in self.region.console(machine).lower(), pause=1)

    def await_counting(self, machines: list[Machine]) -> None:
        until("the machines count", lambda: all(map(self.region.counts, machines)), PATIENCE, pause=1)

    def await_dns(self) -> None:
        until("the client is in DNS", lambda: self.client.run("getent hosts web.service.consul").split()[0] == self.client.address, pause=1)

    def acknowledged(self) -> set[str]:
        return {key for host in self.writers for key in written_by(host)}

    def check_serves(self, name: str) -> None:
        """Three servers of the group vote, writes go on, none is missing, and the client is in DNS."""
        voters = sorted(f"{server.host.address}:8300" for server in self.region.running("server"))
        until(f"exactly {voters} vote", lambda: sorted(self.read("status/peers")) == voters, pause=1)
        before = self.acknowledged()
        until("writes go on", lambda: self.acknowledged() > before, pause=1)
        self.await_dns()
        wanted = self.acknowledged() - self.excused
        missing = wanted - set(self.read("kv/written/?keys&consistent"))
        check(f"{name}: {len(wanted)} acknowledged writes are there", len(voters) == 3 and not missing, missing)

    def start(self) -> None:
        region = self.region
        servers = region.create(region.group("server"), region.group("server").size)
        (client,) = region.create(region.group("client"), region.group("client").size)
        self.await_console(servers[0], "notfound")
        check("the servers wait for the secret file, and say so", not any(map(region.counts, servers)))
        region.secret = self.secret
        self.await_counting(servers)
        console = region.console(servers[0])
        check("preflight has missed nothing else", set(re.findall(r"FAILED +(\w+)", console)) == {"secret"}, console)
        self.await_console(client, 'the check "service:web" is critical')
        check("the client waits for its service, and says so", not region.counts(client))
        client.host.run(WEB)
        self.await_counting([client])
        self.await_dns()
        check("programs on the client resolve its service", True)
        # Without the image's own name server, systemd-resolved has none for other names.
        client.host.run("rm -f /etc/systemd/resolved.conf.d/gce-resolved.conf; systemctl restart systemd-resolved")
        self.await_dns()
        other = client.host.attempt("resolvectl query example.com").output
        check("other names do not go to the agent", "No appropriate name servers" in other, other)

        printed = servers[0].host.run(block("opentofu.md", "acl token create") + "sudo quorate status")
        check("an operator on a server creates a token", "SecretID" in printed, printed)
        refused = client.host.attempt("quorate kv put key value")
        check("the cluster refuses a write without a token", "Permission denied" in refused.output, refused)
        zones = servers[0].host.run(f"quorate catalog nodes -detailed -token={self.token} | grep -o 'quorate-zone=[a-z0-9-]*' | sort -u")
        check("the agents know three zones", len(zones.split()) == 3, zones)
        key = json.loads(self.secret)["active"]["ca_key"].splitlines()[1]
        copies = servers[0].host.attempt(f"grep -rlF {key} /etc /opt /tmp /usr/local /var/lib /var/log")
        check("the secret file is not on a server's disk", copies.code == 1, copies)

    def start_writer(self) -> None:
        start_writer(self.client, self.token)
        self.writers.append(self.client)
        until("the client writes", self.acknowledged)

    def restart(self) -> None:
        """Neither the package's URL nor the boot script is needed again."""
        package, self.region.package = self.region.package, b""
        machines = [self.region.running("server")[0], *self.region.running("client")]
        for machine in machines:
            machine.host.reboot()
        self.client.run(WEB)
        self.await_counting(machines)
        self.await_dns()
        listing = "systemctl is-system-running --quiet --wait || systemctl --failed --no-legend list-units 'quorate*' 'google*'"
        failed = [machine.host.run(listing) for machine in machines]
        check("a server and the client are back after a restart", not any(failed), failed)
        self.region.package = package

    def deploy_broken(self, name: str, reason: str, wait: float, **changes: object) -> None:
        good = self.region.running("server")
        self.apply(**changes)
        self.region.update("server")
        self.await_console(self.region.running("server")[-1], reason)
        deadline = time.monotonic() + wait
        while not self.region.update("server") and time.monotonic() < deadline:
            time.sleep(1)
        check(f"{name} replaces no server", not any(server.is_deleted for server in good))
        self.apply()
        until("the group is back at the good version", lambda: self.region.update("server"), PATIENCE, pause=1)
        self.check_serves(f"after {name}")

    def deploy(self) -> None:
        old = self.region.running("server")
        self.variables["package"] = self.package("2")
        self.apply()
        until("the update is complete", lambda: self.region.update("server"), PATIENCE, pause=1)
        check("a new package replaces all servers", all(server.is_deleted for server in old))
        self.check_serves("after the update")

    def lose_all(self, name: str, in_place: bool) -> None:
        """Only what a backup has can outlast this."""
        kept, before = self.acknowledged(), self.region.bucket.names()
        # The first new backup may have begun before the last of those writes.
        until("there are two more backups", lambda: len([new for new in self.region.bucket.names() - before if new.endswith(".backup")]) >= 2)
        servers = self.region.running("server")
        if in_place:
            self.region.reimage(servers)
        else:
            self.region.lose(servers)
        # The new servers have only begun to boot, so this excuses none of their writes.
        self.excused |= self.acknowledged() - kept
        check("the lost quorum does not make the group replace the client", self.region.counts(self.region.running("client")[0]))
        self.await_counting(self.region.running("server"))
        self.check_serves(f"after {name}")

    def reimage_client(self) -> None:
        clients = self.region.running("client")
        self.region.reimage(clients)
        self.client.run(WEB)
        self.await_counting(clients)
        self.await_dns()
        check("a reimaged client enrols again", True)

    def upgrade(self, package: Path) -> None:
        """Changes the module and the package in one apply, as the changelog says. Both groups then update at once."""
        region = self.region
        region.secret = self.secret
        old = [machine for role in ROLES for machine in region.create(region.group(role), region.group(role).size)]
        self.client.run(WEB)
        self.await_counting(old)
        self.start_writer()
        self.check_serves("with the last release")

        self.workspace = Workspace(region.network.folder / "upgraded", region.module, region.page)
        region.package = package.read_bytes()
        self.checksum = hashlib.sha256(region.package).hexdigest()
        self.apply(package=self.package("2"), client_package=self.package("2"))

        def is_complete() -> bool:
            complete = [region.update(role) for role in ROLES]
            for client in region.running("client"):
                if client.host not in self.writers:
                    client.host.run(WEB)
                    start_writer(client.host, self.token)
                    self.writers.append(client.host)
            return all(complete)

        until("the update is complete", is_complete, PATIENCE, pause=1)
        check("the new module replaces all machines", all(machine.is_deleted for machine in old))
        await_cluster_version(region.running("server")[0].host)
        self.check_serves("after the upgrade")
        check("the agents make only known calls that their roles allow", not region.surprises, region.surprises)

    def run(self, is_quick: bool) -> None:
        self.workspace.test_module()
        self.start()
        if not is_quick:
            self.restart()
            self.start_writer()
            self.deploy_broken("a wrong checksum", "did not match", 0, package=self.package("2") | {"sha256": "0" * 64})
            self.deploy_broken("a server that cannot join", "start quorate.service", BROKEN_WAIT, server_settings="ports { serf_lan = 8311, server = 8312 }")
            self.deploy()
            self.lose_all("the loss of all servers", in_place=False)
            if self.region.reimages:
                self.lose_all("a reimage of all servers", in_place=True)
                self.reimage_client()
        check("the agents make only known calls that their roles allow", not self.region.surprises, self.region.surprises)

    def explain(self) -> None:
        print("unknown or refused calls:", *sorted(self.region.surprises), sep="\n  ")
        for machine in self.region.running():
            if machine.host.process:
                journal = machine.host.attempt("journalctl --output=cat --lines=20 --unit=quorate").output
                print(f"-- {machine.name}\n{self.region.console(machine)[-2500:]}\n{journal}")


def main() -> int:
    parser = argparse.ArgumentParser("tests/modules/run", description=__doc__)
    parser.add_argument("package", type=Path)
    parser.add_argument("--quick", action="store_true")
    parser.add_argument("names", nargs="*")
    arguments = parser.parse_intermixed_args()
    failed = []
    for name in arguments.names or [*CLOUDS, *([] if arguments.quick else ["upgrade"])]:
        print(f"== {name}", flush=True)
        is_upgrade = name == "upgrade"
        cloud = Aws if is_upgrade else CLOUDS[name]
        release = (released_package("--aws"), released_checkout(), released_program("--aws")) if is_upgrade else None
        with Network(cloud.packages) as network:
            rehearsal = Rehearsal(cloud, network, *release) if release else Rehearsal(cloud, network, arguments.package)
            try:
                if release:
                    rehearsal.upgrade(arguments.package)
                else:
                    rehearsal.run(arguments.quick)
            except Failed:
                rehearsal.explain()
                print(traceback.format_exc(), flush=True)
                failed.append(name)
    print(f"FAILED: {' '.join(failed)}" if failed else "all passed")
    return int(bool(failed))


raise SystemExit(main())
