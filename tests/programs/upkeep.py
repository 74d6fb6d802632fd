"""Runs the programs of programs.md on the cluster of deploy.md, while agents restart and crash and the secret file is rotated.

The arguments name the programs, which .ci/programs installs. The first client runs everything that must not notice.
"""

import re
import signal
import sys
import time
from collections.abc import Callable
from pathlib import Path

from hosts import until
from loopback import (
    Loopback,
    logs_on_failure,
    read_management_token,
    secured_servers,
    serve_web,
)
from machines import WEB_SERVICE, Probe, Vault, leader_of, settings
from pages import block, check

# Fails if a program has been disturbed since its start.
Verify = Callable[[], None]

# PostgreSQL refuses to run as root, and Nomad would need cgroups.
AS_USER = "unshare --map-user=65534 --map-group=65534"

# The allowlists keep Nomad from asking metadata services and container engines.
NOMAD = """
disable_update_check = true
log_level = "info"
advertise { http = "10.0.0.4" rpc = "10.0.0.4" serf = "10.0.0.4" }
client {
  cpu_total_compute = 1000
  options = {
    "fingerprint.allowlist" = "arch,consul,cpu,host,memory,network,nomad,signal,storage"
    "driver.allowlist"      = "raw_exec"
  }
}
"""
JOB = """
job "job" {
  group "job" {
    service { name = "job" }
    task "job" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo $PWD >>STARTS; exec sleep 3600"]
      }
      consul {}
      template {
        data        = "{{ key \\"app/round\\" }}"
        destination = "local/round"
        change_mode = "noop"
      }
    }
  }
}
"""
PATRONI = """
name: NAME
restapi: { listen: "ADDRESS:8008", connect_address: "ADDRESS:8008" }
bootstrap: { dcs: { loop_wait: 2 }, initdb: [no-sync] }
postgresql:
  listen: ADDRESS:5432
  connect_address: ADDRESS:5432
  data_dir: postgres
  bin_dir: BIN
  pg_hba: [host all all 127.0.0.0/8 trust, host replication all 127.0.0.0/8 trust]
  parameters: { unix_socket_directories: "" }
  authentication: { superuser: { username: postgres }, replication: { username: replicator } }
"""


def vault(server: Loopback, clients: list[Loopback]) -> Verify:
    running = Vault(clients, server.token_for("vault"))
    session = server.api("kv/vault/core/lock")[0]["Session"]

    def verify() -> None:
        running.check_active()
        lock = until("the lock can be read", lambda: server.api("kv/vault/core/lock"))[0]
        check("Vault has kept its session", lock.get("Session") == session, lock)
        until("Vault is in DNS", lambda: clients[1].resolve("active.vault.service.consul"))

    return verify


def nomad(server: Loopback, clients: list[Loopback]) -> Verify:
    client = clients[0]
    starts = client.root / "starts"
    client.write("nomad.hcl", settings("service_identity", server.token_for("nomad")) + NOMAD)
    client.start("nomad", f"{AS_USER} nomad agent -dev -bind={client.address} -config=nomad.hcl")
    until("Nomad has registered", lambda: server.api("health/service/nomad-client?passing"))
    server.run(block("programs.md", "nomad setup"))
    server.api("kv/app/round", 0)
    client.write("job.hcl", JOB.replace("STARTS", str(starts)))
    client.run(f"nomad job run -address=http://{client.address}:4646 -detach job.hcl")
    rendered = Path(until("the job runs", starts.read_text).strip()) / "local/round"

    def verify() -> None:
        following = int(rendered.read_text()) + 1
        server.api("kv/app/round", following)
        until("the job's template follows a key", lambda: rendered.read_text() == str(following))
        client.resolve("job.service.consul")
        check("Nomad's job has kept running", len(starts.read_text().splitlines()) == 1)

    return verify


