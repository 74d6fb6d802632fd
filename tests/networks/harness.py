"""Builds networks of machines from namespaces, starts agents on them, and checks the outcome.

Each set-up runs in a process with its own network, mounts and process ids, so the kernel removes
all of it when that process ends. That process is the set-up's switch, router, name server and cloud.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl

ROUTER = "10.0.0.254"
EC2 = f"http://{ROUTER}:8000"
REGION = "eu-west-1"
POLL_SECONDS = 0.25
# How long servers that have to wait are watched, once they give the right advice.
WATCH_SECONDS = 8
TIMINGS = "QUORATE_TIMINGS" in os.environ
# What a busy machine may add to a bound.
SLACK_SECONDS = 0 if TIMINGS else 10
# Agents get nothing else, so no proxy or credential of the caller reaches them.
ENVIRONMENT = {
    "PATH": os.environ["PATH"],
    "AWS_ACCESS_KEY_ID": "test",
    "AWS_SECRET_ACCESS_KEY": "test",
    "AWS_EC2_METADATA_DISABLED": "true",
    "AWS_ENDPOINT_URL": EC2,
    "AWS_REGION": REGION,
}


class Failure(Exception):
    """The outcome is not the expected one."""


def expect(what: str, found: object, wanted: object) -> None:
    if found != wanted:
        raise Failure(f"{what}: {found}, expected {wanted}")


def output(*command: str) -> str:
    done = subprocess.run(command, capture_output=True, text=True, env=ENVIRONMENT, check=False, timeout=60)
    if done.returncode:
        raise Failure(done.stdout + done.stderr or f"{command} has exited with {done.returncode}")
    return done.stdout.strip()


def ip(*commands: str, enter: Sequence[str] = ()) -> None:
    subprocess.run([*enter, "ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)


def nft(hook: str, rules: Sequence[str], enter: Sequence[str] = ()) -> None:
    family, kind = ("ip", "nat") if hook.endswith("routing") else ("inet", "filter")
    chain = f"chain {hook} {{ type {kind} hook {hook} priority 0; {'; '.join(rules)}; }}"
    output(*enter, "nft", f"table {family} rules {{ {chain}; }}")


class Host:
    """A machine with its own interfaces, host name, hosts file and resolv.conf."""

    def __init__(self, net: Network, number: int) -> None:
        self.net, self.number, self.name = net, number, f"n{number}"
        self.v4, self.v6 = f"10.0.0.{number}", f"2001:db8::{number}"
        self.etc = net.folder / f"etc-{self.name}"
        self.etc.mkdir()
        files = {
            "hosts": "127.0.0.1 localhost\n::1 localhost",
            "resolv.conf": f"nameserver {ROUTER}",
            "nsswitch.conf": "hosts: files dns",
        }
        script = [f"hostname {self.name}", "ip link set lo up"]
        for name, text in files.items():
            self.append(name, text)
            script.append(f"mount --bind {name} /etc/{name}")
        script += ["echo up", "exec sleep infinity"]
        command = ["unshare", "--net", "--mount", "--uts", "sh", "-ec", "\n".join(script)]
        self.holder = subprocess.Popen(command, cwd=self.etc, stdout=subprocess.PIPE)
        expect(self.name, self.holder.stdout and self.holder.stdout.readline(), b"up\n")
        self.enter = ["nsenter", f"--target={self.holder.pid}", "--net", "--mount", "--uts"]

    def append(self, name: str, line: str) -> None:
        """Adds a line to a file in this machine's /etc."""
        with (self.etc / name).open("a") as file:
            print(line, file=file)

    def interface(self, name: str, *addresses: str, switch: str | None = None) -> None:
        """Adds an interface. Without a switch it reaches no other machine."""
        port = f"{self.name}-{name}"
        ip(
            f"link add name {port} type veth peer name {name} netns {self.holder.pid}",
            f"link set {port} up" + (f" master {self.net.switch(switch)}" if switch else ""),
        )
        suffixed = [a + ("/64 nodad" if ":" in a else "/24") for a in addresses]
        ip(f"link set {name} up", *(f"address add {a} dev {name}" for a in suffixed), enter=self.enter)

    def firewall(self, *rules: str) -> None:
        nft("input", rules, self.enter)

    @contextmanager
    def inside(self) -> Iterator[None]:
        """Lets this thread open its sockets on the machine, which is cheaper than a process for each poll."""
        with open("/proc/thread-self/ns/net") as home, open(f"/proc/{self.holder.pid}/ns/net") as there:
            os.setns(there)
            try:
                yield
            finally:
                os.setns(home)

    def agent(self, *flags: str, hcl: str = "", token: str = "", **settings: Any) -> Agent:
        """Starts an agent. `token` is for the test's own requests."""
        agent = Agent(self, flags, hcl, token, settings)
        self.net.agents.append(agent)
        return agent

    def server(self, *join: str, **settings: Any) -> Agent:
        """Starts a server, by default one of three."""
        defaults: dict[str, Any] = {"server": True, "bootstrap_expect": 3, "retry_join": join}
        return self.agent(**(defaults | settings))


