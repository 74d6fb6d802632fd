"""Machines that follow the manual. Each has an address on loopback, a folder, and a stand-in for systemctl."""

import contextlib
import http.client
import http.server
import json
import os
import re
import shutil
import socket
import subprocess
import textwrap
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
BEGAN = time.monotonic()
# In seconds. Only a failing run waits this long.
PATIENCE = 180
WEB_SERVICE = """
services {
  name = "web"
  port = 8080
  tags = ["traefik.enable=true", "metrics"]
  check { tcp = "127.0.0.1:8080", interval = "5s" }
}
"""


class Failed(Exception):
    """A command, a request or an expectation has failed."""


FAILURES = (Failed, OSError, http.client.HTTPException)


def block(page: str, text: str) -> str:
    """The first code block of a page of the manual that contains the text."""
    content = (HERE / "../../docs" / page).read_text()
    for code in re.findall(r"```\w+\n(.*?) *```", content, re.DOTALL):
        if text in code:
            return textwrap.dedent(code)
    raise Failed(f"{page} has no block with {text!r}")


def check(name: str, holds: object, details: object = "") -> None:
    if not holds:
        raise Failed(f"{name}: {details}")
    print(f"{time.monotonic() - BEGAN:4.0f} s ok: {name}", flush=True)


def until(name: str, probe: Callable[[], Any]) -> Any:
    """Waits until the probe returns something, and returns that."""
    deadline = time.monotonic() + PATIENCE
    last = ""
    while time.monotonic() < deadline:
        try:
            if found := probe():
                return found
        except FAILURES as error:
            last = str(error)
        time.sleep(0.2)
    raise Failed(f"waited in vain until {name}: {last}")


class Probe:
    """Repeats an action in the background. The action gets the number of the attempt."""

    def __init__(self, action: Callable[[int], object]) -> None:
        self.succeeded: dict[int, float] = {}
        self.errors: list[str] = []
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.repeat, args=[action], daemon=True)
        self.thread.start()
        self.await_success()

    def repeat(self, action: Callable[[int], object]) -> None:
        while not self.stopping.wait(0.2):
            attempt = len(self.succeeded) + len(self.errors)
            try:
                action(attempt)
                self.succeeded[attempt] = time.monotonic()
            except FAILURES as error:
                self.errors.append(f"at {time.monotonic() - BEGAN:.0f} s: {error}")

    def await_success(self) -> None:
        before = len(self.succeeded)
        try:
            until("a probe succeeds", lambda: len(self.succeeded) > before)
        except Failed as error:
            raise Failed(self.errors[-1:]) from error

    def stop(self) -> None:
        self.await_success()
        self.stopping.set()
        self.thread.join()

    def longest_pause(self) -> float:
        times = list(self.succeeded.values())
        return max(times[index] - times[index - 1] for index in range(1, len(times)))


class Machine:
    def __init__(self, name: str, number: int) -> None:
        self.name = name
        self.address = f"127.0.0.{number}"
        self.root = Path(name).resolve()
        self.token = ""
        own = f'node_name = "{name}"\nbind_addr = "{self.address}"\nclient_addr = "{self.address}"\n'
        self.write("etc/consul.d/machine.hcl", own + "disable_update_check = true\n")

    def localise(self, text: str) -> str:
        """Replaces the manual's paths and addresses."""
        text = text.replace("127.0.0.1:8500", f"{self.address}:8500").replace("10.0.0.", "127.0.0.")
        return re.sub(r"/(etc|opt)/(consul|quorate)", rf"{self.root}\g<0>", text).replace("sudo ", "")

    def write(self, path: str, text: str) -> None:
        file = self.root / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(self.localise(text))

    def copy(self, path: str, other: "Machine", folder: str) -> None:
        shutil.copy(self.root / path, other.root / folder)

    def run(self, script: str) -> str:
        variables = {"CONSUL_HTTP_ADDR": f"{self.address}:8500", "CONSUL_HTTP_TOKEN": self.token}
        command = ["bash", "-ec", self.localise(script)]
        ended = subprocess.run(
            command, cwd=self.root, env=os.environ | variables, capture_output=True, text=True, timeout=PATIENCE, check=False
        )
        if ended.returncode != 0:
            raise Failed(f"{self.name}: {script}\n{ended.stdout}{ended.stderr}")
        return ended.stdout.strip()

    def start(self, unit: str, command: str) -> None:
        self.write(f"{unit}.unit", command)
        self.run(f"systemctl start {unit}")

    def request(self, port: int, path: str, headers: dict[str, str], body: object = None) -> Any:
        """Sends a GET, or a PUT if there is a body, and returns the answer's JSON."""
        with contextlib.closing(http.client.HTTPConnection(self.address, port, timeout=60)) as connection:
            if body is None:
                connection.request("GET", path, None, headers)
            else:
                connection.request("PUT", path, json.dumps(body), headers)
            answer = connection.getresponse()
            content = answer.read()
        if answer.status >= 300:
            raise Failed(f"{self.name}:{port}{path}: {answer.status} {content!r}")
        return json.loads(content) if content[:1] in (b"[", b"{", b'"') else True

    def api(self, path: str, body: object = None) -> Any:
        return self.request(8500, f"/v1/{path}", {"X-Consul-Token": self.token}, body)

    def await_ready(self) -> None:
        until(f"{self.name} is ready", lambda: self.api("status/ready"))

    def resolve(self, name: str) -> bool:
        """Fails unless the agent's DNS has an address for the name."""
        labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
        with socket.socket(type=socket.SOCK_DGRAM) as resolver:
            resolver.settimeout(10)
            resolver.sendto(bytes.fromhex("0001 0100 0001 0000 0000 0000") + labels + b"\0\0\1\0\1", (self.address, 8600))
            if resolver.recv(4096)[6:8] == b"\0\0":
                raise Failed(f"{self.name} has no address for {name}")
        return True

    def token_for(self, program: str, agent: str = "quorate") -> str:
        """Creates a token with the policy that the manual gives the program."""
        self.write(f"{program}-policy.hcl", block("programs.md", f"# {program}-policy.hcl"))
        commands = block("programs.md", "acl policy create").replace("vault", program).replace("quorate", agent)
        return self.run(commands).split("SecretID:")[1].split()[0]


