"""Policies, roles and tokens like those of a real cluster, and the requests that need ACLs."""

from collections.abc import Iterator

from cluster import ABSENT, AGENTS, MANAGEMENT, Json, Request
from generate import KEYS, NODES, PREFIXES, SERVICES, Generator

# Without the caches of the client, a change of a token counts at once.
SETTINGS = {
    "acl": {
        "enabled": True,
        "default_policy": "deny",
        "token_ttl": "0s",
        "policy_ttl": "0s",
        "tokens": {"initial_management": MANAGEMENT, "agent": MANAGEMENT},
    }
}

POLICIES = {
    "discovery": "node_prefix: read, service_prefix: read",
    "services-only": "service_prefix: read",
    "nodes-only": "node_prefix: read",
    "web": "service:web write, node_prefix: read, key_prefix:app/ write, key_prefix:app/secret/ deny",
    "web-team": "service_prefix:web write, service:web-admin read, node_prefix:ext write",
    "locks": "key:lock write, session_prefix: write, key_prefix:app list",
    "patroni": "key_prefix:app/ write, session:c1 write, service:db write, node_prefix: read",
    "esm": "agent_prefix: read, node_prefix: write, service_prefix: write, session_prefix: write",
    "no-db": "service_prefix:db deny, node:db1 deny, key_prefix: write, key:app/a read",
    "deploy": "event_prefix:deploy write, event_prefix: read, query_prefix: read",
    "agent": "agent:c1 write, agent:s1 read, node:c1 write",
    "auditor": "acl read, operator read, keyring read",
    "operator": "operator write, keyring write",
    "security": "acl write",
}
TEMPLATES = ["builtin/dns", "builtin/nomad-server", "builtin/nomad-client"]
READ_ONLY = {"ID": "00000000-0000-0000-0000-000000000002"}
PUBLIC_KEY = """-----BEGIN PUBLIC KEY-----
MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEEwUvKJSIpTMxBDP1/lyWKFrBKIc/
EQWz+nq9cAy1YHU+1QH1xjhVtYggnRqsjgdOSYJj9zZSSgIwYhSBe08vsg==
-----END PUBLIC KEY-----"""
RULE_NAMES = {
    "key": KEYS + PREFIXES,
    "service": [*SERVICES, "", "consul"],
    "node": [*NODES, *AGENTS, "", "ext"],
    "session": [*AGENTS, "", "ext"],
}


def rules(short: str) -> str:
    """Turns `key:a read, acl write` into HCL."""
    lines = []
    for rule in short.split(","):
        resource, policy = rule.split()
        kind, is_named, name = resource.partition(":")
        named = f'{kind} "{name}" {{ policy = "{policy}" }}'
        lines.append(named if is_named else f'{kind} = "{policy}"')
    return "\n".join(lines)


def named(*names: str) -> Json:
    return [{"Name": name} for name in names]


def links(generator: Generator) -> list[Json]:
    """What each token of a run is linked to."""
    service = {"TemplateName": "builtin/service", "TemplateVariables": {"Name": "db"}}
    return [
        {},
        *({"Policies": named(name)} for name in [*POLICIES, "random0", "random1", "random2"]),
        *({"Policies": named(*generator.sample(list(POLICIES), 3))} for _ in range(3)),
        *({"TemplatedPolicies": [{"TemplateName": name}]} for name in TEMPLATES),
        {"TemplatedPolicies": [service]},
        {"Policies": [READ_ONLY]},
        {"Policies": named("esm", "no-db")},
        {"Policies": named("elsewhere")},
        {"Roles": named("backend"), "Policies": named("no-db")},
        {"ServiceIdentities": [{"ServiceName": "web"}]},
        {"ServiceIdentities": [{"ServiceName": "web", "Datacenters": ["dc2"]}]},
        {"NodeIdentities": [{"NodeName": "c1", "Datacenter": "dc1"}]},
    ]


def set_up(generator: Generator) -> tuple[list[Request], list[str]]:
    """Returns the requests that create the tokens, and the secrets to try."""

    def rule() -> str:
        kind = generator.choice(list(RULE_NAMES))
        name, policy = generator.choice(RULE_NAMES[kind]), generator.pick("read", "write", "deny")
        return f"{kind}{generator.pick('_prefix', '_prefix', '')}:{name} {policy}"

    random = {f"random{n}": ",".join(rule() for _ in range(16)) for n in range(3)}
    policies: list[Json] = [
        {"Name": name, "Rules": rules(short)} for name, short in (POLICIES | random).items()
    ]
    policies += [{"Name": "elsewhere", "Rules": rules(POLICIES["esm"]), "Datacenters": ["dc2"]}]
    requests = [Request("PUT", "acl/policy", body, f"${body['Name']}0") for body in policies]
    role = {"Name": "backend", "Policies": named("locks", "web")}
    requests.append(Request("PUT", "acl/role", role, "$backend0"))
    config = {"JWTValidationPubKeys": [PUBLIC_KEY], "ClaimMappings": {"sub": "name"}}
    method = {"Name": "jwt", "Type": "jwt", "Config": config, "MaxTokenTTL": "1h"}
    requests.append(Request("PUT", "acl/auth-method", method))
    secrets = ["", "anonymous", ABSENT]
    for n, body in enumerate(links(generator)):
        ids = [f"{n:08}-{kind}-4000-8000-000000000000" for kind in ("acce", "5ec2")]
        requests.append(
            Request("PUT", "acl/token", body | {"AccessorID": ids[0], "SecretID": ids[1]})
        )
        secrets.append(ids[1])
    return requests, secrets