class Agent:
    def __init__(self, host: Host, flags: Sequence[str], hcl: str, token: str, settings: dict[str, Any]) -> None:
        self.host, self.flags, self.token, self.settings = host, flags, token, settings
        self.name: str = settings.get("node_name", host.name)
        self.port: int = settings.get("ports", {}).get("http", 8500)
        self.is_server = "-dev" in flags or "server" in settings
        self.folder = host.net.folder / self.name
        self.folder.mkdir()
        self.log = host.net.folder / f"{self.name}.log"
        settings["disable_update_check"] = True
        if "-dev" not in flags:
            settings["data_dir"] = str(host.net.folder / f"data-{self.name}")
        if hcl:
            (self.folder / "more.hcl").write_text(hcl)
        self.start()

    def start(self) -> None:
        (self.folder / "agent.json").write_text(json.dumps(self.settings))
        command = [*self.host.enter, self.host.net.program, "agent", f"-config-dir={self.folder}", *self.flags]
        with self.log.open("a") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=ENVIRONMENT)
        self.host.net.last_start = time.monotonic()

    def restart(self, *join: str) -> None:
        """Restarts the agent with its data and another `retry_join`."""
        self.process.terminate()
        self.process.wait(60)
        self.settings["retry_join"] = join
        self.start()

    def api(self, path: str, put: str | None = None, address: str = "127.0.0.1") -> Any:
        connection = HTTPConnection(address, self.port, timeout=10)
        try:
            with self.host.inside():
                connection.connect()
            connection.request("GET" if put is None else "PUT", f"/v1/{path}", put, {"X-Consul-Token": self.token})
            response = connection.getresponse()
            body = response.read().decode()
        except (OSError, HTTPException) as error:
            raise Failure(f"{path} of {self.name} at {address}: {error}") from error
        finally:
            connection.close()
        if response.status != 200:
            raise Failure(f"{path} of {self.name}: {response.status} {body}")
        return json.loads(body)

    def cli(self, *words: str) -> str:
        variables = [f"CONSUL_HTTP_ADDR=127.0.0.1:{self.port}", f"CONSUL_HTTP_TOKEN={self.token}"]
        return output(*self.host.enter, "env", *variables, self.host.net.program, *words)

    def why(self) -> str:
        try:
            return self.cli("info", "-why")
        except (Failure, subprocess.TimeoutExpired) as error:
            return str(error)

    def members(self) -> dict[str, str]:
        """The advertised addresses of the live members, by name."""
        return {m["Name"]: m["Addr"] for m in self.api("agent/members") if m["Status"] == 1}


@dataclass
class Instance:
    """A running machine in EC2's answer."""

    private: str
    public: str = ""
    v6: str = ""
    role: str = "server"

    def xml(self) -> str:
        public = self.public and f"<ipAddress>{self.public}</ipAddress>"
        v6 = self.v6 and f"<item><ipv6Address>{self.v6}</ipv6Address></item>"
        return (
            f"<item><instancesSet><item><instanceId>i-{self.private.replace('.', '')}</instanceId>"
            "<instanceState><code>16</code><name>running</name></instanceState>"
            f"<placement><availabilityZone>{REGION}a</availabilityZone></placement>"
            f"<privateIpAddress>{self.private}</privateIpAddress>{public}"
            f"<tagSet><item><key>role</key><value>{self.role}</value></item></tagSet>"
            f"<networkInterfaceSet><item><ipv6AddressesSet>{v6}</ipv6AddressesSet></item></networkInterfaceSet>"
            "</item></instancesSet><reservationId>r-1</reservationId></item>"
        )


