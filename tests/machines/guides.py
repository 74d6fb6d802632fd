"""Runs the guides' own commands."""

import json
import re
from pathlib import Path

from aws_stand_in import FIRMWARE, Aws, Instance
from fleet import WITH_TOKEN, await_healthy, await_output, deploy, new_fleet
from hosts import Host, until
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
        check("the web page answers", "<html" in server.run("curl -fsS " + inline("deploy.md", "/ui/")))
        for host, file in (server, "cluster.secret"), (client, "join.token"):
            check(f"others cannot read {file}", host.attempt(f"sudo -u nobody cat /etc/consul.d/{file}").code == 1)
            check("the agent runs as consul", host.run("ps -o user= -C quorate") == "consul")

        resolve = block("deploy.md", "getent hosts").strip() + " | cut -d' ' -f1"
        check("programs resolve the service through systemd-resolved", client.run(resolve) == client.address)

        server.run(WITH_TOKEN + "quorate kv put kept yes")
        for host in hosts:
            # What `setup` was given is no longer needed.
            host.run("rm -f cluster.secret web.hcl web.token")
            host.shut_down()
        for host in reversed(hosts):
            host.power_on()
        await_healthy(server)
        await_output(client, resolve, client.address)
        check("the cluster is back after a reboot", server.run(WITH_TOKEN + "quorate kv get kept") == "yes")


def by_tag(program: Path, packaged: bool) -> None:
    tag = re.search(r"Key=(\S+),Value=(\S+)", block(BY_TAG, "create-tags"))
    assert tag
    with new_fleet(program, packaged) as fleet:
        aws = Aws(fleet.network)
        *servers, client = hosts = fleet.boot_four(aws.files)
        for number, server in enumerate(servers):
            zone = "eu-west-1" + "abc"[number]
            aws.instances[server.address] = Instance(f"i-0a1b2c3{number + 1}", server.address, zone, "prod-server", {tag[1]: tag[2]})
        aws.instances[client.address] = Instance("i-0a1b2c34", client.address, "eu-west-1a", "prod-web")
        for host in hosts:
            host.run(FIRMWARE)

        first = servers[0]
        follow(first, BY_TAG, "discover -explain")
        digest = first.run(console(BY_TAG, "secure-join init")[0] + " 2>/dev/null")
        first.write("clients.hcl", block(BY_TAG, "rules {"))
        for server in servers:
            first.copy_to(server, "cluster.secret", "clients.hcl")
            server.run(block(BY_TAG, "setup -server"))
        await_healthy(first)
        first.run(console(BY_TAG, "quorate status")[0])
        client.run(block(BY_TAG, "-ca-digest").replace("sha256:...", digest))
        follow(client, BY_TAG, "dig +short")

        check("the client came in by its role", "role=prod-web" in first.run(WITH_TOKEN + "quorate secure-join list"))
        allowed = json.loads(block(BY_TAG, "Statement"))["Statement"][0]["Action"].removeprefix("ec2:")
        check("the guide's policy allows every call", aws.actions == {allowed, "GetCallerIdentity"}, aws.actions)
