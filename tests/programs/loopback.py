"""Machines without a service manager. Each is an address on loopback, a folder and some processes."""

import contextlib
import http.server
import os
import re
import shutil
import signal
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path

from hosts import PATIENCE, Failed, until
from machines import Machine
from pages import block


class Loopback(Machine):
    def __init__(self, name: str, number: int) -> None:
        super().__init__(name, f"127.0.0.{number}")
        self.root = Path(name).resolve()
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.agent = ""
        own = f'node_name = "{name}"\nbind_addr = "{self.address}"\nclient_addr = "{self.address}"\n'
        self.write("etc/consul.d/machine.hcl", own + 'data_dir = "/opt/consul"\n')

    def localise(self, text: str) -> str:
        """Replaces the manual's paths and addresses."""
        text = text.replace("127.0.0.1:8500", f"{self.address}:8500").replace("10.0.0.", "127.0.0.")
        return re.sub(r"/(etc|opt)/consul", rf"{self.root}\g<0>", text).replace("sudo ", "")

    def write(self, path: str, text: str) -> None:
        file = self.root / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(self.localise(text))

    def copy(self, path: str, other: Loopback, folder: str) -> None:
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

    def start(self, name: str, command: str) -> None:
        with (self.root / f"{name}.log").open("a") as log:
            self.processes[name] = subprocess.Popen(
                ["bash", "-c", "exec " + self.localise(command)],
                cwd=self.root,
                env=os.environ | {"CONSUL_HTTP_ADDR": f"{self.address}:8500"},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    def set_up(self, setup: str) -> None:
        """Starts a plain agent with the flags of a `setup` command, whose secret file is already in /etc/consul.d."""
        flags = setup.split("sudo quorate setup")[1].removeprefix(" -resolver").replace("-secret-file=", "-secret-file=/etc/consul.d/")
        flags = flags.replace("-join-token-file=- ", "-join-token-file=web.token ")
        self.agent = "quorate agent -config-dir=/etc/consul.d" + flags
        self.start_agent()

    def start_agent(self) -> None:
        self.start("quorate", self.agent)

    def stop_agent(self, how: signal.Signals = signal.SIGTERM) -> None:
        self.processes["quorate"].send_signal(how)
        self.processes["quorate"].wait(PATIENCE)


class Web(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response_only(204)
        self.end_headers()


def serve_web() -> None:
    """Answers for WEB_SERVICE on all machines."""
    threading.Thread(target=http.server.ThreadingHTTPServer(("", 8080), Web).serve_forever, daemon=True).start()


def read_management_token(servers: list[Loopback]) -> None:
    for server in servers:
        server.token = server.run("quorate secure-join show management-token /etc/consul.d/cluster.secret")


def secured_servers() -> list[Loopback]:
    """Starts the servers of deploy.md. The first has the clients' `web.token`."""
    servers = [Loopback(f"server-{number}", number) for number in (1, 2, 3)]
    servers[0].run(block("deploy.md", "secure-join init"))
    for server in servers:
        servers[0].copy("cluster.secret", server, "etc/consul.d")
        server.set_up(block("deploy.md", "setup -server"))
    read_management_token(servers)
    for server in servers:
        server.await_ready()
    until("the management token works", lambda: servers[0].api("acl/token/self"))
    printed = until("the group is admitted", lambda: servers[0].run(block("deploy.md", "secure-join admit")))
    (servers[0].root / "web.token").write_text(next(word for word in printed.split() if word.startswith("quorate-join-")))
    return servers


@contextlib.contextmanager
def logs_on_failure() -> Iterator[None]:
    try:
        yield
    except Exception:
        subprocess.run("tail -n 25 ./*/*.log", shell=True, check=False)
        raise
