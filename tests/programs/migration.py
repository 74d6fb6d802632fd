"""Moves a Consul cluster with ACLs, TLS and encrypted gossip by the package's scripts, and goes back. The machines have real
systemd and ssh, and are prepared by the commands of migration.md.

No acknowledged write may be lost, no lock may have two holders, no healthy service may leave the catalog, and Vault has
to stay active. The last client holds a lock, and is switched late.
"""

import argparse
import shlex
import shutil
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from fleet import (
    SERVER_SETUP,
    WITH_RULE,
    WITH_TOKEN,
    Fleet,
    await_healthy,
    hand_out_secrets,
    new_fleet,
)
from hosts import Failed, Host, Result, until
from machines import WEB_SERVICE, Machine, Probe, Vault, leader_of
from pages import block, check
from repeats import CONSUL_UNIT

VAULT_TOKEN = """consul acl policy create -name=vault -rules='key_prefix "vault/" { policy = "write" }
service "vault" { policy = "write" } session_prefix "" { policy = "write" } agent_prefix "" { policy = "read" }'
consul acl token create -policy-name=vault"""
ROOT = str(uuid.uuid4())
# In seconds.
PAUSE_MAX = 10

# The settings have their old names, which every Consul since 1.7 accepts.
KEPT = """
data_dir = "/opt/consul"
primary_datacenter = "dc1"
client_addr = "0.0.0.0"
disable_update_check = true
acl { enabled = true, default_policy = "deny", enable_token_persistence = true }
"""
REMOVED = """
retry_join = ["10.0.0.11", "10.0.0.12", "10.0.0.13"]
encrypt = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="
ca_file = "/etc/tls/consul-agent-ca.pem"
verify_outgoing = true
"""
SERVER = f"""
server = true
bootstrap_expect = 3
cert_file = "/etc/tls/dc1-server-consul-0.pem"
key_file = "/etc/tls/dc1-server-consul-0-key.pem"
acl {{ tokens {{ master = "{ROOT}", agent = "{ROOT}" }} }}
"""
AGENT_RULES = 'node_prefix "" { policy = "write" } service_prefix "" { policy = "write" }'
# The machines share a kernel, whose lock on a file shows whether two holders overlap.
# It stays one process, because `consul lock` stops only that one.
HOLDER = "exec 9</shared/held; flock --nonblock 9 || exec touch overlap; touch has-held; exec sleep 3600"
# This delays a stop of Consul for as long as /run/hold exists. Its name puts it after the script's own override.
HOLD_FILE = "/etc/systemd/system/consul.service.d/zzz-hold.conf"
HOLD = "[Service]\nExecStop=+/bin/sh -c 'touch /run/held; while [ -e /run/hold ]; do sleep 0.1; done'\n"


class Booted(Machine):
    def __init__(self, host: Host) -> None:
        super().__init__(host.name, host.address)
        self.host = host

    def write(self, path: str, text: str) -> None:
        self.host.write(path, text)

    def run(self, script: str) -> str:
        return self.host.run(f"export CONSUL_HTTP_TOKEN={self.token}\n{script}")

    def start(self, name: str, command: str) -> None:
        self.host.run(f"systemd-run --collect --same-dir --setenv=HOME --unit={name} {command}")

    def has(self, file: str) -> bool:
        return self.host.attempt(f"test -e {file}").code == 0


def step(text: str) -> str:
    return block("migration.md", text)


def boot_with_consul(fleet: Fleet, name: str, number: int) -> Booted:
    host = fleet.network.boot(name, f"10.0.0.{number}", files={"/etc/systemd/system/consul.service": CONSUL_UNIT})
    host.run("ln -s /shared/consul /shared/vault /usr/bin; useradd --system consul; install -d -o consul /opt/consul")
    machine = Booted(host)
    machine.token = ROOT
    machine.write("/etc/consul.d/consul.hcl", KEPT)
    machine.write("/etc/consul.d/cluster.hcl", REMOVED)
    return machine


