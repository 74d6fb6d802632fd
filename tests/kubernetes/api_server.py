"""A stand-in for the Kubernetes API, with just enough for Helm's `lookup` in a dry run."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

KINDS = {
    "v1": ["Pod", "Service", "ServiceAccount"],
    "apps/v1": ["StatefulSet"],
    "policy/v1": ["PodDisruptionBudget"],
    "rbac.authorization.k8s.io/v1": ["Role", "RoleBinding", "ClusterRole", "ClusterRoleBinding"],
}


def discovery() -> dict[str, Any]:
    """The documents from which a client learns the kinds, by their paths."""
    groups: list[Any] = []
    documents = {"/version": {"major": "1", "minor": "34", "gitVersion": "v1.34.0"}, "/api": {"versions": ["v1"]}, "/apis": {"groups": groups}}
    for version, kinds in KINDS.items():
        group = version.rpartition("/")[0]
        if group:
            groups.append({"name": group, "versions": [{"groupVersion": version, "version": "v1"}]})
        resources = [{"name": f"{kind.lower()}s", "kind": kind, "namespaced": not kind.startswith("Cluster")} for kind in kinds]
        documents[f"/apis/{version}" if group else "/api/v1"] = {"groupVersion": version, "resources": resources}
    return documents


@contextmanager
def serving(objects: dict[str, Any]) -> Iterator[str]:
    """Serves the objects under their paths, and gives the URL."""
    documents = discovery() | objects

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            document = documents.get(self.path.partition("?")[0])
            self.send_response(200 if document else 404)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(document or {}).encode())

        def log_message(self, *_: Any) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
