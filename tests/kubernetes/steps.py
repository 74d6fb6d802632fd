"""Takes an installation through an operator's work. `run` starts this inside a cluster."""

import argparse
import json
import os
import re
import subprocess
import tempfile
import time
from collections.abc import Callable
from datetime import datetime
from pathlib import Path

from installation import (
    IMAGE,
    RELEASED_COMMIT,
    RELEASED_IMAGE,
    ROOT,
    Failure,
    Installation,
    example,
    request,
    wait_until,
)
from outside import expose, expose_unprotected, join_machines
from sidecar import sidecar_and_dns, sidecar_namespaces, sidecar_rollout


def report_start(site: Installation) -> None:
    """Like the other tests, this allows 10 s more for a busy machine, unless QUORATE_TIMINGS is set."""
    statuses = [pod["status"] for pod in site.pods()]
    started = max(status["containerStatuses"][0]["state"]["running"]["startedAt"] for status in statuses)
    ready = min(item["lastTransitionTime"] for status in statuses for item in status["conditions"] if item["type"] == "Ready")
    seconds = (datetime.fromisoformat(ready) - datetime.fromisoformat(started)).total_seconds()
    print(f"  serves {seconds:.0f} s after the last container's start", flush=True)
    assert seconds <= (15 if "QUORATE_TIMINGS" in os.environ else 25)


def check_warnings(site: Installation) -> None:
    """Some warnings take time to appear, and a true one takes time to end. Both get a minute."""
    time.sleep(60)
    for pod in site.pods() + site.pods("quorate-client"):
        status = site.run(f"quorate status -http-addr={pod['status']['podIP']}:8500")
        codes = set(re.findall(r"^Warning +([\w-]+)", status, re.MULTILINE))
        assert codes <= site.expected_warnings, f"{pod['metadata']['name']}:\n{status}"


def install(site: Installation) -> None:
    site.follow("Install", "secure-join init")
    site.enable_clients()
    site.run(f"helm template config/helm -f values.yaml -f '{ROOT}/tests/kubernetes/all-values.yaml' | kubectl create --dry-run=server -f -")
    site.run(f"helm template config/helm -f '{ROOT}/tests/kubernetes/outside-values.yaml' | kubectl create --dry-run=server -f -")
    site.apply()
    site.await_voters()
    report_start(site)
    site.await_client()
    assert "ready: in cluster" in site.follow("Install", "kubectl exec")
    assert "3, of which 3 vote" in site.follow("Connect", "quorate status")
    assert site.run(f"curl -s -o /dev/null -w '%{{http_code}}' -X PUT {site.address}:8500/v1/kv/anonymous") == "403"
    site.run(f"""
        curl -fsS {site.address}:8500/ui/
        curl -fsS --oauth2-bearer {site.token} '{site.address}:8500/v1/agent/metrics?format=prometheus'
        quorate secure-join show ca secrets/cluster.secret >ca.pem
        CONSUL_TLS_SERVER_NAME=server.dc1.consul quorate members -ca-file=ca.pem -http-addr=https://{site.address}:8501
    """)


def rollout(site: Installation) -> None:
    """Changes a setting that needs a restart, on servers and clients."""
    for role in ("server", "client"):
        site.set_values(f"{role}:\n  extraConfig: {{node_meta: {{state: changed}}, limits: {{kv_max_value_size: 1048576}}}}")
    with site.writing(), site.writing(service="quorate-client"):
        site.apply()
        site.await_voters()
        site.await_client()
    for pod in site.pods() + site.pods("quorate-client"):
        assert request(pod["status"]["podIP"], site.token, "agent/self")["Meta"]["state"] == "changed"


def mistakes(site: Installation) -> None:
    upgrade = "helm upgrade quorate config/helm -f values.yaml --set"
    for value, cause in {"server.replica=5": "replica", "server.replicas=1": "quorum", "client.caDigest=": "ca-digest"}.items():
        assert cause in site.run(f"! {upgrade} {value} 2>&1")
    for action in ("get secrets", "delete pods", "list pods --all-namespaces"):
        assert site.run(f"! kubectl auth can-i --as=system:serviceaccount:production:quorate-server {action}") == "no"
    with site.writing():
        site.run(f"{upgrade} server.extraConfig.log_level=loud")
        wait_until("a pod names the mistake", lambda: "loud" in site.run("kubectl logs quorate-2 --previous"))
        site.apply()
        site.await_voters()


def drain(site: Installation) -> None:
    leader = site.get("status/leader").split(":")[0]
    (node,) = [pod["spec"]["nodeName"] for pod in site.pods() if pod["status"]["podIP"] == leader]
    with site.writing():
        site.run(f"kubectl drain {node} --ignore-daemonsets --delete-emptydir-data")
        site.await_voters()
    site.run(f"kubectl uncordon {node}")