def start_consul(servers: list[Booted], clients: list[Booted]) -> None:
    servers[0].run("mkdir /etc/tls; cd /etc/tls; consul tls ca create; consul tls cert create -server")
    for machine in servers + clients:
        for file in "consul-agent-ca.pem", "dc1-server-consul-0.pem", "dc1-server-consul-0-key.pem":
            machine.host.write(f"/etc/tls/{file}", servers[0].host.read(f"/etc/tls/{file}"))
        machine.write("/etc/consul.d/role.hcl", SERVER if machine in servers else WEB_SERVICE)
    for server in servers:
        server.run("systemctl enable --now consul")
    until("Consul has ACLs", lambda: servers[0].api("acl/policy", {"Name": "agent", "Rules": AGENT_RULES}))
    token = servers[0].api("acl/token", {"Policies": [{"Name": "agent"}]})["SecretID"]
    for client in clients:
        client.start("web", "python3 -m http.server 8080")
        client.write("/opt/consul/acl-tokens.json", f'{{"agent": "{token}", "default": "{token}"}}')
        client.run("chown -R consul /opt/consul; systemctl enable --now consul")
    until("Consul has all instances", lambda: expect_instances(servers[0], "web", clients))
    for client in clients:
        client.api("agent/service/register", {"Name": "api", "Check": {"TTL": "1h"}})
        client.api("agent/check/pass/service:api", {})
    until("Consul has all instances", lambda: expect_instances(servers[0], "api", clients))


def expect_instances(server: Machine, service: str, clients: list[Booted]) -> bool:
    healthy = {entry["Node"]["Node"] for entry in server.api(f"health/service/{service}?passing")}
    if missing := {client.name for client in clients} - healthy:
        raise Failed(f"{service} is missing on {sorted(missing)}")
    return True


def start_quorate(fleet: Fleet, clients: list[Booted]) -> list[Booted]:
    """Follows the section "Prepare"."""
    hosts = [fleet.boot(f"server-{number}", f"10.0.0.{number}") for number in (1, 2, 3)]
    hand_out_secrets(hosts, [client.host for client in clients])
    for host in hosts:
        host.run(SERVER_SETUP + WITH_RULE + " -client=0.0.0.0")
    await_healthy(hosts[0])
    servers = [Booted(host) for host in hosts]
    for server in servers:
        server.token = server.host.run(WITH_TOKEN + "echo $QUORATE_HTTP_TOKEN")
    for client in clients:
        client.run(f"ln -s {fleet.shared(fleet.program)} /usr/local/bin")
        client.run(step("cp -aT") + "rm /etc/quorate.d/cluster.hcl")
        client.write("/etc/quorate.d/quorate.hcl", step("quorate.hcl"))
        client.run(step("quorate validate"))
    return servers


class Operator:
    """Runs the scripts on a new server. It logs in to the other machines as a user who may use sudo."""

    def __init__(self, server: Booted, old: list[Booted], clients: list[Booted]) -> None:
        self.server = server
        server.write("servers.txt", "".join(f"{machine.address}\n" for machine in old))
        server.write(".ssh/config", "User admin\nStrictHostKeyChecking accept-new\nLogLevel error\nKexAlgorithms curve25519-sha256\n")
        key = server.run("ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519; cat .ssh/id_ed25519.pub")
        for machine in old + clients:
            machine.run("useradd --create-home admin; echo 'admin ALL=NOPASSWD: ALL' >/etc/sudoers.d/admin; systemctl start ssh")
            machine.write("/home/admin/.ssh/authorized_keys", key)

    def attempt(self, script: str, clients: list[Booted], variables: str = "") -> Result:
        self.server.write("clients.txt", "".join(f"{client.address}\n" for client in clients))
        return self.server.host.attempt(f"export CONSUL_HTTP_TOKEN={ROOT} {variables}\n{step('migration/' + script)}", 600)

    def run(self, script: str, clients: list[Booted]) -> None:
        result = self.attempt(script, clients)
        check(f"{script} succeeds", result.code == 0, result.output)


def stops(what: str, result: Result, reason: str) -> None:
    check(f"the script stops {what}", result.code == 1 and reason in result.output, result.output)


def start_writer(client: Machine) -> Probe:
    return Probe(lambda attempt: client.api(f"kv/{client.name}/{attempt}", attempt))


