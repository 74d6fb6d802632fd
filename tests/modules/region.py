"""What the three stand-ins share: machines, their groups, and how a group replaces them."""

import itertools
import socket
import time
import uuid
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from hosts import Card, Host, Network
from objects import Bucket
from plans import Plan
from serving import Reply, Request, serve
from signing import Signer

METADATA = "169.254.169.254"
API = "198.18.0.1"
PACKAGE_HOST = "packages.example.com"
# Notices are this many times shorter than the plan says. Pauses between replacements are left out.
SPEED = 15


@dataclass(frozen=True)
class Group:
    """What the plan says about the machines of one role."""

    role: str
    name: str
    size: int
    script: str
    # An update replaces the machines that differ in this.
    version: str
    # How many machines an update may add, and how many of `size` may be missing or not count.
    surge: int
    unavailable: int
    # Seconds from the notice to the shutdown.
    notice: float
    # Whether a deleted machine is replaced.
    keeps_size: bool = True
    # The port of the health check.
    port: int | None = None


@dataclass(eq=False)
class Machine:
    group: Group
    name: str
    zone: int
    host: Host
    id: uuid.UUID = field(default_factory=uuid.uuid4)
    # When it will be shut down, once it has a notice.
    end: float | None = None
    is_deleted: bool = False


def in_parallel(action: Callable[[Machine], object], machines: Iterable[Machine]) -> None:
    with ThreadPoolExecutor() as pool:
        list(pool.map(action, machines))


class Region(ABC):
    # The folder of the module, and its page.
    module: str
    page: str
    # Debian packages that the cloud's stock image has, and the machines' image lacks.
    packages: tuple[str, ...] = ()
    # Whether the cloud can give a machine a new disk and keep its id.
    reimages = False

    def __init__(self, network: Network, plan: Plan, package: Path) -> None:
        self.network = network
        self.plan = plan
        self.package = package.read_bytes()
        self.machines: list[Machine] = []
        self.numbers = itertools.count(1)
        self.bucket = Bucket()
        self.secret: str | None = None
        # The requests that the stand-in does not know, or that the plan's roles do not allow.
        self.surprises: set[str] = set()
        self.names = [PACKAGE_HOST, *self.host_names()]
        self.signer = Signer(network.folder, self.names)
        serve(network, METADATA, self.answer_at_metadata)
        serve(network, API, self.answer_at_api, self.signer)

    @abstractmethod
    def host_names(self) -> list[str]:
        """The names of the cloud's APIs."""

    @abstractmethod
    def group(self, role: str) -> Group:
        """Reads a group from the plan."""

    @abstractmethod
    def host_name(self, group: Group, number: int) -> str: ...

    @abstractmethod
    def metadata(self, machine: Machine, request: Request) -> Reply | None: ...

    @abstractmethod
    def api(self, request: Request) -> Reply | None: ...

    def answer_at_metadata(self, request: Request) -> Reply:
        machine = next(one for one in reversed(self.machines) if one.host.address == request.caller)
        return self.metadata(machine, request) or self.surprise(request, Reply(404))

    def answer_at_api(self, request: Request) -> Reply:
        if request.host == PACKAGE_HOST:
            return Reply(200, self.package)
        return self.api(request) or self.surprise(request, Reply(404))

    def surprise(self, request: Request, reply: Reply) -> Reply:
        self.surprises.add(f"{reply.status} for {request.caller}: {request.method} {request.host}{request.path}")
        return reply

    def running(self, role: str | None = None) -> list[Machine]:
        return [one for one in self.machines if not one.is_deleted and role in (None, one.group.role)]

    def create(self, group: Group, count: int) -> list[Machine]:
        """Starts machines, each in the zone that has the fewest of its version."""
        new = []
        for _ in range(count):
            taken = [one.zone for one in self.running(group.role) if one.group.version == group.version]
            number = next(self.numbers)
            new.append(self.add(group, self.host_name(group, number), min(range(3), key=taken.count), f"10.0.1.{number}"))
        in_parallel(self.boot_new_disk, new)
        return new

    def add(self, group: Group, name: str, zone: int, address: str) -> Machine:
        host = Host(self.network, name, [Card("eth0", f"{address}/16")])
        self.network.at_end.callback(host.power_off)
        self.machines.append(Machine(group, name, zone, host))
        return self.machines[-1]

    def files(self, machine: Machine) -> dict[str, str]:
        """Leads the machine to the stand-in under the cloud's own names, so that the scripts need no change."""
        hosts = f"127.0.0.1 localhost\n{machine.host.address} {machine.name}\n{METADATA} metadata.google.internal\n"
        return {"/etc/hosts": f"{hosts}{API} {' '.join(self.names)}\n", "/etc/ssl/certs/ca-certificates.crt": self.signer.ca.read_text()}

    def new_disk(self, machine: Machine) -> None:
        machine.host.new_disk(machine.group.script, self.files(machine))

    def boot_new_disk(self, machine: Machine) -> None:
        self.new_disk(machine)
        # As in Debian 12's cloud images.
        (machine.host.folder / "disk/etc/resolv.conf").symlink_to("/run/systemd/resolve/resolv.conf")
        machine.host.power_on()

    def console(self, machine: Machine) -> str:
        return machine.host.attempt("cat /var/log/cloud-init-output.log").output

    def counts(self, machine: Machine) -> bool:
        """Without a health check, a machine counts as soon as it runs."""
        if machine.group.port is None:
            return True
        try:
            socket.create_connection((machine.host.address, machine.group.port), timeout=2).close()
        except OSError:
            return False
        return True

    def delete(self, machine: Machine) -> None:
        machine.end = time.time() + machine.group.notice / SPEED
        time.sleep(machine.group.notice / SPEED)
        machine.host.shut_down()
        machine.is_deleted = True

    def lose(self, machines: list[Machine]) -> None:
        """Ends machines without notice, and does what their group then does."""
        in_parallel(lambda machine: machine.host.power_off(), machines)
        for machine in machines:
            machine.is_deleted = True
        if (group := self.group(machines[0].group.role)).keeps_size:
            self.replace_lost(group, machines)

    def replace_lost(self, group: Group, lost: list[Machine]) -> None:
        self.create(group, len(lost))

    def reimage(self, machines: list[Machine]) -> None:
        in_parallel(lambda machine: machine.host.power_off(), machines)
        in_parallel(self.boot_new_disk, machines)

    def update(self, role: str) -> bool:
        """Goes on with an update as far as the plan's policy allows, and returns whether it is complete."""
        group = self.group(role)
        old = [one for one in self.running(role) if one.group.version != group.version]
        counting = [one for one in self.running(role) if self.counts(one)]
        spare = max(0, len(counting) - group.size + group.unavailable)
        in_parallel(self.delete, [one for one in old if one not in counting] + [one for one in old if one in counting][:spare])

        running = self.running(role)
        current = [one for one in running if one.group.version == group.version]
        self.create(group, min(group.size - len(current), group.size + group.surge - len(running)))
        return len(running) == len(current) == group.size and all(one in counting for one in current)