def fixed() -> Iterator[Request]:
    """Every endpoint that the random requests leave out, except for those that stop an agent."""
    opaque = """agent/self agent/host agent/version agent/metrics snapshot operator/keyring
        operator/raft/configuration operator/autopilot/configuration operator/usage
        coordinate/datacenters connect/ca/roots agent/connect/ca/roots acl/templated-policies
        acl/templated-policy/name/builtin/dns acl/replication"""
    yield from (Request("GET", path, is_opaque=True) for path in opaque.split())
    plain = """status/leader status/peers catalog/datacenters agent/members coordinate/nodes
        coordinate/node/s1 event/list internal/ui/services internal/ui/node/s1 query
        config/service-defaults acl/token/self acl/policy/name/web acl/role/name/backend
        acl/token/00000001-acce-4000-8000-000000000000 acl/auth-methods acl/auth-method/jwt
        acl/binding-rules"""
    yield from (Request("GET", path) for path in plain.split())
    yield Request("PUT", "acl/bootstrap")
    yield Request("PUT", "event/fire/deploy", creates="$event0")
    yield Request("PUT", "event/fire/restart", creates="$event1")
    yield Request("PUT", "agent/token/replication", {"Token": ABSENT})
    yield Request("PUT", "agent/join/127.0.0.1:1", is_opaque=True)
    yield Request("PUT", "agent/force-leave/nobody", is_opaque=True)
    yield Request("PUT", "operator/autopilot/configuration?cas=1", {}, is_opaque=True)
    yield Request("DELETE", "operator/raft/peer?address=10.0.0.1:8300", is_opaque=True)
    yield Request("POST", "operator/raft/transfer-leader", is_opaque=True)
    yield Request("PUT", "snapshot", is_opaque=True)
    yield Request("POST", "acl/login", {"AuthMethod": "jwt", "BearerToken": "x"}, is_opaque=True)
    yield Request("POST", "acl/logout")


def management(generator: Generator) -> Request:
    """A request for the objects that a run may change."""
    g, n = generator, generator.pick(0, 1)
    text = g.rarely(rules(g.choice(list(POLICIES.values()))), "", "key {", 'acl = "all"')
    policy = {"Name": g.rarely(f"p{n}", "", "a b", "global-management"), "Rules": text}
    policy |= g.some(Description="d", Datacenters=["dc1"])
    linked = g.some(
        Description="d",
        Policies=[g.pick({"Name": "p0"}, {"Name": "web"}, {"ID": "$policy1"})],
        ServiceIdentities=[{"ServiceName": g.rarely("web", "Web", "")}],
        NodeIdentities=[{"NodeName": "c1", "Datacenter": g.rarely("dc1", "")}],
        TemplatedPolicies=[{"TemplateName": g.rarely(g.choice(TEMPLATES), "builtin/service", "x")}],
    )
    token = linked | g.rarely({}, {"Roles": named("r0")}, {"Local": True}, {"SecretID": "x"})
    token |= g.rarely({}, {"ExpirationTTL": "1h"}, {"ExpirationTTL": "1s"})
    rule = {
        "AuthMethod": g.rarely("jwt", "none", ""),
        "BindType": g.rarely(g.pick("service", "node", "role", "policy"), "templated-policy", "x"),
        "BindName": g.rarely(g.pick("web", "${value.name}"), "${value.other}", "a b", ""),
    } | g.some(Selector=g.rarely("value.name == a", "value.other == a", "=="))
    role = linked | {"Name": f"r{n}"}
    bodies = {"policy": policy, "role": role, "token": token, "binding-rule": rule}
    kind = g.choice(list(bodies))
    name = f"${kind}{n}"
    request = g.pick(
        *[Request("PUT", f"acl/{kind}", bodies[kind], name)] * 3,
        Request("PUT", f"acl/{kind}/{name}", bodies[kind]),
        Request("GET", f"acl/{kind}/{g.rarely(name, 'x', '')}"),
        Request("DELETE", f"acl/{kind}/{name}"),
        Request("GET", f"acl/{g.pick('policy/name/p0', 'role/name/r0', 'token/$token0?expanded')}"),
        Request("GET", f"acl/{g.pick('tokens', 'policies', 'roles', 'tokens?policy=$policy0')}"),
        Request("PUT", "acl/token/00000001-acce-4000-8000-000000000000/clone", {}, "$token1"),
    )
    return g.sometimes_damaged(request)
