"""The differences that are intended. Each one quotes internals/compatibility.md or internals/access-control.md."""

# The quotation, a pattern for the request, and a pattern for the difference. A difference reads
# `WHERE: CONSUL != QUORATE`.
Row = tuple[str, str, str]

EMPTY = r'(null|"\(absent\)"|\{\}|\[\]|0|""|"0s"|false)'

# Both programs do the same, and only the response differs.
FORM: list[Row] = [
    ("empty lists and maps", "", rf'^body\S*: {EMPTY} != (null|\{{\}}|\[\]|0|"")$'),
    ("`Definition` of a local check", "agent/health", rf"Definition\.\w+: {EMPTY} != |\.Type: "),
    ("repeats the headers", "txn", r'^body\.\w+: .* != "\(absent\)"$'),
    ("`get-or-empty`", "get-or-empty", r"KV\.(Session|Flags|Value|ModifyIndex): "),
    ("written by a transaction has no `Type`", "", r'\.Type: "" != "tcp"'),
    ("only for nodes that the answer names", "^SRV", r"^body.Additional: .*\.node\.\S+ 0 TXT "),
    ("the metadata of the service `consul`", "", r"Meta\.(grpc_tls_port|non_voter|read_replica):"),
    ("the name and tags that its service had", "", r"ServiceTags(\[\])?: "),
    ("repeats the old field `Checks`", "session/", r"\.(Node)?Checks: "),
    ("an invalid `filter`", "filter=", "^status: (500 != 400|200 != 400: {} !=)"),
    ("`is empty` on a string", "empty", '^status: 500 != 200: .*operator "Is Empty"'),
    ("malformed `cas`, `flags`", "(cas|flags)=", "^status: 500 != 400"),
    ("an empty key in a transaction", "txn", "^status: 409 != 400: .*(Must provide key|nknown)"),
    ("other tags of members", "agent/members", r"\.Tags\.(build|cluster|ft_|grpc_|wan_)"),
    (
        "fields for the service mesh",
        "internal/ui",
        r'!= "\(absent\)"$|: "\(absent\)" !=|\.Checks[PWC]',
    ),
    ("both invalid and forbidden", "", r"^status: (403 != (400|500)|(400|404|500) != 403)"),
    ("several permissions", "register", "^body: .*lacks permission.* != .*lacks permission"),
    (
        "always names the permission",
        "event/fire|health/connect",
        '^body: "Permission denied" != "Permission denied',
    ),
    ("the reset index", "bootstrap", r"reset index: \d+.* != .*reset index: \d+"),
    ("before `?node-meta` and `?tag`", "node-meta|tag=|acl/token", r'ACLs: "\(absent\)" != "true"'),
    ("a token other than `anonymous`", "token=anonymous", r'ACLs: "true" != "\(absent\)"'),
    ("built-in and templated policies", "acl/", r"\.ExpandedPolicies\[\]\.|A built-in policy"),
    ("the agent that was asked", "expanded", r"\.(ResolvedByAgent|NamespaceDefault\w+): "),
    (
        "hides services by their name",
        "catalog/node/.* token=0",
        r'^body\.Services\.\w+: .*"\(absent\)"|^header.*ACLs: ',
    ),
    ("counts as absent", '"Verb": "get".* token=0', "^status: 200 != 409: .*ByACLs': True.*t exist"),
    ("events travel by gossip", "event/list", r'ACLs: "\(absent\)" != "true"'),
    ("a malformed id", "/x ", "^status: 500 != 40[34]: .*UUID must be"),
    (
        "when one of their instances changes",
        "health/(checks|node)/",
        "^wakes: False != True .*[Ss]ervice",
    ),
    ("share an address", "^PTR", r"PTR \S+\.service\..* != .*PTR \S+\.service\."),
    ("The index of an empty prefix", r"^GET kv/.*\?", "^wakes: False != True at 404"),
    ("always has the SOA record", "", r"^body.Authority: \[\] != .* SOA "),
]

# The states may differ afterwards.
BEHAVIOR: list[Row] = [
    ("the name and tags that its service had", "", r"ServiceName: "),
    ("removes the node's id", "", r'ID: "" != "0000001'),
    ("differ only in case", "", r'(?i)\.Node: "ext1" != "ext1"$'),
    ("a `consul-` key", '"consul-x"|"a b"', "Couldn't load metadata pair"),
    ("`get-tree` needs a key", '"get-tree"', "Must provide key|OpIndex"),
    ("a `cas` of a check", '"Check": {"Verb": "cas"', "!= .*Missing (node|service) registration"),
    ("or else those that failed", "txn", r"^status: 409 != 200|^body\.Errors"),
    ("a malformed session id", "zz", "invalid session"),
    (
        "the wrong type or a misspelt field",
        " damaged$",
        r"^status: \d+ != (400|409|500)|^status: 400",
    ),
    ("resets `LockIndex`", "", r"\.LockIndex: "),
    ("an empty `Node`", 'session/create.*"Node": ""', "Must provide Node"),
    ("may have any node name", '"BindType": "node"', "^status: 500 != 200: .*invalid bind name"),
    ("any port", '"Port": (-1|70000)', "^status: .* != 400"),
]

KNOWN = {"form": FORM, "behavior": BEHAVIOR}
