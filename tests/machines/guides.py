"""Runs the guides' own commands."""

import json
import re
import shlex
from pathlib import Path

from aws_stand_in import FIRMWARE, Aws, Instance
from fleet import Fleet, await_healthy, await_output, deploy, new_fleet, process_of
from hosts import Host, outside, until
from pages import block, check, console, inline

BY_TAG = "bootstrap-by-tag.md"


def follow(host: Host, page: str, text: str, variables: str = "") -> None:
    """Repeats the commands of a `console` block until they print what it shows."""
    commands, shown = console(page, text)
    until(f"{commands} prints {shown}", lambda: set(shown) <= set(host.attempt(variables + commands).output.splitlines()))
    check(f"{page} shows what {text!r} prints", True)


def getting_started(program: Path) -> None:
    page = "getting-started.md"
    with new_fleet(program, packaged=False) as fleet:
        host = fleet.boot("laptop", "10.0.0.1")
        # The agents would otherwise keep this command's output open.
        host.run("exec 2>/tmp/errors\n" + block(page, "agent -dev"))
        follow(host, page, "web.service.consul")
        check("the web page answers", "<html" in host.run("curl -fsS " + inline(page, "/ui/")))
        host.run(inline(page, "quorate leave"))
        host.run("exec 2>/tmp/errors\n" + block(page, "for n in"))
        address = console(page, "export CONSUL_HTTP_ADDR")[0].splitlines()[0] + "\n"
        follow(host, page, "quorate status")
        follow(host, page, "quorate join", address)
        start, questions = console(page, "-node c1")[0].split("\n", 1)
        host.run("exec 2>/tmp/errors\n" + start)
        await_output(host, questions, "\n".join(console(page, "-node c1")[1]))
        check("the client reads the key and resolves a name", True)


def fixed_addresses(program: Path, packaged: bool) -> None:
    with new_fleet(program, packaged) as fleet:
        hosts = fleet.boot_four()
        server, client = hosts[0], hosts[3]
        check("installing starts no agent", server.attempt("pgrep quorate").code == 1)
        deploy(hosts)
        check("the web page answers", "<html" in server.run("curl -fsS " + server.run(inline("deploy.md", "quorate ui")).split("Then open:")[1].split()[0]))
        for host, file in (server, "cluster.secret"), (client, "join.token"):
            check(f"others cannot read {file}", host.attempt(f"sudo -u nobody cat /etc/consul.d/{file}").code == 1)
            check("the agent runs as consul", host.run("ps -o user= -C quorate") == "consul")

        resolve = block("deploy.md", "getent hosts").strip() + " | cut -d' ' -f1"
        check("programs resolve the service through systemd-resolved", client.run(resolve) == client.address)

        server.run("quorate kv put kept yes")
        for host in hosts:
            # What `setup` was given is no longer needed.
            host.run("rm -f cluster.secret web.token")
            host.shut_down()
        for host in reversed(hosts):
            host.power_on()
        await_healthy(server)
        await_output(client, resolve, client.address)
        check("the cluster is back after a reboot", server.run("quorate kv get kept") == "yes")


