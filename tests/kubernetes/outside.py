"""The steps that cross the border of Kubernetes. This script's own address stands for a machine outside."""

import re
import subprocess

from installation import Installation, example, request, wait_until

MACHINE = "10.10.0.1"
# A node's address, and the port from the manual.
NODE_PORT = "10.10.0.12:30080"


def put_anonymously(site: Installation, address: str) -> str:
    """The status of the answer, or 000 if there is none."""
    return site.run(f"curl -s -m 5 -o /dev/null -w '%{{http_code}}' -X PUT {address}/v1/kv/anonymous || true")


def expose(site: Installation) -> None:
    site.set_values(example("From outside", "server:"))
    site.set_values("server:\n  extraConfig: {node_meta: {place: HOSTNAME POD_IP HOST_IP, text: $(POD_NAMESPACE) $$ $HOST_IP}}")
    site.set_values("dns:\n  type: NodePort\n  nodePort: 30053")
    with site.writing():
        site.apply()
        site.await_voters()
    wait_until("the node's port answers", lambda: put_anonymously(site, NODE_PORT) != "000")
    assert put_anonymously(site, NODE_PORT) == "403"
    assert site.run("kubectl get service quorate-dns -o jsonpath={..nodePort}") == "30053 30053"
    https_port = site.run("kubectl get service quorate-ui -o jsonpath={.spec.ports[1].nodePort}")
    site.run(f"""
        curl -fsS {NODE_PORT}/ui/
        quorate kv put -http-addr={NODE_PORT} from outside
        CONSUL_TLS_SERVER_NAME=server.dc1.consul quorate members -ca-file=ca.pem -http-addr=https://10.10.0.12:{https_port}
    """)
    for pod in site.pods():
        name, status = pod["metadata"]["name"], pod["status"]
        meta = request(status["podIP"], site.token, "agent/self")["Meta"]
        assert meta["place"] == f"{name} {status['podIP']} {status['hostIP']}", meta
        assert meta["text"] == "$(POD_NAMESPACE) $$ $HOST_IP", meta

    upgrade = "helm upgrade quorate config/helm -f values.yaml --set"
    assert "cannot change" in site.run(f"! {upgrade} dns.clusterIP=10.96.0.54 2>&1")
    site.run(f"{upgrade} service.clusterIP={site.address}")
    # Later steps make other releases from these values, and the nodes' ports are taken.
    site.set_values("dns:\n  type: ClusterIP\n  nodePort: null")
    site.set_values("ui:\n  service: {type: NodePort}")


def expose_unprotected(_production: Installation) -> None:
    """The Secret turns ACLs off, which the chart cannot see."""
    site = Installation("unprotected")
    site.follow("Install", "secure-join init")
    site.run("""echo 'acl { default_policy = "allow" }' >secrets/open.hcl""")
    site.follow("Change and upgrade", "kubectl replace")
    site.apply()
    site.await_voters()
    wait_until("the API is open inside", lambda: put_anonymously(site, f"{site.address}:8500") == "200")

    def is_refused() -> bool:
        status = put_anonymously(site, "10.10.0.12:30081")
        assert status != "200", "the open API is exposed"
        return status == "403"

    # The rollout stalls after one pod, so that the leader stays open.
    partition = """kubectl patch statefulset quorate --field-manager=test -p '{"spec":{"updateStrategy":{"rollingUpdate":{"partition":%d}}}}'"""
    way_in = "server.enforceACLs=true,ui.service.type=NodePort,ui.service.nodePort.http=30081"
    site.run(f"{partition % 2}; helm upgrade quorate config/helm -f values.yaml --set {way_in}")
    wait_until("the node's port refuses a write without a token", is_refused)
    leader = site.run(f"curl -s {site.address}:8500/v1/status/leader").strip('"').removesuffix(":8300")
    assert put_anonymously(site, f"{leader}:8500") == "200"
    assert is_refused()
    assert site.run("curl -s -o /dev/null -w '%{http_code}' -X PUT 10.10.0.12:30081/v1/acl/bootstrap") == "403"
    site.follow("Uninstall", "helm uninstall")


def join_machines(_production: Installation) -> None:
    """The release has only a client, and its server runs outside with the rule from Helm's notes."""
    site = Installation("clients-only")
    site.run("mkdir -m 700 secrets; quorate secure-join init secrets/cluster.secret")
    site.enable_clients()
    site.set_values("server:\n  enabled: false")
    site.set_values(f"client:\n  join: [{MACHINE}]")
    notes = site.run("helm install quorate config/helm -f values.yaml")
    (rule,) = re.findall(r"secure_join \{.*\}", notes, re.DOTALL)
    rule = rule.replace("API_SERVER_URL", "https://10.10.0.1:6443").replace("API_SERVER_CA_FILE", "ca.crt")
    (site.folder / "rule.hcl").write_text(rule.replace("API_SERVER_TOKEN_FILE", "reviewer.token"))
    site.run("""
        cp "$CLUSTER/ca.crt" .
        kubectl create serviceaccount reviewer
        kubectl create clusterrolebinding reviewer --clusterrole=system:auth-delegator --serviceaccount=clients-only:reviewer
        kubectl create token reviewer >reviewer.token
    """)
    site.address, site.token = MACHINE, site.secret("management-token")
    flags = f"-server -bootstrap -node=machine -bind={MACHINE} -client={MACHINE} -data-dir=data -config-file=rule.hcl"
    command = f"setpriv --pdeathsig KILL quorate agent {flags} -secret-file=secrets/cluster.secret"
    with (site.folder / "server.log").open("w") as log, subprocess.Popen(command.split(), cwd=site.folder, stdout=log) as server:
        try:
            site.await_client()
            assert site.get("kv/client")
            (pod,) = site.pods("quorate-client")
            status = site.run(f"quorate status -http-addr={pod['status']['podIP']}:8500")
            assert "join-lookup-failed" not in status, status
            assert not site.run("kubectl get statefulsets,roles -o name")
            assert site.run("kubectl get endpointslices -l kubernetes.io/service-name=quorate-dns -o jsonpath={..addresses[0]}") == pod["status"]["podIP"]
            site.follow("Uninstall", "helm uninstall")
        finally:
            server.terminate()
