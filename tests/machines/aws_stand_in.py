"""What the guide by tag needs of AWS: the firmware's vendor, the metadata service, DescribeInstances and GetCallerIdentity.

The machines reach the stand-in under AWS's own names, so that the guide's commands need no setting for an endpoint.
Signatures are not checked.
"""

import http.server
import json
import ssl
import threading
from collections.abc import Mapping
from dataclasses import dataclass, field
from urllib.parse import parse_qsl

from hosts import Network, outside

ACCOUNT = "123456789012"
REGION = "eu-west-1"
API_ADDRESS = "198.18.0.1"
API_NAMES = (f"ec2.{REGION}.amazonaws.com", f"sts.{REGION}.amazonaws.com", "sts.amazonaws.com")
SESSION = "session"

# A namespace cannot add files to sysfs, so another folder takes this one's place. It keeps the links to the cards.
FIRMWARE = """
mkdir /run/class
cp -a /sys/class/net /run/class
install -D -m444 <(echo 'Amazon EC2') /run/class/dmi/id/sys_vendor
mount --bind /run/class /sys/class
"""


@dataclass
class Instance:
    id: str
    address: str
    zone: str
    role: str
    tags: Mapping[str, str] = field(default_factory=dict)

    def matches(self, name: str, values: list[str]) -> bool:
        known = {"instance-id": self.id, "instance-state-name": "running"}
        return (self.tags.get(name.removeprefix("tag:")) if name.startswith("tag:") else known[name]) in values

    def xml(self) -> str:
        tags = "".join(f"<item><key>{key}</key><value>{value}</value></item>" for key, value in self.tags.items())
        return (
            f"<item><instancesSet><item><instanceId>{self.id}</instanceId><privateIpAddress>{self.address}</privateIpAddress>"
            "<instanceState><code>16</code><name>running</name></instanceState>"
            f"<placement><availabilityZone>{self.zone}</availabilityZone></placement><tagSet>{tags}</tagSet>"
            "</item></instancesSet></item>"
        )

    def metadata(self) -> dict[str, str]:
        key = {"Code": "Success", "AccessKeyId": self.id, "SecretAccessKey": "x", "Token": "x", "Expiration": "2100-01-01T00:00:00Z"}
        return {
            "/latest/meta-data/instance-id": self.id,
            "/latest/meta-data/local-ipv4": self.address,
            "/latest/meta-data/placement/region": REGION,
            "/latest/meta-data/placement/availability-zone": self.zone,
            "/latest/meta-data/iam/security-credentials/": self.role,
            f"/latest/meta-data/iam/security-credentials/{self.role}": json.dumps(key),
            "/latest/dynamic/instance-identity/document": json.dumps({"accountId": ACCOUNT, "region": REGION}),
        }


class Aws:
    def __init__(self, network: Network) -> None:
        # By the address from which the machine calls.
        self.instances: dict[str, Instance] = {}
        self.actions: set[str] = set()
        aws = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_PUT(self) -> None:
                self.reply(SESSION if self.path == "/latest/api/token" else None)

            def do_GET(self) -> None:
                pages = aws.instances[self.client_address[0]].metadata()
                self.reply(pages.get(self.path) if self.headers["X-aws-ec2-metadata-token"] == SESSION else None)

            def do_POST(self) -> None:
                form = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
                self.reply(aws.call(form, self.headers["Authorization"]))

            def reply(self, text: str | None) -> None:
                body = (text or "").encode()
                self.send_response_only(404 if text is None else 200)
                self.send_header("Content-Length", str(len(body)))
                self.send_header("X-aws-ec2-metadata-token-ttl-seconds", "21600")
                self.end_headers()
                self.wfile.write(body)

        network.serve("169.254.169.254", 80, Handler)

        key, certificate = network.folder / "aws.key", network.folder / "aws.pem"
        request = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-subj", "/CN=AWS"]
        names = "subjectAltName=" + ",".join(f"DNS:{name}" for name in API_NAMES)
        outside(*request, "-addext", names, "-addext", "basicConstraints=CA:FALSE", "-keyout", key, "-out", certificate)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate, key)
        network.add_address(API_ADDRESS)
        server = network.at_end.enter_context(http.server.ThreadingHTTPServer((API_ADDRESS, 443), Handler))
        server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        network.at_end.callback(server.shutdown)
        # The files that lead a machine here.
        self.files = {
            "/etc/hosts": f"127.0.0.1 localhost\n{API_ADDRESS} {' '.join(API_NAMES)}\n",
            "/etc/ssl/certs/ca-certificates.crt": certificate.read_text(),
        }

    def call(self, form: dict[str, str], authorization: str) -> str | None:
        action = form["Action"]
        self.actions.add(action)
        if action == "GetCallerIdentity":
            caller = next(one for one in self.instances.values() if f"Credential={one.id}/" in authorization)
            identity = f"<Arn>arn:aws:sts::{ACCOUNT}:assumed-role/{caller.role}/{caller.id}</Arn><UserId>AROA:{caller.id}</UserId>"
            return f"<{action}Response><{action}Result>{identity}<Account>{ACCOUNT}</Account></{action}Result></{action}Response>"
        if action == "DescribeInstances":
            found = list(self.instances.values())
            for prefix in (key.removesuffix("Name") for key in form if key.startswith("Filter.") and key.endswith(".Name")):
                values = [value for key, value in form.items() if key.startswith(f"{prefix}Value.")]
                found = [one for one in found if one.matches(form[f"{prefix}Name"], values)]
            return f"<{action}Response><reservationSet>{''.join(one.xml() for one in found)}</reservationSet></{action}Response>"
        return None
