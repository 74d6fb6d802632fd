"""Moves a Consul cluster with ACLs, TLS and encrypted gossip by the commands of migration.md, and goes back.

No acknowledged write may be lost, no lock may have two holders, no healthy service may leave the catalog, and Vault has
to stay active. The last client holds a lock, and is switched late.
"""

import argparse
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from machines import (
    WEB_SERVICE,
    Failed,
    Machine,
    Probe,
    Vault,
    agent_command,
    block,
    check,
    leader_of,
    logs_on_failure,
    secured_servers,
    serve_web,
    until,
)

ROOT = str(uuid.uuid4())
# In seconds.
PAUSE_MAX = 10

# The settings have their old names, which every Consul since 1.7 accepts.
KEPT = """
data_dir = "/opt/consul"
primary_datacenter = "dc1"
acl { enabled = true, default_policy = "deny", enable_token_persistence = true }
"""
REMOVED = """
retry_join = ["10.0.0.11", "10.0.0.12", "10.0.0.13"]
encrypt = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="
ca_file = "../consul-1/consul-agent-ca.pem"
verify_outgoing = true
"""
SERVER = f"""
server = true
bootstrap_expect = 3
cert_file = "../consul-1/dc1-server-consul-0.pem"
key_file = "../consul-1/dc1-server-consul-0-key.pem"
acl {{ tokens {{ master = "{ROOT}", agent = "{ROOT}" }} }}
"""
AGENT_RULES = 'node_prefix "" { policy = "write" } service_prefix "" { policy = "write" }'
# The kernel's lock on a file shows whether two holders overlap.
# It stays one process, because `consul lock` stops only that one.
HOLDER = "exec 9>../held; flock --nonblock 9 || exec touch ../overlap; touch has-held; exec sleep 3600"


def step(text: str) -> str:
    return block("migration.md", text)


def start_consul(servers: list[Machine], clients: list[Machine]) -> None:
    servers[0].run("consul tls ca create && consul tls cert create -server")
    for machine in servers + clients:
        machine.token = ROOT
        machine.write("etc/consul.d/consul.hcl", KEPT)
        machine.write("etc/consul.d/cluster.hcl", REMOVED)
        machine.write("etc/consul.d/role.hcl", SERVER if machine in servers else WEB_SERVICE)
    for server in servers:
        server.start("consul", "consul agent -config-dir=/etc/consul.d")
    until("Consul has ACLs", lambda: servers[0].api("acl/policy", {"Name": "agent", "Rules": AGENT_RULES}))
    token = servers[0].api("acl/token", {"Policies": [{"Name": "agent"}]})["SecretID"]
    for client in clients:
        client.write("opt/consul/acl-tokens.json", f'{{"agent": "{token}", "default": "{token}"}}')
        client.start("consul", "consul agent -config-dir=/etc/consul.d")
    until("Consul has all instances", lambda: expect_instances(servers[0], "web", clients))
    for client in clients:
        client.api("agent/service/register", {"Name": "api", "Check": {"TTL": "1h"}})
        client.api("agent/check/pass/service:api", {})
    until("Consul has all instances", lambda: expect_instances(servers[0], "api", clients))


def expect_instances(server: Machine, service: str, clients: list[Machine]) -> bool:
    healthy = {entry["Node"]["Node"] for entry in server.api(f"health/service/{service}?passing")}
    if missing := {client.name for client in clients} - healthy:
        raise Failed(f"{service} is missing on {sorted(missing)}")
    return True


def prepare(client: Machine, server: Machine) -> None:
    client.run("cp -a /etc/consul.d /etc/quorate.d && rm /etc/quorate.d/cluster.hcl")
    server.copy("web.token", client, "etc/quorate.d")
    client.write("etc/quorate.d/quorate.hcl", step("quorate.hcl"))
    client.write("quorate.unit", agent_command("/etc/quorate.d"))
    client.run("quorate validate /etc/quorate.d")


def freeze_and_restore(old: list[Machine], server: Machine) -> Machine:
    """Steps 1 to 4. Returns Consul's last leader."""
    until("Consul has three voters", lambda: old[0].api("operator/autopilot/health")["FailureTolerance"])
    leader = leader_of(old)
    first, second = (machine for machine in old if machine != leader)
    first.run(step("disable --now consul"))
    state = leader.run(step("raft()") + "{ declare -f; declare -p term; } >shell")
    check("the leader leads a bare majority", state == "Leader", state)
    second.run(step("disable --now consul"))
    printed = leader.run("source ./shell\n" + step("snapshot?stale"))
    check("the snapshot holds the last write", "holds the last write" in printed, printed)
    leader.copy("consul.snap", server, ".")
    check("the snapshot is restored", server.run(step("snapshot restore")))
    return leader


def start_writer(client: Machine) -> Probe:
    return Probe(lambda attempt: client.api(f"kv/{client.name}/{attempt}", attempt))


def check_keys(server: Machine, writers: dict[str, Probe]) -> None:
    written = {f"{name}/{attempt}" for name, writer in writers.items() for attempt in list(writer.succeeded)}
    lost = written - set(server.api("kv/?keys"))
    check(f"{server.name} has all {len(written)} acknowledged keys", not lost, lost)