def patroni(server: Loopback, clients: list[Loopback]) -> Verify:
    common = settings("scope:", server.token_for("patroni"))
    programs = Path(server.run("command -v postgres")).resolve().parent

    def primary() -> list[object]:
        state = clients[0].request(8008, "/primary", {})
        return [state["timeline"], state["postmaster_start_time"], server.api("kv/service/shop/leader")[0].get("Session")]

    for client in clients:
        own = PATRONI.replace("NAME", client.name).replace("ADDRESS", client.address).replace("BIN", str(programs))
        client.write("patroni.yml", common + own)
        client.start("patroni", f"{AS_USER} patroni patroni.yml")
        until("Patroni has a primary", lambda: clients[1].resolve("primary.shop.service.consul"))
    until("Patroni has a replica", lambda: clients[1].request(8008, "/replica", {}))
    first = primary()
    return lambda: check("Patroni has kept its primary", until("the primary answers", primary) == first)


def traefik(server: Loopback, clients: list[Loopback]) -> Verify:
    client = clients[0]
    own = f'entryPoints: {{ web: {{ address: "{client.address}:8000" }} }}\nglobal: {{ checkNewVersion: false }}\n'
    client.write("traefik.yml", settings("consulCatalog", server.token_for("traefik")) + own)
    client.start("traefik", "traefik --configFile=traefik.yml")
    until("Traefik has a route", lambda: client.request(8000, "/", {"Host": "web"}))
    caller = Probe(lambda _: client.request(8000, "/", {"Host": "web"}))

    def verify() -> None:
        caller.await_success()
        check(f"Traefik has lost none of {len(caller.succeeded)} requests", not caller.errors, caller.errors)

    return verify


def prometheus(server: Loopback, clients: list[Loopback]) -> Verify:
    client = clients[0]
    client.write("prometheus.yml", settings("scrape_configs", server.token_for("prometheus")))
    client.start("prometheus", f"prometheus --web.listen-address={client.address}:9090")

    def targets() -> object:
        return client.request(9090, "/api/v1/targets", {})["data"]["activeTargets"]

    until("Prometheus has a target", targets)
    return lambda: check("Prometheus has its target", targets())


def start_clients(server: Loopback) -> list[Loopback]:
    clients = [Loopback(f"client-{number}", 3 + number) for number in (1, 2)]
    # Only the client that restarts has the service, so no other instance can hide its absence.
    clients[0].write("etc/consul.d/web.hcl", WEB_SERVICE)
    for client in clients:
        server.copy("web.token", client, ".")
        client.set_up(re.sub(r"-hcl='services .*'", "", block("deploy.md", "-join-token-file")))
    for client in clients:
        client.await_ready()
    return clients


def restart(machines: list[Loopback]) -> None:
    for machine in machines:
        # The units' RestartKillSignal.
        machine.stop_agent(signal.SIGALRM)
        machine.start_agent()
        machine.await_ready()


def crash(client: Loopback) -> None:
    client.stop_agent(signal.SIGKILL)
    # The pause is the units' RestartSec.
    time.sleep(1)
    client.start_agent()
    client.await_ready()


def kill_leader(servers: list[Loopback]) -> None:
    until("a server may fail", lambda: servers[0].api("operator/autopilot/health")["FailureTolerance"])
    leader = leader_of(servers)
    leader.stop_agent(signal.SIGKILL)
    other = next(server for server in servers if server != leader)
    until("another server leads", lambda: other.api("kv/elected", 1))
    leader.start_agent()
    leader.await_ready()


def rotate(servers: list[Loopback]) -> None:
    first = servers[0]
    first.run(block("secure-join.md", "secure-join rotate"))
    for server in servers:
        first.copy("cluster.secret", server, "etc/consul.d")
    read_management_token(servers)
    until("the rotation is complete", lambda: first.run("quorate secure-join status"))


def main() -> None:
    programs = {start.__name__: start for start in (vault, nomad, patroni, traefik, prometheus)}
    serve_web()
    servers = secured_servers()
    clients = start_clients(servers[0])
    verifiers = [programs[name](servers[0], clients) for name in sys.argv[1:]]
    events: dict[str, Callable[[], None]] = {
        "the local agent restarts": lambda: restart(clients[:1]),
        "the local agent is killed": lambda: crash(clients[0]),
        "the servers restart one at a time": lambda: restart(servers),
        "the leader is killed": lambda: kill_leader(servers),
        "the secret file is rotated": lambda: rotate(servers),
    }
    for name, event in events.items():
        print(f"== {name}", flush=True)
        event()
        for verify in verifiers:
            verify()


with logs_on_failure():
    main()
