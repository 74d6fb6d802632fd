"""Serves a function from requests to replies on the machines' network."""

import contextlib
import http.server
import json
import ssl
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from email.message import Message
from urllib.parse import parse_qsl, unquote, urlsplit

from hosts import Network
from signing import Signer


@dataclass(frozen=True)
class Request:
    # The address that the request comes from.
    caller: str
    method: str
    host: str
    path: str
    query: dict[str, str]
    headers: Message
    body: bytes


@dataclass(frozen=True)
class Reply:
    status: int
    body: bytes | str = ""
    headers: dict[str, str] = field(default_factory=dict)


def as_json(value: object, status: int = 200) -> Reply:
    return Reply(status, json.dumps(value), {"Content-Type": "application/json"})


def handler(answer: Callable[[Request], Reply]) -> type[http.server.BaseHTTPRequestHandler]:
    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def handle(self) -> None:
            # Machines lose their power in the middle of requests.
            with contextlib.suppress(OSError):
                super().handle()

        def do_GET(self) -> None:
            url = urlsplit(self.path)
            query = dict(parse_qsl(url.query, keep_blank_values=True))
            sent = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            reply = answer(Request(self.client_address[0], self.command, self.headers["Host"], unquote(url.path), query, self.headers, sent))
            body = reply.body.encode() if isinstance(reply.body, str) else reply.body
            self.send_response_only(reply.status)
            for name, value in {"Date": self.date_time_string(), "Content-Length": str(len(body)), **reply.headers}.items():
                self.send_header(name, value)
            self.end_headers()
            if self.command != "HEAD":
                self.wfile.write(body)

        do_HEAD = do_PUT = do_POST = do_DELETE = do_CONNECT = do_GET

    return Handler


def serve(network: Network, address: str, answer: Callable[[Request], Reply], signer: Signer | None = None) -> None:
    """Listens on port 80, or with a signer for HTTPS."""
    if signer is None:
        network.serve(address, 80, handler(answer))
        return
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(signer.certificate, signer.key)
    network.add_address(address)
    server = network.at_end.enter_context(http.server.ThreadingHTTPServer((address, 443), handler(answer)))
    server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
    network.at_end.callback(server.shutdown)
