"""Machines with several addresses form their cluster without `bind_addr`, and keep their choice."""

import re
from collections.abc import Callable
from pathlib import Path

from aws_stand_in import FIRMWARE, Aws, Instance
from fleet import (
    CLIENT_SETUP,
    NAMES,
    SERVER_SETUP,
    Fleet,
    await_healthy,
    await_output,
    deploy,
    new_fleet,
)
from hosts import DOCKER, Card, Host
from pages import check

PROVIDER = "-retry-join='provider=aws tag_key=role tag_value=prod-server'"
Boot = Callable[[Fleet, str, int, dict[str, str]], Host]


def with_docker(fleet: Fleet, name: str, number: int, files: dict[str, str]) -> Host:
    return fleet.boot(name, f"10.0.0.{number}", DOCKER, files=files)


def with_two_cards(fleet: Fleet, name: str, number: int, files: dict[str, str]) -> Host:
    """The cluster is on the second card, as on a droplet. The first has the default route, and reaches the others too."""
    host = fleet.boot(name, f"10.10.0.{number}", Card("eth1", f"10.0.0.{number}/16"), files=files)
    host.address = f"10.0.0.{number}"
    return host


def by_provider(command: str) -> str:
    return re.sub(r"(-retry-join=\S+ *)+", f"{PROVIDER} ", command)


def choose(program: Path, boot: Boot, has_provider: bool) -> None:
    with new_fleet(program, packaged=False) as fleet:
        aws = Aws(fleet.network)
        hosts = [boot(fleet, name, number, aws.files) for number, name in enumerate(NAMES, 1)]
        if has_provider:
            for host in hosts:
                tags = {"role": "prod-server"} if host in hosts[:3] else {}
                caller = host.cards[0].address.split("/")[0]
                aws.instances[caller] = Instance(f"i-{host.name}", host.address, "eu-west-1a", "agent", tags)
                host.run(FIRMWARE)
            deploy(hosts, by_provider(SERVER_SETUP), by_provider(CLIENT_SETUP))
        else:
            deploy(hosts)
        members = "quorate members -status=alive | awk 'NR > 1 { print $1, $2 }' | sort"
        wanted = "\n".join(f"{host.name} {host.address}:8301" for host in hosts)
        await_output(hosts[0], members, wanted)
        check("each agent has chosen the address of the cluster's network", True)

        # Now the provider lists nobody, and there is one more address to choose from.
        for instance in aws.instances.values():
            instance.tags = {}
        for host in hosts[2:]:
            host.add_card(Card("vpn0", "192.168.0.1/24", connected=False))
            host.run("systemctl restart quorate")
            await_output(host, "systemctl show --property=StatusText --value quorate | cut -d: -f1", "ready")
        await_output(hosts[0], members, wanted)
        await_healthy(hosts[0])
        check("the choice stays over a restart", True)
