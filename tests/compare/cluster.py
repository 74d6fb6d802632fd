"""Runs a server and a client of one program, and puts their responses into a comparable form."""

import json
import re
import socket
import struct
import subprocess
import time
from dataclasses import dataclass, field, replace
from http.client import HTTPConnection, HTTPResponse, RemoteDisconnected
from itertools import count
from pathlib import Path
from typing import Any

Json = Any

AGENTS = ["s1", "c1"]
MANAGEMENT = "aaaaaaaa-0000-4000-8000-000000000000"
# Stands for an object whose creation has failed or has not happened yet.
ABSENT = "ffffffff-0000-4000-8000-000000000000"
# Values that depend on the clock or on the position in the log.
VOLATILE = {"CreateIndex", "ModifyIndex", "CreateTime", "ExpirationTime", "Hash", "LTime"}
HEADERS = ["X-Consul-Default-ACL-Policy", "X-Consul-Results-Filtered-By-ACLs"]
RECORDS = {"A": 1, "NS": 2, "CNAME": 5, "SOA": 6, "PTR": 12, "TXT": 16, "AAAA": 28, "SRV": 33}


@dataclass
class Request:
    """An HTTP request, or a DNS query if the method is a type of record.

    `$name` in the path or body stands for an id that the agents chose, and `$index(PATH)` for the
    last ModifyIndex in the response for that path.
    """

    method: str
    path: str
    body: Json = None
    # The `$name` for the id in the response.
    creates: str = ""
    # Whether only the status is compared, because the body describes the program.
    is_opaque: bool = False
    is_damaged: bool = False
    agent: str = "s1"
    token: str = MANAGEMENT
    # Tells apart the objects that had the same `$name`.
    serial: int = field(default_factory=count().__next__)

    def __str__(self) -> str:
        body = "" if self.body is None else " " + json.dumps(self.body)
        token = "" if self.token == MANAGEMENT else f" token={self.token or 'none'}"
        return (
            f"{self.method} {self.path}{body} at={self.agent}{token}{' damaged' * self.is_damaged}"
        )


@dataclass
class Response:
    status: int
    body: Json
    headers: dict[str, str] = field(default_factory=dict)
    index: str = field(default="", compare=False)


