"""Installs the program on machines, and forms the cluster of deploy.md there."""

import contextlib
import os
import shlex
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory, mkdtemp

from hosts import Card, Failed, Host, Network, outside, until
from pages import ROOT, block, check, inline

RELEASED = (ROOT / "tests/released/commit").read_text().strip()
NAMES = ("server-1", "server-2", "server-3", "web-1")
SERVER_SETUP = block("deploy.md", "setup -server").strip()
ADMIT = block("deploy.md", "secure-join admit").strip()
CLIENT_SETUP = "cat web.token | " + block("deploy.md", "-join-token-file").strip()
# What the guide of the last release needs: the management token, and a rule in a file.
WITH_TOKEN = "export QUORATE_HTTP_TOKEN=$(quorate secure-join show management-token /etc/consul.d/cluster.secret)\n"
WRITE_RULE = "quorate secure-join lasting-token -group=web -network=10.0.0.0/24 -service=web -dns cluster.secret >web.hcl"
WITH_RULE = " -config-file=web.hcl"
# It lasts as long as the process, so that all scenarios share what is built.
BUILT = TemporaryDirectory(prefix="quorate-packages-")


@cache
def stripped(program: Path) -> Path:
    copy = Path(mkdtemp(dir=BUILT.name)) / "quorate"
    outside("strip", "-o", copy, program)
    return copy


@cache
def package_of(program: Path, checkout: Path = ROOT) -> Path:
    # Compressing a debug build would take minutes.
    variables = os.environ | {"DPKG_DEB_COMPRESSOR_TYPE": "none"}
    command: list[Path | str] = [checkout / "config/debian/build", program, mkdtemp(dir=BUILT.name)]
    return Path(subprocess.check_output(command, env=variables, text=True).strip())


@cache
def released_checkout() -> Path:
    checkout = Path(mkdtemp(dir=BUILT.name))
    subprocess.run(["tar", "-xC", checkout], input=subprocess.check_output(["git", "-C", ROOT, "archive", RELEASED]), check=True)
    return checkout


def released_program(*options: str) -> Path:
    """The options are those of tests/released/build, which may have to download, so call this outside a `Network`."""
    named = None if options else os.environ.get("QUORATE_RELEASED")
    return stripped(Path(named or outside(ROOT / "tests/released/build", *options)))


def released_package(*options: str) -> Path:
    """Packs the released program with the scripts of its own commit."""
    return package_of(released_program(*options), released_checkout())


class Fleet:
    """A network whose machines have the program, from the package or as a bare file."""

    def __init__(self, network: Network, program: Path, packaged: bool) -> None:
        self.network = network
        self.program = stripped(program)
        # What a new machine installs.
        self.package = package_of(self.program) if packaged else None

    def boot(self, name: str, address: str, *cards: Card, files: Mapping[str, str] | None = None) -> Host:
        host = self.network.boot(name, address, *cards, files=files)
        if self.package:
            self.install_package(host, self.package)
        else:
            self.install_program(host)
        return host

    def boot_four(self, files: Mapping[str, str] | None = None) -> list[Host]:
        """The three servers and the client of the guides."""
        return [self.boot(name, f"10.0.0.{number}", files=files) for number, name in enumerate(NAMES, 1)]

    def shared(self, file: Path) -> str:
        return f"/shared/{file.name}" if (self.network.folder / "shared" / file.name).exists() else self.network.share(file)

    def install_package(self, host: Host, package: Path) -> None:
        host.run(f"cd $(mktemp -d); chmod 755 .; ln -s {self.shared(package)}; " + inline("install.md", "apt install"))

    def install_program(self, host: Host, folder: str = "/usr/local/bin") -> None:
        host.run(f"install {self.shared(self.program)} {folder}")


@contextlib.contextmanager
def new_fleet(program: Path, packaged: bool = True, packages: Sequence[str] = ()) -> Iterator[Fleet]:
    """Prints the end of each machine's journal if the block fails."""
    with Network(packages) as network:
        try:
            yield Fleet(network, program, packaged)
        except Exception:
            for host in network.hosts:
                if host.process:
                    print(f"-- {host.name}\n" + host.attempt("journalctl --no-hostname -n 15 -u quorate -u consul").output)
            raise


def hand_out_secrets(servers: Sequence[Host], clients: Sequence[Host]) -> None:
    """Prepares a cluster whose rule is in a file."""
    servers[0].run(block("deploy.md", "secure-join init") + WRITE_RULE)
    for server in servers[1:]:
        servers[0].copy_to(server, "cluster.secret", "web.hcl")
    for client in clients:
        servers[0].copy_to(client, "web.token")


def deploy(hosts: Sequence[Host], server_setup: str = SERVER_SETUP, client_setup: str = CLIENT_SETUP) -> None:
    """Follows deploy.md. Each command has to succeed at its first try."""
    servers, client = hosts[:3], hosts[3]
    servers[0].run(block("deploy.md", "secure-join init"))
    for server in servers:
        servers[0].copy_to(server, "cluster.secret")
        server.run(server_setup)
    client.write("web.token", next(word for word in servers[0].run(ADMIT).split() if word.startswith("quorate-join-")))
    await_healthy(servers[0])
    client.run(client_setup)
    await_service(client)


def await_healthy(server: Host, status: str = block("deploy.md", "quorate status")) -> None:
    """Waits until `status` shows what the guides show, apart from the cluster's id and the leader."""
    shown = [line for line in block("deploy.md", "of which 3 vote").splitlines() if line != "..."]
    wanted = {line for line in shown if not line.startswith(("Agent ", "Leader "))}

    def is_healthy() -> bool:
        printed = server.run(status)
        if not wanted <= set(printed.splitlines()):
            raise Failed(printed)
        return True

    check(f"{server.name} sees three healthy servers", until("the cluster is healthy", is_healthy, pause=1))


def await_output(host: Host, command: str, wanted: str) -> None:
    def fits() -> bool:
        if (printed := host.run(command)) != wanted:
            raise Failed(printed)
        return True

    until(f"{shlex.quote(command)} prints {wanted!r} on {host.name}", fits)


def await_service(client: Host) -> None:
    await_output(client, "dig +short @127.0.0.1 -p 8600 web.service.consul", client.address)
    check(f"{client.name} resolves its service", True)


def process_of(host: Host) -> str:
    """Changes whenever systemd starts the agent."""
    return host.run("systemctl show --property=InvocationID --property=ActiveState quorate")
