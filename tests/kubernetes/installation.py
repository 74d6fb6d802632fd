"""An installation of the chart, operated with the commands of the manual, and a program that writes to it."""

import http.client
import json
import os
import re
import subprocess
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
IMAGE = "registry.example/quorate:0.10.0"
RELEASED_IMAGE = "registry.example/quorate:released"
RELEASED_COMMIT = (ROOT / "tests/released/commit").read_text().strip()
# Seconds until a wait counts as a hang. Chosen: several rollouts on a busy machine.
PATIENCE = 420


class Failure(Exception):
    """A command or a request has failed."""


def example(heading: str, text: str) -> str:
    """The block of code that contains this text, in a section of the page."""
    page = (ROOT / "docs/kubernetes.md").read_text()
    section = page.split(f"\n## {heading}\n")[1].split("\n## ")[0]
    blocks: list[str] = re.findall(r"```\w+\n(.*?)```", section, re.DOTALL)
    (block,) = [block for block in blocks if text in block]
    return block


def wait_until(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE
    cause = ""
    while time.monotonic() < deadline:
        try:
            if condition():
                return
        except Failure as error:
            cause = str(error)
        time.sleep(0.5)
    raise Failure(f"gave up waiting until {what}. {cause}")


def request(address: str, token: str, path: str, method: str = "GET") -> Any:
    """Each request has its own connection, so that the Service chooses a pod for each."""
    connection = http.client.HTTPConnection(address, 8500, timeout=30)
    try:
        connection.request(method, f"/v1/{path}", headers={"X-Consul-Token": token})
        response = connection.getresponse()
        body = response.read()
    except (OSError, http.client.HTTPException) as error:
        raise Failure(f"{address}: {error!r}") from error
    finally:
        connection.close()
    if response.status != 200:
        raise Failure(f"{address}: {response.status} {body!r}")
    return json.loads(body)


class Installation:
    """A namespace, and an operator's folder and shell for it."""

    def __init__(self, namespace: str) -> None:
        self.folder = Path(namespace).resolve()
        self.folder.mkdir()
        (self.folder / "config").symlink_to(ROOT / "config")
        self.environment = {**os.environ, "KUBECONFIG": str(self.folder / "kubeconfig")}
        self.values: dict[str, dict[str, str]] = {}
        self.acknowledged: set[str] = set()
        self.expected_warnings: set[str] = set()
        self.address = ""
        self.token = ""
        self.run(f"""
            cp "$CLUSTER/kubeconfig" .
            kubectl config set-context --current --namespace={namespace}
            kubectl create namespace {namespace}
            kubectl label namespace {namespace} pod-security.kubernetes.io/enforce=restricted
        """)
        self.set_values(example("Install", "global:"))

    def run(self, script: str) -> str:
        result = subprocess.run(
            ["timeout", str(PATIENCE), "bash", "-euo", "pipefail", "-c", script],
            cwd=self.folder,
            env={**self.environment, "QUORATE_HTTP_ADDR": f"{self.address or '127.0.0.1'}:8500", "QUORATE_HTTP_TOKEN": self.token},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        if result.returncode != 0:
            raise Failure(f"{script}\nended with {result.returncode}:\n{result.stdout}{result.stderr}")
        return result.stdout.strip()

    def follow(self, heading: str, text: str) -> str:
        return self.run(example(heading, text))

    def set_values(self, yaml: str) -> None:
        """Sets keys of sections in values.yaml, and keeps their other keys."""
        for block in re.split(r"\n(?=\w)", yaml.strip()):
            section, *entries = re.split(r"\n  (?=\w)", block)
            self.values.setdefault(section, {}).update({entry.split(":")[0]: entry for entry in entries})
        sections = ["\n  ".join([name, *keys.values()]) for name, keys in self.values.items()]
        (self.folder / "values.yaml").write_text("\n".join(sections))

    def secret(self, part: str) -> str:
        return self.run(f"quorate secure-join show {part} secrets/cluster.secret")

    def enable_clients(self) -> None:
        self.set_values(example("Clients", "client:").replace("CA_DIGEST", self.secret("ca-digest")))
        # One client is enough. This script reaches the Services through that node.
        self.set_values("client:\n  nodeSelector: {kubernetes.io/hostname: node-1}")

    def apply(self) -> None:
        self.follow("Install", "helm upgrade")
        self.connect()

    def connect(self) -> None:
        self.address = self.service("quorate")
        self.token = self.secret("management-token")

    def service(self, name: str) -> str:
        return self.run(f"kubectl get service {name} -o jsonpath={{.spec.clusterIP}}")

    def pods(self, name: str = "quorate") -> list[Any]:
        pods = json.loads(self.run(f"kubectl get pods -l app.kubernetes.io/name={name} -o json"))["items"]
        return [pod for pod in pods if "deletionTimestamp" not in pod["metadata"]]

    def get(self, path: str) -> Any:
        return request(self.address, self.token, path)

    def await_voters(self, count: int = 3) -> None:
        def pods_vote() -> bool:
            servers = self.get("operator/raft/configuration")["Servers"]
            voters = {server["Address"] for server in servers if server["Voter"]}
            return len(voters) == count and voters == {f"{pod['status'].get('podIP')}:8300" for pod in self.pods()}

        self.run("kubectl rollout status statefulset/quorate")
        wait_until(f"{count} pods vote", pods_vote)

    def await_client(self) -> None:
        self.run("kubectl rollout status daemonset/quorate-client")
        address = self.service("quorate-client")
        wait_until("the client's Service takes a write", lambda: request(address, self.token, "kv/client", "PUT"))

    def check_data(self) -> None:
        lost = self.acknowledged - set(self.get("kv/?keys&consistent"))
        assert not lost, f"{len(lost)} acknowledged writes are lost"

    @contextmanager
    def writing(self, *, may_refuse: bool = False, service: str = "quorate") -> Iterator[None]:
        """Writes ten keys a second, without retries, and then checks that none was refused or lost."""
        address = self.service(service)
        # A rotation replaces the management token, so the writer has its own.
        create = "quorate acl token create -policy-name=global-management -format=json"
        token = json.loads(self.run(create))["SecretID"]
        refused: list[str] = []
        written: list[str] = []
        done = threading.Event()

        def write() -> None:
            while not done.wait(0.1):
                key = f"writes/{uuid.uuid4()}"
                try:
                    request(address, token, f"kv/{key}", "PUT")
                    written.append(key)
                except Failure as error:
                    refused.append(f"{time.strftime('%X')} {error}")

        writer = threading.Thread(target=write)
        writer.start()
        try:
            yield
        finally:
            done.set()
            writer.join()
        print(f"  {service}: {len(written)} writes, {len(refused)} refused", flush=True)
        assert written and (may_refuse or not refused), refused
        self.acknowledged.update(written)
        self.check_data()
