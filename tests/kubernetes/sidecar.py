"""The steps that run sidecar.yaml beside a program."""

import json
import os
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from installation import IMAGE, Failure, Installation, example, request, wait_until

# A web server that starts slowly and stops at once. The image has no other than Quorate itself.
PROGRAM = "sleep 10; exec quorate agent -dev -client=0.0.0.0 -http-port=8080 -dns-port=-1 -server-port=9300 -serf-lan-port=9301"


def admit(site: Installation) -> None:
    """Adds the manual's rule for the namespaces of all steps, so that the servers restart only once."""
    namespaces = ("shop", "rolling", "east", "west")
    *header, rule = example("Clients", "enrolmentRules").splitlines()
    site.set_values("\n".join([*header, *(rule.replace("shop", namespace) for namespace in namespaces)]))
    with site.writing():
        site.apply()
        site.await_voters()


def deploy(site: Installation, shop: Installation, kind: str = "Deployment") -> None:
    """Fills in what the file's header asks for."""
    manifest = (shop.folder / "config/container/sidecar.yaml").read_text()
    for old, new in {
        "CA_DIGEST": site.secret("ca-digest"),
        "default.svc": "production.svc",
        "image: registry.example/web:1": f"image: {IMAGE}\n          command: [sh, -c, '{PROGRAM}']",
        "kind: Deployment": f"kind: {kind}",
    }.items():
        assert old in manifest, old
        manifest = manifest.replace(old, new)
    (shop.folder / "web.yaml").write_text(manifest)
    shop.run(f"kubectl apply --warnings-as-errors -f web.yaml; kubectl rollout status {kind}/web")


def remove(site: Installation, *shops: Installation) -> None:
    for shop in shops:
        shop.run("kubectl delete -f web.yaml --cascade=foreground")
    wait_until("the service is gone", lambda: not site.get("catalog/service/web"))


def healthy(site: Installation) -> list[Any]:
    """The nodes that DNS gives for the service."""
    return [entry["Node"] for entry in site.get("health/service/web?passing")]


@contextmanager
def calling(site: Installation) -> Iterator[None]:
    """Calls every healthy address ten times a second. There must always be one, and none may be dead."""
    failures: list[str] = []
    called: list[str] = []
    done = threading.Event()

    def call() -> None:
        while not done.wait(0.1):
            try:
                addresses = [node["Address"] for node in healthy(site)]
                if not addresses:
                    raise Failure("the service has no address")
                for address in addresses:
                    called.append(address)
                    socket.create_connection((address, 8080), timeout=5).close()
            except (Failure, OSError) as error:
                failures.append(repr(error))

    caller = threading.Thread(target=call)
    caller.start()
    try:
        yield
    finally:
        done.set()
        caller.join()
    print(f"  web: {len(called)} calls to {len(set(called))} addresses, {len(failures)} failed", flush=True)
    assert len(set(called)) > 1 and not failures, failures


def sidecar_rollout(site: Installation) -> None:
    """Replaces a single pod, which leaves no other to hide a gap. Then it tries a version that crashes."""
    admit(site)
    shop = Installation("rolling")
    deploy(site, shop)
    old = shop.run("kubectl get pods -o name")
    with calling(site):
        shop.run(f"""
            kubectl rollout restart deployment/web
            kubectl rollout status deployment/web
            kubectl wait --for=delete --timeout=5m {old}
        """)
        crashing = {"spec": {"template": {"spec": {"containers": [{"name": "web", "command": ["sh", "-c", "exit 1"]}]}}}}
        shop.run(f"kubectl patch deployment web -p '{json.dumps(crashing)}'")
        restarts = "kubectl get pods -o jsonpath={..containerStatuses[*].restartCount}"
        wait_until("the new version has crashed twice", lambda: max(map(int, shop.run(restarts).split())) >= 2)
        assert len(site.get("catalog/service/web")) == 2
    remove(site, shop)


def sidecar_namespaces(site: Installation) -> None:
    """Two StatefulSets give their pods the same name."""
    admit(site)
    shops = [Installation("east"), Installation("west")]
    for shop in shops:
        deploy(site, shop, "StatefulSet")
    shops[0].run("kubectl delete pod web-0")

    def both_serve() -> bool:
        address = "kubectl get pod web-0 -o jsonpath={.status.podIP}"
        expected = {f"web-0.{shop.folder.name}": shop.run(address) for shop in shops}
        return {node["Node"]: node["Address"] for node in healthy(site)} == expected

    wait_until("both pods serve under their own names", both_serve)
    remove(site, *shops)


def sidecar_and_dns(site: Installation) -> None:
    admit(site)
    shop = Installation("shop")
    deploy(site, shop)
    site.follow("DNS", "token create")
    site.follow("Change and upgrade", "kubectl replace")
    with Path(os.environ["CLUSTER"], "Corefile").open("a") as corefile:
        block = example("DNS", "forward").replace("QUORATE_ADDRESS", site.address)
        corefile.write(block.replace("DNS_ADDRESS", site.service("quorate-dns")))
    address = shop.run("kubectl get pods -o jsonpath={.items[0].status.podIP}")
    lookup = "kubectl exec deployment/web -c web -- curl -sv web.service.consul:8080 2>&1 || true"
    wait_until("a pod resolves the service", lambda: f"Trying {address}:" in shop.run(lookup))

    # Without a quorum, the sidecar's lookup falls back to `quorate-dns`, and the clients still serve stale reads.
    site.run("kubectl cordon -l kubernetes.io/hostname; kubectl delete pod/quorate-{1,2}")
    site.run("kubectl wait --for=condition=Ready=false --timeout=2m pod/quorate-0")
    wait_until("the Service has no server", lambda: not site.run(f"! curl -sm2 {site.address}:8500"))
    assert f"Trying {address}:" in shop.run(lookup)
    assert request(site.service("quorate-client"), site.token, "catalog/service/web?stale")
    site.run("kubectl uncordon -l kubernetes.io/hostname")
    site.await_voters()

    remove(site, shop)
