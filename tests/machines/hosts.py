"""Debian machines with real systemd, systemd-resolved and cloud-init, on a private network that has no way out.

    with Network() as network:
        host = network.boot("server-1", "10.0.0.1")
        host.run("systemctl is-active systemd-resolved")

Inside the block the test itself is on that network, as are the threads and programs that it starts there. So it reaches
the machines directly, and a stand-in for a cloud is any server that listens on an address from `add_address`.

A machine is a set of namespaces over an overlay of one image. Its root is an unprivileged user outside.
The test needs root, cgroup2, `ip` and mmdebstrap.
"""

import contextlib
import http.server
import ipaddress
import os
import shlex
import shutil
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Self

HERE = Path(__file__).resolve().parent
# The user ID of the machines' root outside. It is far above those of real users.
OWNER = 500_000
# In seconds. Only a failing run waits this long.
PATIENCE = 180
ENVIRONMENT = {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin", "HOME": "/root", "LANG": "C.UTF-8"}


class Failed(Exception):
    """A command or an expectation has failed."""


def until[T](what: str, probe: Callable[[], T | None], patience: float = PATIENCE, pause: float = 0.25) -> T:
    """Waits until the probe returns something true without failing, and returns that."""
    deadline = time.monotonic() + patience
    last = ""
    while time.monotonic() < deadline:
        try:
            if found := probe():
                return found
        except (Failed, OSError) as error:
            last = str(error)
        time.sleep(pause)
    raise Failed(f"waited in vain until {what}: {last}")


def outside(*command: str | Path) -> str:
    """Runs a program outside the machines, and returns its output."""
    ended = subprocess.run(command, capture_output=True, text=True, check=False)
    if ended.returncode != 0:
        raise Failed(f"{shlex.join(map(str, command))}\n{ended.stdout}{ended.stderr}")
    return ended.stdout.strip()


@dataclass(frozen=True)
class Card:
    """A network card with an address such as 10.0.0.1/16. The cards of one subnet share a link.

    Without `connected` it is a bridge that leads nowhere, as that of Docker.
    """

    name: str
    address: str
    connected: bool = True

    @property
    def subnet(self) -> ipaddress.IPv4Network:
        return ipaddress.IPv4Interface(self.address).network

    @property
    def gateway(self) -> str:
        """The test's own address on the link, which is the last one of the subnet."""
        return str(self.subnet[-2])


DOCKER = Card("docker0", "172.17.0.1/16", connected=False)


@dataclass(frozen=True)
class Result:
    code: int
    # Standard output and standard error together.
    output: str


class Host:
    """One machine. Its default route leads to the test, over the first card."""

    def __init__(self, network: Network, name: str, cards: Sequence[Card]) -> None:
        self.network = network
        self.name = name
        self.cards = list(cards)
        self.address = cards[0].address.split("/")[0]
        self.folder = network.folder / name
        self.cgroup = network.cgroup / name
        self.process: subprocess.Popen[str] | None = None
        self.systemd = 0

    def attempt(self, script: str, patience: float = PATIENCE) -> Result:
        """Runs a bash script as root in /root. It stops at the first command that fails."""
        ended = subprocess.run(
            self.command(script),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=patience,
            check=False,
        )
        return Result(ended.returncode, ended.stdout.strip())

    def run(self, script: str, patience: float = PATIENCE) -> str:
        """As `attempt`, but it returns the output and fails unless the script succeeds."""
        result = self.attempt(script, patience)
        if result.code != 0:
            raise Failed(f"{self.name}: exit code {result.code} of\n{script}\n{result.output}")
        return result.output

    def command(self, script: str) -> list[str]:
        """The command line that runs a script on this machine, for those who need their own `subprocess.Popen`."""
        if self.process is None:
            raise Failed(f"{self.name} is off")
        enter = ["nsenter", "--all", f"--target={self.systemd}", *with_environment()]
        return in_cgroup(self.cgroup / "commands", *enter, "bash", "-eo", "pipefail", "-c", f"cd\n{script}")

    def write(self, path: str, content: str | bytes, mode: int = 0o644) -> None:
        """Writes a file and creates its folders. A relative path starts in /root."""
        data = content.encode() if isinstance(content, str) else content
        subprocess.run(self.command(f"install -D -m{mode:o} <(cat) {shlex.quote(path)}"), input=data, check=True)

    def read(self, path: str) -> bytes:
        return subprocess.run(self.command(f"cat {shlex.quote(path)}"), stdout=subprocess.PIPE, check=True).stdout

    def copy_to(self, other: Host, *paths: str) -> None:
        """Copies files to the same paths on another machine, where only root can read them."""
        for path in paths:
            other.write(path, self.read(path), 0o600)

    def new_disk(self, user_data: str | None = None, files: Mapping[str, str] | None = None) -> None:
        """Replaces the disk of a machine that is off. `files` are on it before the first boot, by absolute path."""
        shutil.rmtree(self.folder, ignore_errors=True)
        content = {"/etc/hostname": f"{self.name}\n", "/etc/hosts": f"127.0.0.1 localhost\n127.0.1.1 {self.name}\n"}
        if user_data is None:
            content["/etc/cloud/cloud-init.disabled"] = ""
        else:
            content["/var/lib/cloud/seed/nocloud/user-data"] = user_data
            content["/var/lib/cloud/seed/nocloud/meta-data"] = f"instance-id: {self.name}\n"
        for path, text in {**content, **(files or {})}.items():
            file = self.folder / "disk" / path.lstrip("/")
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)
            if text.startswith("#!"):
                file.chmod(0o755)
        (self.folder / "disk/shared").mkdir()
        (self.folder / "root").mkdir()
        shutil.copy(HERE / "boot", self.folder)
        outside("chown", "-R", f"{OWNER}:{OWNER}", self.folder)

    def power_on(self) -> None:
        """Boots, and returns once services can be started. It waits neither for them nor for the user data."""
        (self.cgroup / "commands").mkdir(parents=True)
        outside("chown", "-R", f"{OWNER}:{OWNER}", self.cgroup)
        # `volatile` skips every fsync, and needs a new work folder for each mount.
        shutil.rmtree(self.folder / "work", ignore_errors=True)
        (self.folder / "work").mkdir()
        mounts = """mount -t overlay -o "lowerdir=$1,upperdir=disk,workdir=work,redirect_dir=on,volatile" overlay root
                    mount --bind -o ro ../shared root/shared; shift; exec "$@" """
        command = ["unshare", "--mount", "sh", "-ec", mounts, "sh", self.network.image]
        command += ["nsenter", f"--user={self.network.users}", *with_environment(), "container=other"]
        command += ["unshare", "--cgroup", "--ipc", "--mount", "--net", "--pid", "--uts", "--kill-child", "./boot"]
        log = self.folder / "boot.log"
        with log.open("w") as errors:
            self.process = process = subprocess.Popen(
                in_cgroup(self.cgroup, *command),
                cwd=self.folder,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                text=True,
                start_new_session=True,
            )
        assert process.stdin and process.stdout
        with process.stdin, process.stdout:
            if not process.stdout.readline():
                raise Failed(f"{self.name} did not boot: {log.read_text()}")
            (self.systemd,) = {int(pid) for pid in (self.cgroup / "cgroup.procs").read_text().split()} - {process.pid}
            for card in self.cards:
                self.plug_in(card)
            self.ip(f"route add default via {self.cards[0].gateway}")
            process.stdin.write("\n")
        until(f"systemd runs on {self.name}", Path(f"/proc/{self.systemd}/root/run/systemd/private").exists, pause=0.05)
        self.run("systemctl start basic.target dbus systemd-resolved")

    def add_card(self, card: Card) -> None:
        """Adds a card to a running machine. It stays over a reboot."""
        self.cards.append(card)
        self.plug_in(card)

    def plug_in(self, card: Card) -> None:
        if card.connected:
            self.network.connect(card, self.systemd)
        else:
            self.ip(f"link add {card.name} type bridge")
        self.ip(f"address add {card.address} dev {card.name}")
        self.ip(f"link set {card.name} up")

    def ip(self, arguments: str) -> None:
        outside("nsenter", "--net", f"--target={self.systemd}", "ip", *arguments.split())

    def shut_down(self) -> None:
        """Lets systemd stop the services, and keeps the disk."""
        if self.process is not None:
            # For systemd, this signal means `systemctl poweroff`.
            os.kill(self.systemd, signal.SIGRTMIN + 4)
            self.process.wait(PATIENCE)
        self.power_off()

    def power_off(self) -> None:
        """Ends every process at once, and keeps the disk."""
        if self.cgroup.exists():
            (self.cgroup / "cgroup.kill").write_text("1")
            until(f"{self.name} is off", lambda: "populated 0" in (self.cgroup / "cgroup.events").read_text(), pause=0.02)
            for group, _, _ in os.walk(self.cgroup, topdown=False):
                os.rmdir(group)
        if self.process is not None:
            self.process.wait()
            self.process = None

    def reboot(self) -> None:
        self.shut_down()
        self.power_on()

    def reimage(self, user_data: str | None = None, files: Mapping[str, str] | None = None) -> None:
        """Boots with the same name and addresses, and a new disk."""
        self.power_off()
        self.new_disk(user_data, files)
        self.power_on()

    def await_user_data(self) -> str:
        """Waits until cloud-init has finished, fails if the user data has failed, and returns what it printed."""
        until(f"cloud-init has finished on {self.name}", lambda: self.run("cat /run/cloud-init/result.json"), pause=1)
        return self.run("cat /var/log/cloud-init-output.log; jq -e '.v1.errors == []' /run/cloud-init/result.json >/dev/null")


