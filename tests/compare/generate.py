"""Makes random requests. They share a few names, so that they affect each other."""

import base64
import copy
import random
from typing import Any
from urllib.parse import quote

from cluster import AGENTS, Json, Request

KEYS = ["app", "app/", "app/a", "app/b", "app/secret/x", "app/secret/y", "apple", "lock", "ops/a"]
PREFIXES = ["", "ap", "app", "app/", "app/secret/", "ops/", "none/"]
NODES = ["ext1", "ext2", "db1"]
SERVICES = ["web", "web-admin", "db"]
# The usual service of each id. An id can be the name of another service.
NAMES = {"web": "web", "web1": "web", "db": "web-admin", "x1": "db"}
INSTANCES = list(NAMES)
CHECKS = ["alive", "disk", "service:web"]
STATES = ["passing", "passing", "warning", "critical"]
TAGS = [[], ["v1"], ["v1", "primary"], ["V2"]]
META = [{}, {"env": "prod"}, {"env": "dev", "rack": "r1"}]
ADDRESSES = ["10.0.0.1", "10.0.0.2", "fd00::1", "db.example"]
NODE_IDS = [f"0000001{n}-0000-4000-8000-000000000000" for n in range(3)]
KV_VERBS = [
    "set",
    "set",
    "cas",
    "lock",
    "unlock",
    "get",
    "get-or-empty",
    "get-tree",
    "check-index",
    "check-session",
    "check-not-exists",
    "delete",
    "delete-tree",
    "delete-cas",
]
# The selectors of each kind of list.
NODE_FIELDS = ["Node", "Address", "Meta", "Meta.env", "TaggedAddresses.lan"]
SERVICE_FIELDS = ["ID", "Service", "Tags", "Port", "Meta", "Meta.env", "Weights.Passing"]
FLAT_FIELDS = ["Node", "ServiceName", "ServiceTags", "ServicePort", "ServiceMeta.env", "NodeMeta"]
CHECK_FIELDS = ["Node", "CheckID", "Status", "ServiceName", "ServiceID", "Output"]
HEALTH_FIELDS = ["Node.Node", "Node.Meta.env", "Service.Tags", "Service.Port", "Checks.Status"]


