"""Sets clusters up with the guides and the package of the last release, and follows upgrades.md while the client writes."""

import json
from collections.abc import Sequence
from pathlib import Path

from aws_stand_in import Aws
from fleet import (
    WITH_TOKEN,
    Fleet,
    await_healthy,
    await_output,
    await_service,
    new_fleet,
    package_of,
    released_checkout,
    released_package,
)
from guides import BY_TAG, bootstrap_by_tag
from hosts import Host, until
from pages import block, check, console, inline
from writer import start_writer, written_by

PAGE = "upgrades.md"


def released_page(name: str) -> str:
    return str(released_checkout() / "docs" / name)


def await_cluster_version(server: Host) -> None:
    command, (shown,) = console(PAGE, "cluster_version")
    await_output(server, command, shown.strip())
    check(shown.strip(), True)


def upgrade(fleet: Fleet, hosts: Sequence[Host]) -> None:
    *servers, client = hosts
    first = servers[0]
    start_writer(client, first.run(WITH_TOKEN + "echo $QUORATE_HTTP_TOKEN"))

    def await_writes() -> None:
        before = written_by(client)
        until("writes go on", lambda: written_by(client) > before)

    await_writes()
    for host in hosts:
        host.run(inline(PAGE, "quorate validate").replace("quorate", fleet.shared(fleet.program), 1))
    # `sudo` would drop the token.
    first.run(WITH_TOKEN + inline(PAGE, "snapshot save").removeprefix("sudo "))

    leader = json.loads(first.run("curl -fsS 127.0.0.1:8500/v1/status/leader")).split(":")[0]
    for host in *sorted(servers, key=lambda server: server.address == leader), client:
        fleet.install_package(host, package_of(fleet.program))
        await_output(host, "curl -s -o /dev/null -w '%{http_code}' 127.0.0.1:8500/v1/status/ready", "200")
        host.run(f"cmp {fleet.shared(fleet.program)} /proc/$(systemctl show --property=MainPID --value quorate)/exe")
        await_writes()
        check(f"{host.name} runs the new program, and writes go on", True)

    await_cluster_version(first)
    await_healthy(first)
    await_service(client)
    wanted = written_by(client)
    missing = wanted - set(first.run("quorate kv get -keys -separator= written/").split())
    check(f"{len(wanted)} acknowledged writes are there", not missing, missing)


def fixed_addresses(program: Path) -> None:
    old, page = released_package(), released_page("deploy.md")
    with new_fleet(program) as fleet:
        fleet.package = old
        *servers, client = hosts = fleet.boot_four()
        servers[0].run(block(page, "secure-join init"))
        for server in servers:
            servers[0].copy_to(server, "cluster.secret")
            server.run(block(page, "setup -server"))
        await_healthy(servers[0])
        printed = servers[0].run(block(page, "secure-join admit"))
        token = next(word for word in printed.split() if word.startswith("quorate-join-"))
        client.run(block(page, "-join-token-file").replace("TOKEN", token))
        await_service(client)
        upgrade(fleet, hosts)


def by_tag(program: Path) -> None:
    old = released_package("--aws")
    with new_fleet(program) as fleet:
        fleet.package = old
        upgrade(fleet, bootstrap_by_tag(fleet, Aws(fleet.network), released_page(BY_TAG)))