class Network:
    """The switch `lan` with 10.0.0.0/24, and a router that drops what is addressed to other networks."""

    def __init__(self, program: str, folder: Path, deadline: float) -> None:
        self.program, self.folder, self.deadline = program, folder, deadline
        self.agents: list[Agent] = []
        self.switches: set[str] = set()
        self.name_server: subprocess.Popen[bytes] | None = None
        self.last_start = time.monotonic()
        self.times: list[str] = []
        ip("link set lo up", f"address add {ROUTER}/24 dev {self.switch('lan')}", "route add blackhole default")
        Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        # With this on, the router's rules would also apply to frames that are only switched.
        for setting in Path("/proc/sys/net/bridge").glob("bridge-nf-call-*"):
            setting.write_text("0")

    def switch(self, name: str) -> str:
        if name not in self.switches:
            self.switches.add(name)
            # Without an address of its own, a bridge changes it as ports are added.
            ip(f"link add name {name} address 02:00:00:00:00:01 up type bridge mcast_snooping 0")
        return name

    def hosts(self, count: int = 3, *, dual_stack: bool = False, interface: str = "eth0") -> list[Host]:
        """Creates the machines n1, n2 and so on, on `lan`."""
        hosts = [Host(self, number) for number in range(1, count + 1)]
        for host in hosts:
            host.interface(interface, host.v4, *([host.v6] if dual_stack else []), switch="lan")
            ip(f"route add default via {ROUTER}", enter=host.enter)
        return hosts

    def dns(self, names: dict[str, list[str]], *options: str, authoritative: bool = True) -> None:
        """Starts or replaces dnsmasq. Unless it is authoritative, it refuses questions that it has no record for."""
        if self.name_server:
            self.name_server.terminate()
            self.name_server.wait()
        command = ["dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", *options]
        command += [f"--host-record={name},{address}" for name in names for address in names[name]]
        command += ["--log-facility=-", *(["--local=/#/"] if authoritative else [])]
        log = self.folder / "dnsmasq.log"
        with log.open("w") as file:
            self.name_server = subprocess.Popen(command, stderr=file, env=ENVIRONMENT)
        self.eventually(lambda: expect(f"dnsmasq runs ({log.read_text()})", "started" in log.read_text(), True))

    def ec2(self, instances: list[Instance]) -> None:
        """Answers DescribeInstances from that list, which may change. Only the filter `tag:role` applies."""

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                form = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
                roles = [form[key.replace("Name", "Value.1")] for key in form if form[key] == "tag:role"]
                items = "".join(i.xml() for i in instances if not roles or i.role in roles)
                body = (
                    '<DescribeInstancesResponse xmlns="http://ec2.amazonaws.com/doc/2016-11-15/">'
                    f"<reservationSet>{items}</reservationSet></DescribeInstancesResponse>"
                ).encode()
                self.send_response_only(200)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

        # HTTPServer would look up the name of its address when it binds.
        server = ThreadingHTTPServer((ROUTER, 8000), Handler, bind_and_activate=False)
        server.socket.bind(server.server_address)
        server.server_activate()
        threading.Thread(target=server.serve_forever, daemon=True).start()

    def secret(self, name: str) -> dict[str, Any]:
        """Creates a secret file, and returns the arguments for a server that uses it."""
        path = str(self.folder / f"{name}.secret")
        output(self.program, "secure-join", "init", path)
        token = output(self.program, "secure-join", "show", "management-token", path)
        return {"secure_join": {"secret_file": path}, "token": token}

    def eventually(self, check: Callable[[], object], pause: float = POLL_SECONDS) -> None:
        end = time.monotonic() + self.deadline
        while True:
            for agent in self.agents:
                if agent.process.poll() is not None:
                    raise Failure(f"{agent.name} has exited with {agent.process.returncode}")
            try:
                check()
                return
            except Failure:
                if time.monotonic() > end:
                    raise
            time.sleep(pause)

    def forms(self, agents: Sequence[Agent], bound: float | None = None) -> None:
        """Expects one cluster of exactly these agents, in which all servers vote and all agents read a write."""

        def check() -> None:
            servers = sorted(a.name for a in agents if a.is_server)
            for agent in agents:
                expect(f"members of {agent.name}", sorted(agent.members()), sorted(a.name for a in agents))
                if not agent.api("status/leader"):
                    raise Failure(f"{agent.name} has no leader")
                peers = agent.api("operator/raft/configuration")["Servers"]
                expect(f"voters of {agent.name}", sorted(p["Node"] for p in peers if p["Voter"]), servers)
            value = time.monotonic_ns()
            agents[-1].api("kv/probe", put=str(value))
            for agent in agents:
                expect(f"read through {agent.name}", agent.api("kv/probe?raw"), value)

        self.eventually(check)
        seconds = time.monotonic() - self.last_start
        self.times.append(f"{seconds:.1f} s" + (f" (bound {bound} s)" if bound else ""))
        if bound and seconds > bound + SLACK_SECONDS:
            raise Failure(f"it took longer than {bound + SLACK_SECONDS} s")

    def waits(self, agents: Sequence[Agent], advice: str) -> None:
        """Expects servers that see each other, have these words in their advice, and form no cluster."""

        def has_leader() -> bool:
            return any(agent.api("status/leader") for agent in agents)

        def settled() -> None:
            if has_leader():
                return
            for agent in agents:
                expect(f"members of {agent.name}", sorted(agent.members()), sorted(a.name for a in agents))
                if not any(line.lstrip().startswith("to do") and advice in line for line in agent.why().splitlines()):
                    raise Failure(f"the advice of {agent.name} lacks {advice!r}")

        self.eventually(settled, pause=1)
        time.sleep(WATCH_SECONDS)
        if has_leader():
            raise Failure("a cluster has formed, but the servers had to wait")
        self.times.append("waited")