class Cluster:
    """The agents listen on 127.0.NETWORK.1 and 127.0.NETWORK.2."""

    def __init__(self, program: str, network: int, folder: Path, settings: Json) -> None:
        self.addresses = {name: f"127.0.{network}.{n}" for n, name in enumerate(AGENTS, 1)}
        self.has_acls = "acl" in settings
        self.ids: dict[str, str] = {}
        self.names = {address: f"@{name}" for name, address in self.addresses.items()}
        self.connections = {name: self.connect(name) for name in AGENTS}
        self.processes = []
        for n, (name, address) in enumerate(self.addresses.items(), 1):
            config = settings | {
                "node_name": name,
                "node_id": f"0000000{n}-0000-4000-8000-000000000000",
                "data_dir": str(folder / f"{network}-{name}"),
                "bind_addr": address,
                "client_addr": address,
                "server": name == "s1",
                "bootstrap": name == "s1",
                "retry_join": [self.addresses["s1"]] * (name != "s1"),
                "retry_interval": "1s",
                "check_update_interval": "0s",
                "disable_coordinates": True,
                "disable_update_check": True,
                "performance": {"raft_multiplier": 2},
            }
            file = folder / f"{network}-{name}.json"
            file.write_text(json.dumps(config))
            log, command = file.with_suffix(".log"), [program, "agent", f"-config-file={file}"]
            with log.open("w") as out:
                self.processes.append((subprocess.Popen(command, stdout=out, stderr=out), log))

    def wait_until_ready(self) -> None:
        deadline = time.monotonic() + 60
        while time.monotonic() < deadline:
            try:
                nodes = self.call(Request("GET", "catalog/nodes", agent="c1"))
                checks = self.call(Request("GET", "health/state/passing"))
                synced = [node for node in nodes.body if "lan" in node["TaggedAddresses"]]
                if len(synced) == len(checks.body) == len(AGENTS):
                    if self.has_acls:
                        self.call(
                            Request("GET", "acl/token/self", creates="$management0", serial=0)
                        )
                    return
            except (OSError, KeyError, TypeError):
                for connection in self.connections.values():
                    connection.close()
            time.sleep(0.1)
        raise TimeoutError(f"the agents at {self.addresses} did not form a cluster")

    def stop(self) -> None:
        for process, log in self.processes:
            if process.poll() is not None:
                print(f"{log.name} ends with:\n{log.read_text()[-3000:]}")
            process.kill()
            process.wait()

    def connect(self, agent: str) -> HTTPConnection:
        return HTTPConnection(self.addresses[agent], 8500, timeout=30)

    def send(self, request: Request, connection: HTTPConnection) -> None:
        body = None if request.body is None else self.fill(json.dumps(request.body)).encode()
        headers = {"X-Consul-Token": self.fill(request.token)} if self.has_acls else {}
        connection.request(request.method, "/v1/" + self.fill(request.path), body, headers)

    def start_blocking(self, read: Request, index: str) -> HTTPConnection:
        connection = self.connect(read.agent)
        path = f"{read.path}{'&' if '?' in read.path else '?'}index={index}"
        self.send(replace(read, path=path), connection)
        return connection

    def fetch(self, request: Request) -> tuple[HTTPResponse, str]:
        connection = self.connections[request.agent]
        self.send(request, connection)
        response = connection.getresponse()
        text = response.read().decode(errors="replace")
        # An agent may close the connection after a request whose body it did not read.
        if response.status >= 400 and request.body is not None:
            connection.close()
        return response, text

    def fill(self, text: str) -> str:
        def index(match: re.Match[str]) -> str:
            _, body = self.fetch(Request("GET", match[1]))
            return str((re.findall(r'"ModifyIndex": ?(\d+)', body) or [0])[-1])

        text = re.sub(r'"?\$index\((.*?)\)"?', index, text)
        return re.sub(r"\$[a-z-]+\d", lambda name: self.ids.get(name[0], ABSENT), text)

    def call(self, request: Request) -> Response:
        if request.method in RECORDS:
            return self.resolve(request)
        try:
            response, text = self.fetch(request)
        except RemoteDisconnected:
            self.connections[request.agent].close()
            return Response(0, "the handler panicked")
        if request.creates and response.status == 200:
            made = json.loads(text)
            for key, suffix in [("ID", ""), ("AccessorID", ""), ("SecretID", "-secret0")]:
                if key in made and made[key] != MANAGEMENT:
                    name = request.creates[:-1] + suffix if suffix else request.creates
                    self.ids[name], self.names[made[key]] = made[key], f"{name}-{request.serial}"
        try:
            body = stable(json.loads(self.mask(text)))
        except ValueError:
            body = self.mask(text).replace("rpc error making call: ", "").strip()
        headers = {name: response.headers[name] for name in HEADERS if name in response.headers}
        index = response.headers.get("X-Consul-Index", "")
        return Response(response.status, body, headers, index)

    def mask(self, text: str) -> str:
        unique = r"[0-9a-f]{8}-[0-9a-f-]{27}|127\.0\.\d\.\d"
        return re.sub(unique, lambda found: self.names.get(found[0], found[0]), text)

    def resolve(self, request: Request) -> Response:
        """Asks over TCP, where the answer is not a random sample. The status is the RCODE."""
        labels = b"".join(bytes([len(label)]) + label.encode() for label in request.path.split("."))
        query = struct.pack("!6H", 1, 0, 1, 0, 0, 0) + labels
        query += struct.pack("!BHH", 0, RECORDS[request.method], 1)
        with socket.create_connection((self.addresses[request.agent], 8600), 30) as stream:
            stream.sendall(struct.pack("!H", len(query)) + query)
            reader = stream.makefile("rb")
            message = reader.read(int.from_bytes(reader.read(2), "big"))
        flags, _, *counts = struct.unpack_from("!5H", message, 2)
        at, sections = len(query), {}
        for section, number in zip(["Answer", "Authority", "Additional"], counts):
            records = []
            for _ in range(number):
                record, at = read_record(message, at)
                records.append(self.mask(record))
            sections[section] = sorted(set(records))
        return Response(flags & 15, sections)


def read_name(message: bytes, at: int) -> tuple[str, int]:
    length = message[at]
    if length == 0:
        return "", at + 1
    if length >= 0xC0:
        return read_name(message, (length & 0x3F) << 8 | message[at + 1])[0], at + 2
    rest, end = read_name(message, at + 1 + length)
    return f"{message[at + 1 : at + 1 + length].decode().lower()}.{rest}", end


def read_record(message: bytes, at: int) -> tuple[str, int]:
    name, at = read_name(message, at)
    number, _, ttl, length = struct.unpack_from("!HHIH", message, at)
    kind = next(kind for kind in RECORDS if RECORDS[kind] == number)
    at += 10
    data = message[at : at + length]
    if kind in ("A", "AAAA"):
        text = socket.inet_ntop(socket.AF_INET if kind == "A" else socket.AF_INET6, data)
    elif kind == "TXT":
        text = repr(data)
    elif kind == "SRV":
        text = f"{struct.unpack_from('!3H', data)} {read_name(message, at + 6)[0]}"
    else:
        text = read_name(message, at)[0]
    return f"{name} {ttl} {kind} {text}", at + length


def stable(value: Json) -> Json:
    """Removes what differs between two runs of the same program."""
    if isinstance(value, list):
        return [stable(item) for item in value]
    if isinstance(value, dict):
        return {key: bool(item) if key in VOLATILE else stable(item) for key, item in value.items()}
    return value