def in_cgroup(cgroup: Path, *command: str) -> list[str]:
    return ["sh", "-ec", 'echo 0 >"$0/cgroup.procs"; exec "$@"', str(cgroup), *command]


def with_environment() -> list[str]:
    return ["env", "-i", *(f"{name}={value}" for name, value in ENVIRONMENT.items())]


class Network:
    """The private network with its machines and stand-ins. All of them end with the `with` block."""

    def __init__(self, packages: Sequence[str] = ()) -> None:
        """`packages` are more Debian packages for the machines. Each such list costs an image of its own."""
        self.image = subprocess.check_output([HERE / "image", str(OWNER), *packages], text=True).strip()
        self.hosts: list[Host] = []
        self.links: dict[ipaddress.IPv4Network, str] = {}
        self.lock = threading.Lock()
        self.at_end = contextlib.ExitStack()

    def __enter__(self) -> Self:
        with contextlib.ExitStack() as at_end:
            # Python's default for this signal would skip the cleanup.
            at_end.callback(signal.signal, signal.SIGTERM, signal.signal(signal.SIGTERM, signal.default_int_handler))
            self.folder = Path(at_end.enter_context(tempfile.TemporaryDirectory(prefix="quorate-machines-")))
            self.folder.chmod(0o711)
            (self.folder / "shared").mkdir()
            self.cgroup = own_cgroup() / self.folder.name
            self.cgroup.mkdir()
            at_end.callback(self.cgroup.rmdir)
            self.users = f"/proc/{os.getpid()}/fd/{new_user_namespace(at_end)}"
            before = at_end.enter_context(open("/proc/thread-self/ns/net", "rb"))
            os.unshare(os.CLONE_NEWNET)
            at_end.callback(os.setns, before, os.CLONE_NEWNET)
            outside("ip", "link", "set", "lo", "up")
            # A new namespace inherits this setting, and would then route between the subnets.
            Path("/proc/sys/net/ipv4/ip_forward").write_text("0")
            self.at_end = at_end.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self.at_end.close()

    def boot(
        self,
        name: str,
        address: str,
        *more_cards: Card,
        user_data: str | None = None,
        files: Mapping[str, str] | None = None,
    ) -> Host:
        """Starts a new machine. `address` is that of eth0, in a /16 unless it says otherwise."""
        host = Host(self, name, [Card("eth0", address if "/" in address else f"{address}/16"), *more_cards])
        self.hosts.append(host)
        self.at_end.callback(host.power_off)
        host.new_disk(user_data, files)
        host.power_on()
        return host

    def share(self, file: Path, name: str | None = None) -> str:
        """Lets all machines read a large file, and returns its path there."""
        copy = self.folder / "shared" / (name or file.name)
        shutil.copy(file, copy)
        return f"/shared/{copy.name}"

    def add_address(self, address: str) -> None:
        """Gives the test another address that all machines reach, such as 169.254.169.254. It must be outside their subnets."""
        outside("ip", "address", "replace", f"{address}/32", "dev", "lo")

    def serve(self, address: str, port: int, handler: type[http.server.BaseHTTPRequestHandler]) -> None:
        """Runs a stand-in in this process. Its handler can tell the machines apart by `client_address`."""
        self.add_address(address)
        server = self.at_end.enter_context(http.server.ThreadingHTTPServer((address, port), handler))
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        self.at_end.callback(server.shutdown)

    def spawn(self, *command: str | Path, env: Mapping[str, str] | None = None) -> Path:
        """Runs a program of this machine as a stand-in, and returns the file with its output."""
        descriptor, log = tempfile.mkstemp(".log", dir=self.folder)
        with open(descriptor, "w") as output:
            process = subprocess.Popen(command, env=env, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        self.at_end.callback(process.wait)
        self.at_end.callback(process.kill)
        return Path(log)

    def connect(self, card: Card, pid: int) -> None:
        """Creates a card in the namespace of a process, with a cable to the link of its subnet."""
        with self.lock:
            if card.subnet not in self.links:
                self.links[card.subnet] = link = f"link{len(self.links)}"
                # Without an address of its own, a bridge would change it whenever a machine comes or goes.
                outside("ip", "link", "add", link, "address", f"02:00:00:00:00:{len(self.links):02x}", "up", "type", "bridge")
                outside("ip", "address", "add", f"{card.gateway}/{card.subnet.prefixlen}", "dev", link)
        cable = f"cable{os.urandom(4).hex()}"
        # The same address always has the same card, so that the neighbours' caches stay right over a reboot.
        hardware = "02:01:" + ipaddress.IPv4Interface(card.address).packed.hex(":")
        peer = ["peer", card.name, "address", hardware, "netns", str(pid)]
        outside("ip", "link", "add", cable, "up", "master", self.links[card.subnet], "type", "veth", *peer)


def own_cgroup() -> Path:
    mount = outside("findmnt", "--types=cgroup2", "--first-only", "--noheadings", "--output=TARGET")
    line = next(line for line in Path("/proc/self/cgroup").read_text().splitlines() if line.startswith("0::"))
    return Path(mount + line.removeprefix("0::"))


def new_user_namespace(at_end: contextlib.ExitStack) -> int:
    """Creates the namespace in which OWNER is root, and returns a file descriptor that keeps it alive."""
    command = ["unshare", "--user", "sh", "-c", "echo; read -r _"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout
        process.stdout.readline()
        for table in ("uid_map", "gid_map"):
            Path(f"/proc/{process.pid}/{table}").write_text(f"0 {OWNER} 65536")
        return at_end.enter_context(open(f"/proc/{process.pid}/ns/user", "rb")).fileno()