Build = Callable[[Network], None]


@dataclass
class SetUp:
    build: Build
    consul: str | None


TABLE: dict[str, SetUp] = {}


def set_up(*, consul: str | None) -> Callable[[Build], Build]:
    """Adds a row to the table, with what Consul did in it, or None if it needs features that Consul lacks."""

    def add(build: Build) -> Build:
        TABLE[build.__name__.replace("_", "-")] = SetUp(build, consul)
        return build

    return add


def run_inside(name: str, net: Network) -> int:
    try:
        TABLE[name].build(net)
    except (Failure, subprocess.SubprocessError) as failure:
        print(f"after {time.monotonic() - net.last_start:.1f} s: {failure}")
        for agent in net.agents:
            print(f"--- log of {agent.name}\n{agent.log.read_text()}--- info -why of {agent.name}\n{agent.why()}")
        return 1
    print(", then ".join(net.times))
    return 0


def run_isolated(name: str, program: str, deadline: float) -> subprocess.CompletedProcess[str]:
    with tempfile.TemporaryDirectory(prefix="networks-") as folder:
        command = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child", sys.executable, "-B", sys.argv[0]]
        command += [f"--inside={folder}", f"--deadline={deadline}", program, name]
        return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)


def main(description: str) -> int:
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", metavar="PROGRAM")
    parser.add_argument("names", metavar="NAME", nargs="*", help=f"default: all of {', '.join(TABLE)}")
    parser.add_argument("--deadline", type=float, default=60, help="seconds to wait for each outcome (%(default)s)")
    parser.add_argument("--jobs", type=int, default=1 if TIMINGS else 3, help="set-ups at a time (%(default)s)")
    parser.add_argument("--consul", action="store_true", help="leave out the set-ups that Consul cannot run")
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    options = parser.parse_intermixed_args()
    if options.inside:
        if os.getpid() != 1:
            parser.error("--inside would change this machine's network")
        return run_inside(options.names[0], Network(options.program, options.inside, options.deadline))

    if unknown := [name for name in options.names if name not in TABLE]:
        parser.error(f"no such set-up: {', '.join(unknown)}")
    if os.geteuid() != 0:
        parser.error("namespaces need root")
    program = os.path.abspath(shutil.which(options.program) or options.program)
    if missing := [p for p in (program, "dnsmasq", "ip", "nft", "nsenter", "unshare") if not shutil.which(p)]:
        parser.error(f"not found: {', '.join(missing)}")
    names = [name for name in options.names or TABLE if TABLE[name].consul or not options.consul]
    failed = 0
    with ThreadPoolExecutor(options.jobs) as pool:
        results = pool.map(lambda name: run_isolated(name, program, options.deadline), names)
        for name, done in zip(names, results, strict=True):
            failed += done.returncode != 0
            print(f"{'FAILED' if done.returncode else 'ok':7}{name:28}{done.stdout.rstrip()}", flush=True)
    print(f"{len(names) - failed} passed, {failed} failed")
    return 1 if failed else 0