def replace_nodes(site: Installation) -> None:
    """Each server loses its node and its disk as soon as the disruption budget allows it."""
    with site.writing():
        for name in ("quorate-0", "quorate-1", "quorate-2"):
            site.run(f"""
                node=$(kubectl get pod/{name} -o jsonpath={{.spec.nodeName}})
                kubectl drain "$node" --ignore-daemonsets --delete-emptydir-data
                kubectl delete --wait=false --ignore-not-found pvc/data-{name} pod/{name}
                kubectl uncordon "$node"
            """)
        site.await_voters()


def scale(site: Installation) -> None:
    with site.writing():
        for count in (5, 3):
            site.set_values(f"server:\n  replicas: {count}")
            site.apply()
            site.await_voters(count)
        site.follow("Change and upgrade", "delete pvc")


def grow_volumes(site: Installation) -> None:
    before = [pod["metadata"]["uid"] for pod in site.pods()]
    with site.writing():
        site.follow("Change and upgrade", "patch pvc")
        site.set_values("server:\n  storage: 20Gi")
        site.apply()
        site.await_voters()
    assert site.run("kubectl get statefulset quorate -o jsonpath={..volumeClaimTemplates..storage}") == "20Gi"
    assert [pod["metadata"]["uid"] for pod in site.pods()] == before


def delete_all_pods(site: Installation) -> None:
    with site.writing(may_refuse=True):
        site.run("kubectl delete pods -l app.kubernetes.io/name=quorate")
        site.await_voters()
    report_start(site)


def lose_one_volume(site: Installation) -> None:
    with site.writing():
        site.follow("Recovery", "pod/quorate-1")
        site.await_voters()


def lose_two_volumes(site: Installation) -> None:
    site.run("kubectl delete pvc/data-quorate-{1,2} pod/quorate-{1,2}")
    site.run("until kubectl exec quorate-0 -- quorate operator raft recover >plan && grep '^Run: ' plan; do sleep 1; done")
    plan = site.follow("Recovery", "raft recover")
    site.run(f"kubectl exec quorate-0 -- {plan.rpartition('Run: ')[2]}")
    site.await_voters()
    site.check_data()
    site.expected_warnings.add("writes-lost")


def rotate(site: Installation) -> None:
    old_key = site.secret("gossip-key")
    old_token = site.token
    with site.writing(), site.writing(service="quorate-client"):
        digest = site.run("quorate secure-join rotate secrets/cluster.secret")
        site.follow("Change and upgrade", "kubectl replace")
        site.run(f"until kubectl exec quorate-0 -- quorate secure-join status >status && grep {digest[:19]} status; do sleep 1; done")
        site.connect()
        assert old_key not in site.run("quorate keyring -list")
        site.enable_clients()
        site.apply()
        site.await_client()
    assert "403" in site.run(f"! quorate kv put -token={old_token} old token 2>&1")


def second_release(site: Installation) -> None:
    """One has the same name in another namespace, and one has another name in the same namespace."""
    with site.writing():
        site.run("""
            quorate secure-join init other.secret
            kubectl create secret generic other-quorate-config --from-file=cluster.secret=other.secret
            helm install other config/helm -f values.yaml --set server.replicas=1,client.enabled=false --wait
        """)
        staging = Installation("staging")
        install(staging)
        site.await_voters()
        site.run("helm uninstall other")
        uninstall(staging)
        # The new client enrols only if the servers may still review its token.
        site.run("kubectl delete pods -l app.kubernetes.io/name=quorate-client")
        site.await_client()


def reinstall(site: Installation) -> None:
    site.follow("Uninstall", "helm uninstall")
    site.apply()
    site.await_voters()
    report_start(site)
    site.check_data()


def lose_all_volumes(site: Installation) -> None:
    keys = {"AWS_ACCESS_KEY_ID": "minioadmin", "AWS_SECRET_ACCESS_KEY": "minioadmin", "AWS_REGION": "us-east-1"}
    url = "s3://example-backups/quorate?endpoint=http://10.10.0.1:9000"
    Path("store/example-backups").mkdir(parents=True)
    # `setpriv` ends the store with this script.
    minio = "setpriv --pdeathsig KILL env MINIO_UPDATE=off MINIO_BROWSER=off minio server --quiet --certs-dir certs store"
    subprocess.Popen(minio.split(), stdout=subprocess.DEVNULL)
    wait_until("the store runs", lambda: not site.run("curl -fs 10.10.0.1:9000/minio/health/cluster"))
    site.run("kubectl create secret generic store " + " ".join(f"--from-literal={key}={value}" for key, value in keys.items()))
    variables = {key: {"secretName": "store", "secretKey": key} for key in keys}
    site.set_values(f"server:\n  extraSecretEnvironmentVars: {json.dumps(variables)}")
    site.set_values(example("Backups", "backup:").replace("s3://example-backups/quorate", url))
    with site.writing():
        site.apply()
    wait_until("a backup is stored", lambda: "verified" in site.run("quorate status"))
    # The servers take a last backup as they stop, so even the latest writes return.
    with site.writing(may_refuse=True):
        site.run("kubectl delete pvc,pods -l app.kubernetes.io/name=quorate")
        site.await_voters()
    site.expected_warnings.add("backup-restored")