def first_year(program: Path) -> None:
    """The README's first hour, and the later jobs, as a user with `sudo`."""
    with new_fleet(program) as fleet:
        *servers, client = hosts = fleet.boot_four()
        first, second, third = servers
        for host in hosts:
            host.run("useradd alice; echo 'alice ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/alice")
        as_alice = 'cd /; exec runuser -u alice -- sh -c "$0"'
        laptop = fleet.network.folder / "laptop"
        laptop.mkdir()

        def on_laptop(script: str) -> str:
            running = (host for host in hosts if host.process)
            ssh = "".join(f'{host.address}) {shlex.join(host.command(as_alice))} "$*";;' for host in running)
            programs = f'quorate() {{ {program} "$@"; }}\nssh() {{ host=$1; shift; case $host in {ssh} esac; }}\n'
            return outside("bash", "-ec", f"cd {laptop}\n{programs}{script}")

        hour = block("../README.md", "secure-join init")
        on_laptop(hour + block("../README.md", "secure-join admit"))
        token = client.read("/etc/consul.d/join.token").decode().strip()
        check("no journal has the token", all(token not in host.run("journalctl --no-pager") for host in hosts))
        resolve = "getent hosts web.service.consul | cut -d' ' -f1 || true"
        check("the first hour ends with a name that resolves", client.run(resolve) == client.address)
        check("a laptop sees the cluster", "1 may fail" in until("all vote", lambda: healthy(on_laptop(block("daily-work.md", "ssh 10.0.0.1")))))
        check("a user without sudo has no rights", first.attempt("runuser -u alice -- quorate kv put a 1").code == 1)

        on_laptop(f"ssh {client.address} sudo quorate maint -enable")
        await_output(client, resolve, "")
        client.reboot()
        until("the client is back", lambda: client.run("quorate maint").startswith("Node:"))
        client.run("quorate maint -disable")
        await_output(client, resolve, client.address)
        check("root drains a client over a reboot", True)

        writer = "until [ -e /tmp/stop ]; do quorate kv put n 1 >/dev/null 2>>/tmp/failed; sleep 0.1; done"
        third.shut_down()
        until("two servers have a leader", lambda: first.run("quorate kv put n 0"))
        first.run(f"systemd-run --unit=writer sh -c '{writer}'")
        processes = [process_of(host) for host in (first, second)]
        old_key = on_laptop("quorate secure-join show gossip-key cluster.secret")
        on_laptop(block("secure-join.md", "secure-join rotate"))
        on_laptop(hour.replace(f" {third.address};", ";"))
        until("status names the server", lambda: "server-3 in dc1" in first.run("quorate status"))
        third.power_on()
        until("the server is back", lambda: third.run("quorate status"))
        on_laptop(hour)
        until("the rotation is complete", lambda: first.run("quorate secure-join status"))
        check("no write has failed", first.run("touch /tmp/stop; cat /tmp/failed") == "", first.read("/tmp/failed"))
        check("no server has restarted", processes == [process_of(host) for host in (first, second)])
        check("the gossip key is new", old_key not in first.run("quorate keyring -list"))
        check("the client still resolves", client.run(resolve) == client.address)

        client.run(block("daily-work.md", "setup -remove"))
        check("a machine is uninstalled", client.run("find /opt/consul /etc/consul.d /usr/bin/quorate -type f 2>/dev/null || true") == "")


def healthy(status: str) -> str:
    return status if "3, of which 3 vote; 1 may fail" in status else ""


def bootstrap_by_tag(fleet: Fleet, aws: Aws, page: str) -> list[Host]:
    tag = re.search(r"Key=(\S+),Value=(\S+)", block(page, "create-tags"))
    assert tag
    *servers, client = hosts = fleet.boot_four(aws.files)
    for number, server in enumerate(servers):
        zone = "eu-west-1" + "abc"[number]
        aws.instances[server.address] = Instance(f"i-0a1b2c3{number + 1}", server.address, zone, "prod-server", {tag[1]: tag[2]})
    aws.instances[client.address] = Instance("i-0a1b2c34", client.address, "eu-west-1a", "prod-web")
    for host in hosts:
        host.run(FIRMWARE)

    first = servers[0]
    follow(first, page, "discover -explain")
    digest = first.run(console(page, "secure-join init")[0] + " 2>/dev/null")
    first.write("clients.hcl", block(page, "rules {"))
    for server in servers:
        first.copy_to(server, "cluster.secret", "clients.hcl")
        server.run(block(page, "setup -server"))
    await_healthy(first, console(page, "quorate status")[0])
    client.run(block(page, "-ca-digest").replace("sha256:...", digest))
    follow(client, page, "dig +short")
    return hosts


def by_tag(program: Path, packaged: bool) -> None:
    with new_fleet(program, packaged) as fleet:
        aws = Aws(fleet.network)
        first = bootstrap_by_tag(fleet, aws, BY_TAG)[0]
        check("the client came in by its role", "role=prod-web" in first.run("quorate secure-join list"))
        allowed = json.loads(block(BY_TAG, "Statement"))["Statement"][0]["Action"].removeprefix("ec2:")
        check("the guide's policy allows every call", aws.actions == {allowed, "GetCallerIdentity"}, aws.actions)