def go_back_early(old: list[Machine], server: Machine) -> None:
    leader = freeze_and_restore(old, server)
    for machine in old:
        if machine != leader:
            machine.run(step("enable --now consul"))
    until("Consul takes writes again", lambda: leader.api("kv/thawed", 1))
    printed = leader.run("source ./shell\n" + step("snapshot?stale").split("\n", 1)[1] + "true")
    check("after another election, the snapshot's check fails", "holds the last write" not in printed)


def compete_for_lock(holder: Machine, rival: Machine) -> None:
    for machine in (holder, rival):
        machine.write("holder.sh", HOLDER)
    command = f"consul lock -shell=false -token={ROOT} job sh holder.sh"
    holder.start("lock", command)
    until("the late client holds the lock", (holder.root / "has-held").exists)
    rival.start("lock", f"sh -c 'while [ ! -e has-held ]; do {command}; sleep 1; done'")


def move(old: list[Machine], server: Machine, clients: list[Machine], delay: int) -> None:
    late = clients[-1]
    leader = freeze_and_restore(old, server)
    restored = time.monotonic()
    switch = step("enable --now quorate")
    with ThreadPoolExecutor() as pool:
        first = pool.submit(clients[0].run, switch)
        catalog = Probe(lambda _: [expect_instances(server, service, clients) for service in ("web", "api")])
        first.result()
        clients[0].await_ready()
        list(pool.map(lambda client: client.run(switch), clients[1:-1]))
    # As the page says, Consul's client fails some lookups just after its servers have stopped.
    time.sleep(max(0, restored + delay / 2 - time.monotonic()))
    dns = Probe(lambda _: late.resolve("web.service.consul"))
    time.sleep(max(0, restored + delay - time.monotonic()))
    dns.stop()
    check("the late client still answers DNS queries", not dns.errors, dns.errors)
    check("the late client's lock has not passed on", not Path("overlap").exists())
    until("status names only the late client", lambda: f"held: {late.name}" in status(server))
    listed = server.run(step("catalog nodes")).splitlines()[1:]
    check("the catalog lists it as pending", [line.split()[0] for line in listed] == [late.name], listed)
    repeated = server.run(f"({step('snapshot restore')}) || true")
    check("the page does not restore a second time", repeated.startswith("A client runs"), repeated)
    late.run(switch)
    until("the warning ends", lambda: "clients-on-consul" not in status(server))
    leader.run(step("disable --now consul"))
    for client in clients:
        client.await_ready()
        client.resolve("web.service.consul")
    until("the lock passes on", (clients[1].root / "has-held").exists)
    check("the lock never had two holders", not Path("overlap").exists())
    catalog.stop()
    check("no healthy service has left the catalog", not catalog.errors, catalog.errors[:5])


def status(server: Machine) -> str:
    return " ".join(server.run("quorate status || true").split())


def go_back(old: list[Machine], new: list[Machine], clients: list[Machine]) -> None:
    new[0].run(step("kv export"))
    new[0].copy("keys.json", old[0], ".")
    for server in new:
        server.run("systemctl kill quorate")
    for server in old:
        server.run(step("enable --now consul"))
    until("Consul has a leader", lambda: old[0].api("kv/thawed?consistent"))
    old[0].run(step("kv import"))
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda client: client.run(step("disable --now quorate")), clients))
    until("Consul has its members", lambda: all(client.api("status/leader") for client in clients))
    for service in ("web", "api"):
        until("Consul has all instances", partial(expect_instances, old[0], service, clients))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("consul")
    parser.add_argument("--clients", type=int, default=20, help="at least 3")
    parser.add_argument("--late", type=int, default=300, help="seconds until the last switch, at least 60")
    arguments = parser.parse_args()
    Path("bin/consul").symlink_to(arguments.consul)
    serve_web()
    old = [Machine(f"consul-{number}", 10 + number) for number in (1, 2, 3)]
    clients = [Machine(f"web-{number:02}", 20 + number) for number in range(1, arguments.clients + 1)]
    start_consul(old, clients)
    new = secured_servers()
    for client in clients:
        prepare(client, new[0])
    writers = {client.name: start_writer(client) for client in (clients[0], clients[-1])}
    go_back_early(old, new[0])
    check_keys(leader_of(old), writers)

    vault = Vault(clients[:2], old[0].token_for("vault", "consul"))
    compete_for_lock(clients[-1], clients[1])
    move(old, new[0], clients, arguments.late)
    vault.check_active()
    check("the standby is unsealed", not clients[1].request(8200, "/v1/sys/seal-status", {})["sealed"])
    for writer in [vault.writer, *writers.values()]:
        writer.stop()
    check_keys(new[0], writers)
    vault.check_secrets()

    for machine in reversed(vault.machines):
        machine.run("systemctl stop vault")
    go_back(old, new, clients)
    check_keys(old[0], writers)
    clients[0].run("systemctl start vault")
    vault.unseal(clients[0])
    vault.check_secrets()
    # This comes last, because it alone depends on the machine's speed.
    pause = vault.writer.longest_pause()
    check(f"Vault's writes paused for {pause:.1f} s during the move", pause < PAUSE_MAX)


with logs_on_failure():
    main()