def check_keys(server: Machine, writers: dict[str, Probe]) -> None:
    written = {f"{name}/{attempt}" for name, writer in writers.items() for attempt in list(writer.succeeded)}
    lost = written - set(until("the keys can be read", lambda: server.api("kv/?keys&consistent")))
    check(f"{server.name} has all {len(written)} acknowledged keys", not lost, lost)


def await_three_voters(old: list[Booted]) -> None:
    until("Consul has three voters", lambda: old[0].api("operator/autopilot/health")["FailureTolerance"])
    until("all follow one leader", lambda: len({server.api("agent/self")["Stats"]["raft"]["term"] for server in old}) == 1)


def make_mistakes(operator: Operator, old: list[Booted], clients: list[Booted]) -> None:
    await_three_voters(old)
    processes = [server.run("pidof consul") for server in old]
    clients[1].run("chown root /etc/quorate.d/web.token")
    stops("at a token that the agent cannot read", operator.attempt("move", clients), "web.token")
    clients[1].run("chown consul /etc/quorate.d/web.token")
    stops("at a wrong token for Consul", operator.attempt("move", clients, "CONSUL_HTTP_TOKEN=wrong"), "CONSUL_HTTP_TOKEN")
    stops("on the way back from no move", operator.attempt("go-back", clients), "folder of the move")
    check("Consul has not noticed", [server.run("pidof consul") for server in old] == processes)


def elect_during_freeze(operator: Operator, old: list[Booted], clients: list[Booted]) -> None:
    """Holds the script just before it stops the last follower, and has the two remaining servers elect a leader."""
    leader = leader_of(old)
    last = next(server for server in old if server != leader)
    last.write(HOLD_FILE, HOLD)
    last.run("touch /run/hold; systemctl daemon-reload")

    def term() -> int:
        return int(leader.api("agent/self")["Stats"]["raft"]["last_log_term"])

    with ThreadPoolExecutor() as pool:
        moving = pool.submit(operator.attempt, "move", clients)
        until("the script stops the last follower", lambda: last.has("/run/held"))
        before = term()
        if "transfer-leader" in leader.host.attempt("consul operator raft -help").output:
            leader.run(f"consul operator raft transfer-leader -id={last.api('agent/self')['Config']['NodeID']}")
        else:
            leader.run("kill -STOP $(pidof consul)")
            until("the follower stands for election", lambda: last.api("agent/self")["Stats"]["raft"]["state"] == "Candidate")
            leader.run("kill -CONT $(pidof consul)")
        until("there was an election", lambda: term() > before)
        until("Consul takes a write", lambda: last.api("kv/elected", 1))
        last.run(f"rm /run/hold {HOLD_FILE}")
        stops("after an election", moving.result(), "held an election")
    check("nothing is restored", not operator.server.has("restored.snap") and "elected" not in operator.server.run("quorate kv export"))
    await_three_voters(old)
    check("Consul runs again, with that write", leader.api("kv/elected"))


def compete_for_lock(holder: Booted, rival: Booted) -> None:
    for machine in (holder, rival):
        machine.write("holder.sh", HOLDER)
    command = f"consul lock -shell=false -token={ROOT} job sh holder.sh"
    holder.start("lock", command)
    until("the late client holds the lock", lambda: holder.has("has-held"))
    rival.start("lock", "sh -c " + shlex.quote(f"while [ ! -e has-held ]; do {command}; sleep 1; done"))


def move(operator: Operator, old: list[Booted], clients: list[Booted], delay: int) -> None:
    server, rival, late = operator.server, clients[1], clients[-1]
    leader = leader_of(old)
    with ThreadPoolExecutor() as pool:
        moving = pool.submit(operator.run, "move", clients[:-1])
        until("the snapshot is restored", lambda: server.has("restored.snap") or moving.done() and moving.result())
        restored = time.monotonic()
        catalog = Probe(lambda _: [expect_instances(server, service, clients) for service in ("web", "api")])
        moving.result()
    # As the page says, Consul's client fails some lookups just after its servers have stopped.
    time.sleep(max(0, restored + delay / 2 - time.monotonic()))
    dns = Probe(lambda _: late.resolve("web.service.consul"))
    time.sleep(max(0, restored + delay - time.monotonic()))
    dns.stop()
    check("the late client still answers DNS queries", not dns.errors, dns.errors)
    check("the late client's lock has not passed on", not rival.has("overlap"))
    until("status names only the late client", lambda: f"held: {late.name}" in status(server))
    listed = server.run(step("catalog nodes")).splitlines()[1:]
    check("the catalog lists it as pending", [line.split()[0] for line in listed] == [late.name], listed)
    server.run("mv restored.snap elsewhere")
    stops("in another folder, before a second restore", operator.attempt("move", clients), "runs Quorate already")
    server.run("mv elsewhere restored.snap")
    operator.run("move", clients)
    until("the warning ends", lambda: "clients-on-consul" not in status(server))
    leader.run("systemctl disable --now consul")
    for client in clients:
        client.resolve("web.service.consul")
    until("the lock passes on", lambda: rival.has("has-held") or rival.has("overlap"))
    check("the lock never had two holders", not rival.has("overlap"))
    catalog.stop()
    check("no healthy service has left the catalog", not catalog.errors, catalog.errors[:5])