def uninstall(site: Installation) -> None:
    site.follow("Uninstall", "helm uninstall")
    site.follow("Uninstall", "delete secret")
    assert not site.run("kubectl get pods,pvc -l app.kubernetes.io/name=quorate -o name")


def upgrade_chart(_production: Installation) -> None:
    site = Installation("old-chart")
    site.run(f"rm config; git -C '{ROOT}' archive {RELEASED_COMMIT} config/helm | tar -x")
    site.follow("Install", "secure-join init")
    site.set_values(f"global:\n  image: {RELEASED_IMAGE}")
    site.enable_clients()
    site.apply()
    site.await_voters()
    site.await_client()
    with site.writing(), site.writing(service="quorate-client"):
        site.run(f"rm -r config; ln -s '{ROOT}/config'")
        site.set_values(f"global:\n  image: {IMAGE}")
        site.apply()
        site.await_voters()
        site.await_client()
    wait_until("the cluster has the new version", lambda: "cluster_version = 0.10" in site.run("quorate info"))
    check_warnings(site)
    uninstall(site)


def prepare_for_manifest(namespace: str) -> Installation:
    site = Installation(namespace)
    site.follow("Install", "secure-join init")
    site.follow("Without Helm", "security.hcl")
    site.follow("Change and upgrade", "kubectl replace")
    return site


def apply_manifest(site: Installation, source: str = "cat config/container/kubernetes.yaml", image: str = IMAGE) -> None:
    site.run(f"{source} | sed '/# your namespace$/s/default/{site.folder.name}/; s|quorate:latest|{image}|' >manifest.yaml")
    site.run("kubectl apply --warnings-as-errors -f manifest.yaml")
    site.connect()
    site.await_voters()


def upgrade_manifest(_production: Installation) -> None:
    site = prepare_for_manifest("old-manifest")
    apply_manifest(site, f"git -C '{ROOT}' show {RELEASED_COMMIT}:config/container/kubernetes.yaml", RELEASED_IMAGE)
    with site.writing():
        apply_manifest(site)
    check_warnings(site)
    site.run("kubectl delete -f manifest.yaml")


def take_over(_production: Installation) -> None:
    site = prepare_for_manifest("taken-over")
    apply_manifest(site)
    orphan, take = re.findall(r"^#   (.*)", (ROOT / "config/helm/values.yaml").read_text(), re.MULTILINE)
    assert "--cascade=orphan" in site.run(f"! {take} 2>&1")
    assert not site.run("helm list --short")
    with site.writing():
        site.run(f"{orphan}; {take}")
        site.await_voters()
    assert all("httpGet" in pod["spec"]["containers"][0]["livenessProbe"] for pod in site.pods())
    uninstall(site)


# These make an installation of their own.
SEPARATE: list[Callable[[Installation], None]] = [expose_unprotected, join_machines, take_over, upgrade_chart, upgrade_manifest]
STEPS: list[Callable[[Installation], None]] = [
    rollout,
    mistakes,
    sidecar_and_dns,
    sidecar_rollout,
    sidecar_namespaces,
    expose,
    drain,
    replace_nodes,
    scale,
    grow_volumes,
    delete_all_pods,
    lose_one_volume,
    lose_two_volumes,
    rotate,
    second_release,
    reinstall,
    lose_all_volumes,
    *SEPARATE,
]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("--brief", action="store_true", help="do not wait for warnings after each step")
    parser.add_argument("steps", nargs="*")
    arguments = parser.parse_intermixed_args()
    by_name = {step.__name__: step for step in STEPS}
    if not set(arguments.steps) <= set(by_name):
        parser.error(f"the steps are: {' '.join(by_name)}")
    steps = [install, *(by_name[name] for name in arguments.steps or by_name)]

    os.chdir(tempfile.mkdtemp(dir=os.environ["CLUSTER"]))
    Path("quorate").symlink_to(arguments.program)
    os.environ["PATH"] = f"{Path.cwd()}:{os.environ['PATH']}"
    site = Installation("production")
    for step in steps:
        began = time.monotonic()
        try:
            step(site)
            if not arguments.brief and step not in SEPARATE:
                check_warnings(site)
        except (Failure, AssertionError):
            print(site.run('kubectl get pods -A -o wide; kubectl events -A | tail -n 30; tail -n 40 "$CLUSTER"/node-*/log/pods/*/*/* || true'))
            raise
        print(f"ok: {step.__name__}, in {time.monotonic() - began:.0f} s", flush=True)
    print(f"{len(steps)} passed, 0 failed")


if __name__ == "__main__":
    main()