class Generator(random.Random):
    def pick[T](self, *options: T) -> T:
        return self.choice(options)

    def rarely[T](self, usual: T, *others: Any) -> T:
        return self.choice(others) if self.random() < 0.08 else usual

    def some(self, **fields: Json) -> dict[str, Json]:
        return {name: value for name, value in fields.items() if self.random() < 0.4}

    def query(self, *parameters: str) -> str:
        chosen = [parameter for parameter in parameters if self.random() < 0.25]
        return "?" + "&".join(chosen) if chosen else ""

    def damage(self, body: Json) -> None:
        """Makes one mistake in a body."""
        if isinstance(body, list) and body:
            self.damage(self.choice(body))
        elif isinstance(body, dict) and body:
            key = self.choice(list(body))
            if isinstance(body[key], dict) and self.random() < 0.7:
                return self.damage(body[key])
            value = body.pop(key)
            mistakes = [{}, {key.lower(): value}, {key + "z": value}, {key: None}, {key: [value]}]
            body.update(self.choice([*mistakes, {key: type(value)()}]))

    def request(self) -> Request:
        kinds = [self.kv, self.txn, self.catalog, self.session, self.agent, self.read, self.dns]
        return self.sometimes_damaged(self.choices(kinds, [4, 3, 5, 2, 4, 6, 3])[0]())

    def sometimes_damaged(self, request: Request) -> Request:
        request.is_damaged = isinstance(request.body, (dict, list)) and self.random() < 0.1
        if request.is_damaged:
            request.body = copy.deepcopy(request.body)
            self.damage(request.body)
        return request

    def key(self) -> str:
        return self.rarely(self.choice(KEYS), "", "App", "app/%C3%A9%20x")

    def node(self) -> str:
        return self.rarely(self.choice(NODES), "EXT1", "a.b", "My-DB/1")

    def name(self) -> str:
        return self.rarely(self.choice(SERVICES), "Web")

    def session_id(self) -> str:
        return self.rarely(self.pick("$session0", "$session1"), "", "zz")

    def index(self, path: str) -> Json:
        return self.pick(0, 1, f"$index({path})", f"$index({path})")

    def kv(self) -> Request:
        key, prefix = self.key(), self.choice(PREFIXES)
        cas = f"cas={self.rarely(self.index(f'kv/{key}'), 'x', -1, '')}"
        lock = f"{self.pick('acquire', 'acquire', 'release')}={self.session_id()}"
        put = self.pick("", "", cas, lock, lock, f"flags={self.pick(7, 2**64 - 1, 2**64)}")
        return self.pick(
            *[Request("PUT", f"kv/{key}?{put}", self.pick(None, "a", "b"))] * 4,
            Request("DELETE", f"kv/{key}{self.query(cas)}"),
            Request("DELETE", f"kv/{prefix}?recurse"),
            Request("GET", f"kv/{key}{self.query('raw', 'consistent')}"),
        )

    def service(self) -> Json:
        id = self.choice(INSTANCES)
        # Of instances with the same address and port, DNS shows a random one.
        port = self.rarely(80 * INSTANCES.index(id), -1, 70000)
        name = self.rarely(NAMES[id], self.name())
        return {"ID": id, "Service": name, "Port": port} | self.some(
            Tags=self.choice(TAGS),
            Address=self.rarely(self.choice(ADDRESSES), "0.0.0.0"),
            Meta=self.rarely(self.choice(META), {"consul-x": "y"}, {"a b": "c"}),
            Weights={"Passing": self.rarely(5, 0), "Warning": self.pick(0, 2)},
            EnableTagOverride=True,
        )

    def check(self) -> Json:
        status = self.rarely(self.choice(STATES), "", "unknown", "maintenance")
        return {"CheckID": self.choice(CHECKS), "Name": "n", "Status": status} | self.some(
            ServiceID=self.choice(INSTANCES),
            Output=self.pick("ok", "slow"),
            Definition={"TCP": "10.0.0.1:80", "Interval": self.rarely("60s", "60", 10**9)},
        )

    def host(self, meta: str) -> Json:
        fields = self.some(TaggedAddresses={"wan": "1.1.1.1"}, **{meta: self.choice(META)})
        fields |= self.rarely({}, *({"ID": id} for id in NODE_IDS))
        return {"Node": self.node(), "Address": self.choice(ADDRESSES)} | fields

    def catalog(self) -> Request:
        if self.random() < 0.2:
            what = self.some(ServiceID=self.choice(INSTANCES), CheckID=self.choice(CHECKS))
            return Request("PUT", "catalog/deregister", {"Node": self.node()} | what)
        body = self.host("NodeMeta") | self.rarely({"Service": self.service()}, {})
        body |= self.some(Check=self.check(), SkipNodeUpdate=True)
        if "Service" in body and "ServiceID" in body.get("Check", {}):
            body["Check"]["ServiceID"] = self.rarely(body["Service"]["ID"], "web1")
        return Request("PUT", "catalog/register", body)

    def operation(self) -> Json:
        key, node = self.key(), self.node()
        verb = self.rarely(self.pick("get", "set", "set", "cas", "delete", "delete-cas"), "put")
        host, service, check = self.host("Meta"), self.service(), self.check() | {"Node": node}
        kv = {"Verb": self.choice(KV_VERBS), "Key": key, "Index": self.index(f"kv/{key}")}
        kv |= self.some(Value=base64.b64encode(b"v").decode(), Session=self.session_id(), Flags=3)
        only_check = quote(f'CheckID == "{check["CheckID"]}"')
        only_service = quote(f'ID == "{service["ID"]}"')
        host["ModifyIndex"] = self.index(f"catalog/node/{host['Node']}?filter=ID==none")
        check["ModifyIndex"] = self.index(f"health/node/{node}?filter={only_check}")
        service["ModifyIndex"] = self.index(f"catalog/node/{node}?filter={only_service}")
        return self.pick(
            *[{"KV": kv}] * 3,
            {"Node": {"Verb": verb, "Node": host}},
            {"Service": {"Verb": verb, "Node": node, "Service": service}},
            {"Check": {"Verb": verb, "Check": check}},
        )

    def txn(self) -> Request:
        return Request("PUT", "txn", [self.operation() for _ in range(self.pick(1, 1, 1, 2, 3))])

    def session(self) -> Request:
        name = self.pick("$session0", "$session1")
        body = {"Name": name[1:], "LockDelay": "0s"} | self.some(
            Behavior=self.rarely("delete", "drop"), TTL=self.rarely("1h", "1s", "25h", "60")
        )
        checks = self.pick("NodeChecks", "Checks")
        external = {"Node": self.node(), checks: self.pick([], [self.choice(CHECKS)])}
        return self.pick(
            Request("PUT", "session/create", body, name),
            Request("PUT", "session/create", body, name),
            Request("PUT", "session/create", body | external, name),
            Request("PUT", f"session/{self.pick('destroy', 'renew')}/{self.session_id()}"),
        )

    def agent(self) -> Request:
        id, check_id = self.choice(INSTANCES), self.choice(CHECKS)
        ttl = {"TTL": self.rarely("1h", "60", "0s"), "Status": self.rarely(self.choice(STATES), "")}
        service = self.service() | self.some(Check=ttl)
        service["Name"] = service.pop("Service")
        check = {"ID": check_id, "Name": "n"} | ttl | self.some(ServiceID=id, Notes="note")
        enable = f"enable={self.rarely(self.pick('true', 'false'), 'yes', '')}"
        update = {"Status": self.rarely(self.choice(STATES), "fine"), "Output": "o"}
        register = "agent/service/register" + self.query("replace-existing-checks")
        return self.pick(
            *[Request("PUT", register, service)] * 4,
            *[Request("PUT", "agent/check/register", check)] * 2,
            Request("PUT", f"agent/service/deregister/{id}"),
            Request("PUT", f"agent/check/deregister/{check_id}"),
            Request("PUT", f"agent/check/{self.pick('pass', 'warn', 'fail')}/{check_id}?note=n"),
            Request("PUT", f"agent/check/update/{check_id}", update),
            Request("PUT", f"agent/service/maintenance/{id}?{enable}&reason=r"),
            Request("PUT", f"agent/maintenance?{enable}"),
            Request("GET", f"agent/services{self.query(self.filter(SERVICE_FIELDS))}"),
            Request("GET", f"agent/checks{self.query(self.filter(CHECK_FIELDS))}"),
            Request("GET", f"agent/service/{id}"),
            Request("GET", f"agent/health/service/{self.pick(f'id/{id}', f'name/{self.name()}')}"),
        )

    def filter(self, fields: list[str]) -> str:
        def term() -> str:
            field = self.rarely(self.choice(fields), "Nope")
            value = self.pick("web", "ext1", "v1", "env", '"prod"', "80", "passing", '""')
            tests = [f"{field} {test} {value}" for test in ["==", "==", "!=", "contains"]]
            tests += [f"{value} not in {field}", f"{field} is empty", f'{field} matches "^[ew]"']
            return self.choice(tests)

        return "filter=" + quote(self.pick(term(), term(), f"not ({term()}) or {term()}"))

    def read(self, near: Request | None = None) -> Request:
        """A read that can also be a blocking query, preferably of the data that `near` writes."""
        node, name, meta = self.pick(self.node(), *AGENTS), self.name(), "node-meta=env:prod"
        tag = f"tag={self.pick('v1', 'v2', 'primary')}"
        paths = [
            f"kv/{self.choice(KEYS)}",
            f"kv/{self.choice(PREFIXES)}?{self.pick('recurse', 'keys', 'keys&separator=/')}",
            f"catalog/nodes{self.query(meta, self.filter(NODE_FIELDS))}",
            f"catalog/services{self.query(meta, self.filter(FLAT_FIELDS))}",
            f"catalog/service/{name}{self.query(tag, meta, self.filter(FLAT_FIELDS))}",
            f"catalog/node/{node}{self.query(self.filter(SERVICE_FIELDS))}",
            f"catalog/node-services/{node}{self.query(self.filter(SERVICE_FIELDS))}",
            f"health/node/{node}{self.query(self.filter(CHECK_FIELDS))}",
            f"health/checks/{name}{self.query(meta, self.filter(CHECK_FIELDS))}",
            f"health/state/{self.pick('any', *STATES)}{self.query(meta)}",
            f"health/service/{name}{self.query(tag, meta, 'passing', self.filter(HEALTH_FIELDS))}",
            f"health/service/{name}{self.query('passing', 'peer=other')}",
            f"{self.pick('health', 'catalog')}/connect/{name}",
            f"session/{self.pick('list', f'node/{node}', 'info/$session0')}",
        ]
        if near and self.random() < 0.8:
            paths = paths[:2] if near.path.startswith("kv") else paths[2:]
        return Request("GET", self.choice(paths))

    def dns(self) -> Request:
        name, node = self.name(), self.pick(self.node(), *AGENTS)
        service = self.pick(name, name, f"v1.{name}", f"v2.{name}")
        suffix = self.rarely("consul", "dc1.consul", "dc2.consul")
        return self.pick(
            *[Request(self.pick("A", "AAAA", "SRV"), f"{service}.service.{suffix}")] * 3,
            Request("SRV", f"_{name}._{self.pick('tcp', 'v1')}.service.{suffix}"),
            Request(self.pick("A", "AAAA", "TXT"), f"{node}.node.{suffix}"),
            Request("PTR", f"{self.pick(1, 2, 3)}.0.0.10.in-addr.arpa"),
            Request(self.pick("NS", "SOA"), "consul"),
        )