class Web(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response_only(204)
        self.end_headers()


def serve_web() -> None:
    """Answers for WEB_SERVICE on all machines."""
    threading.Thread(target=http.server.ThreadingHTTPServer(("", 8080), Web).serve_forever, daemon=True).start()


def settings(text: str, token: str) -> str:
    return block("programs.md", text).replace("TOKEN", token)


def leader_of(servers: list[Machine]) -> Machine:
    address = until("there is a leader", lambda: servers[0].api("status/leader"))
    return next(server for server in servers if address == f"{server.address}:8300")


def read_management_token(servers: list[Machine]) -> None:
    for server in servers:
        server.token = server.run("quorate secure-join show management-token /etc/consul.d/cluster.secret")


def agent_command(folder: str) -> str:
    return f"quorate agent -config-dir={folder}"


def secured_servers() -> list[Machine]:
    """Starts the servers of deploy.md. The first has the clients' `web.token`."""
    servers = [Machine(f"server-{number}", number) for number in (1, 2, 3)]
    servers[0].run(block("deploy.md", "secure-join init") + block("deploy.md", "lasting-token"))
    for server in servers:
        for file in ("cluster.secret", "web.hcl"):
            servers[0].copy(file, server, "etc/consul.d")
        server.write("etc/consul.d/consul.hcl", block("deploy.md", "bootstrap_expect"))
        server.start("quorate", agent_command("/etc/consul.d"))
    read_management_token(servers)
    for server in servers:
        server.await_ready()
    until("the management token works", lambda: servers[0].api("acl/token/self"))
    return servers


class Vault:
    """An active Vault on the first machine, and a standby on each other one."""

    def __init__(self, machines: list[Machine], token: str) -> None:
        self.machines = machines
        self.headers: dict[str, str] = {}
        for machine in machines:
            listener = f'listener "tcp" {{ address = "{machine.address}:8200" tls_disable = true }}\n'
            own = f'api_addr = "http://{machine.address}:8200"\ndisable_mlock = true\n'
            machine.write("vault.hcl", settings('storage "consul"', token) + listener + own)
            machine.start("vault", "vault server -config=vault.hcl")
        until("Vault listens", lambda: self.api("sys/init"))
        created = self.api("sys/init", {"secret_shares": 1, "secret_threshold": 1})
        self.key = created["keys"][0]
        self.headers = {"X-Vault-Token": created["root_token"]}
        for machine in machines:
            self.unseal(machine)
        self.api("sys/mounts/secret", {"type": "kv"})
        self.active_since = self.api("sys/leader")["active_time"]
        self.writer = Probe(lambda attempt: self.api(f"secret/{attempt}", {"value": attempt}))

    def api(self, path: str, body: object = None) -> Any:
        return self.machines[0].request(8200, f"/v1/{path}", self.headers, body)

    def unseal(self, machine: Machine) -> None:
        until("Vault is unsealed", lambda: machine.request(8200, "/v1/sys/unseal", {}, {"key": self.key}))
        until("Vault is active", lambda: self.api("sys/health"))

    def check_active(self) -> None:
        self.writer.await_success()
        leader = self.api("sys/leader")
        check("Vault has stayed active", leader["is_self"] and leader["active_time"] == self.active_since, leader)

    def check_secrets(self) -> None:
        lost = set(self.writer.succeeded) - {int(key) for key in self.api("secret?list=true")["data"]["keys"]}
        check(f"Vault has all {len(self.writer.succeeded)} acknowledged secrets", not lost, lost)


@contextlib.contextmanager
def logs_on_failure() -> Iterator[None]:
    try:
        yield
    except Exception:
        subprocess.run("tail -n 25 ./*/*.log", shell=True, check=False)
        raise