def status(server: Machine) -> str:
    return " ".join(server.run("quorate status || true").split())


def go_back(operator: Operator, old: list[Booted], clients: list[Booted]) -> None:
    operator.server.run("quorate kv delete elected")
    operator.run("go-back", clients)
    check("a key that was deleted since the move stays deleted", "elected" not in old[0].api("kv/?keys"))
    old[0].api("kv/later", 1)
    operator.run("go-back", clients)
    check("a repeat keeps later writes", old[0].api("kv/later"))
    until("Consul has its members", lambda: all(client.api("status/leader") for client in clients))
    for service in ("web", "api"):
        until("Consul has all instances", partial(expect_instances, old[0], service, clients))
    for machine in old + clients:
        unit = machine.run("systemctl show --property=KillSignal --property=UnitFileState consul")
        if sorted(unit.split()) != ["KillSignal=15", "UnitFileState=enabled"]:
            raise Failed(f"Consul's unit on {machine.name} is not as before: {unit}")


def migrate(fleet: Fleet, client_count: int, delay: int) -> None:
    old = [boot_with_consul(fleet, f"consul-{number}", 10 + number) for number in (1, 2, 3)]
    clients = [boot_with_consul(fleet, f"web-{number:02}", 20 + number) for number in range(1, client_count + 1)]
    start_consul(old, clients)
    new = start_quorate(fleet, clients)
    operator = Operator(new[0], old, clients)
    writers = {client.name: start_writer(client) for client in (clients[0], clients[-1])}
    make_mistakes(operator, old, clients)
    elect_during_freeze(operator, old, clients)
    check_keys(leader_of(old), writers)

    vault = Vault(clients[:2], old[0].run(VAULT_TOKEN).split("SecretID:")[1].split()[0])
    compete_for_lock(clients[-1], clients[1])
    move(operator, old, clients, delay)
    vault.check_active()
    check("the standby is unsealed", not clients[1].request(8200, "/v1/sys/seal-status", {})["sealed"])
    for writer in [vault.writer, *writers.values()]:
        writer.stop()
    check_keys(new[0], writers)
    vault.check_secrets()

    for machine in reversed(vault.machines):
        machine.run("systemctl stop vault")
    clients[1].run("systemctl stop lock")
    go_back(operator, old, clients)
    check_keys(old[0], writers)
    clients[0].start("vault", "vault server -config=vault.hcl")
    vault.unseal(clients[0])
    vault.check_secrets()
    # This comes last, because it alone depends on the machine's speed.
    pause = vault.writer.longest_pause()
    check(f"Vault's writes paused for {pause:.1f} s during the move", pause < PAUSE_MAX)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("consul", type=Path)
    parser.add_argument("quorate", type=Path)
    parser.add_argument("--clients", type=int, default=20, help="at least 3")
    parser.add_argument("--late", type=int, default=300, help="seconds until the last switch, at least 60")
    arguments = parser.parse_args()
    vault = shutil.which("vault") or parser.error("vault is not on the PATH")
    with new_fleet(arguments.quorate.resolve(), packages=["openssh-server", "openssh-client"]) as fleet:
        fleet.network.share(arguments.consul, "consul")
        fleet.network.share(Path(vault))
        (fleet.network.folder / "shared/held").touch()
        migrate(fleet, arguments.clients, arguments.late)


main()
