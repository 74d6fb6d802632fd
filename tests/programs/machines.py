"""What the scenarios share: a machine's API, probes, and a pair of Vaults."""

import abc
import contextlib
import http.client
import json
import socket
import threading
import time
from collections.abc import Callable, Sequence
from typing import Any

from hosts import Failed, until
from pages import BEGAN, block, check

WEB_SERVICE = """
services {
  name = "web"
  port = 8080
  tags = ["traefik.enable=true", "metrics"]
  check { tcp = "127.0.0.1:8080", interval = "5s" }
}
"""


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
            except (Failed, OSError) as error:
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


class Machine(abc.ABC):
    def __init__(self, name: str, address: str) -> None:
        self.name = name
        self.address = address
        self.token = ""

    @abc.abstractmethod
    def write(self, path: str, text: str) -> None: ...

    @abc.abstractmethod
    def run(self, script: str) -> str:
        """Runs a script that has the machine's token in CONSUL_HTTP_TOKEN."""

    @abc.abstractmethod
    def start(self, name: str, command: str) -> None:
        """Starts a program in the background. It has to work with its own token, so it does not get the machine's."""

    def request(self, port: int, path: str, headers: dict[str, str], body: object = None) -> Any:
        """Sends a GET, or a PUT if there is a body, and returns the answer's JSON."""
        with contextlib.closing(http.client.HTTPConnection(self.address, port, timeout=60)) as connection:
            try:
                connection.request("GET" if body is None else "PUT", path, None if body is None else json.dumps(body), headers)
                answer = connection.getresponse()
                content = answer.read()
            except http.client.HTTPException as error:
                raise Failed(f"{self.name}:{port}{path}: {error!r}") from error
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

    def token_for(self, program: str) -> str:
        """Creates the token that the manual gives the program."""
        return self.run(block("programs.md", f"-description={program} ").replace(f"={program}.token", "=-")).split()[0]


def settings(text: str, token: str) -> str:
    return block("programs.md", text).replace("TOKEN", token)


def leader_of[M: Machine](servers: Sequence[M]) -> M:
    address = until("there is a leader", lambda: servers[0].api("status/leader"))
    return next(server for server in servers if address == f"{server.address}:8300")


class Vault:
    """An active Vault on the first machine, and a standby on each other one."""

    def __init__(self, machines: Sequence[Machine], token: str) -> None:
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
