"""What the chart renders and refuses. This needs helm and kubectl, but no cluster."""

import json
import os
import subprocess
import tempfile
import unittest
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from installation import RELEASED_COMMIT, ROOT, Failure

CHART = ROOT / "config/helm"
HERE = Path(__file__).parent
CLIENTS = f"client: {{enabled: true, caDigest: 'sha256:{'0' * 64}'}}"
NO_SECRET_FILE = "global: {secretFile: {secretKey: ''}}"
ENFORCED = "server: {enforceACLs: true}"
NODE_PORT = ENFORCED + "\nui: {service: {type: NodePort}}"
INGRESS = ENFORCED + "\nui: {ingress: {enabled: true, hosts: [{host: a.example.com}], tls: [{hosts: [a.example.com]}]}}"


def run(*command: str | Path, text: str = "") -> str:
    # Without a configuration, neither program looks for the developer's own cluster.
    environment = {**os.environ, "KUBECONFIG": os.devnull}
    result = subprocess.run(command, input=text, env=environment, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise Failure(result.stderr)
    return result.stdout


def parse(manifest: str) -> dict[str, Any]:
    """The objects by KIND/NAME. Python has no parser for YAML, so kubectl converts them."""
    lines = run("kubectl", "patch", "--local", "--type=merge", "-p", "{}", "-f", "-", "-o", r"jsonpath={@}{'\n'}", text=manifest)
    objects = [json.loads(line) for line in lines.splitlines()]
    return {f"{item['kind']}/{item['metadata']['name']}": item for item in objects}


@dataclass
class Release:
    manifest: str
    notes: str

    def objects(self) -> dict[str, Any]:
        return parse(self.manifest)

    def pod(self, owner: str = "StatefulSet/quorate") -> Any:
        return self.objects()[owner]["spec"]["template"]

    def arguments(self, owner: str = "StatefulSet/quorate") -> Any:
        return self.pod(owner)["spec"]["containers"][0]["args"]


def render(*values: str, name: str = "quorate", chart: Path = CHART) -> Release:
    """Each of the values is the text of a values file."""
    with tempfile.TemporaryDirectory() as folder:
        flags = []
        for number, text in enumerate(values):
            file = Path(folder, f"{number}.yaml")
            file.write_text(text)
            flags.append(f"--values={file}")
        release = json.loads(run("helm", "install", name, chart, "--dry-run=client", "--output=json", *flags))
    return Release(release["manifest"], release["info"].get("notes", ""))


def paths(values: Any, prefix: tuple[str, ...] = ()) -> Iterator[tuple[str, ...]]:
    for key, value in values.items():
        yield (*prefix, key)
        if isinstance(value, dict) and key != "resources":
            yield from paths(value, (*prefix, key))


class Case(unittest.TestCase):
    maxDiff = None

    def assert_refused(self, cause: str, *values: str, name: str = "quorate") -> None:
        with self.subTest(values=values, name=name), self.assertRaisesRegex(Failure, cause):
            render(*values, name=name)


class Mistakes(Case):
    def test_null_means_the_default_or_is_refused(self) -> None:
        holder = "apiVersion: v1\nkind: Values\nmetadata: {name: all}\n"
        defaults = parse(holder + (CHART / "values.yaml").read_text())["Values/all"]
        for key in ("apiVersion", "kind", "metadata"):
            del defaults[key]
        expected = render(CLIENTS).manifest
        # CLIENTS sets the first two, and a null is the way to remove the others.
        skipped = {"client.enabled", "client.caDigest", "server.resources", "client.resources"}
        for path in paths(defaults):
            if ".".join(path) in skipped:
                continue
            with self.subTest(path=path):
                try:
                    manifest = render(CLIENTS, ": {".join(path) + ": null" + "}" * (len(path) - 1)).manifest
                except Failure as error:
                    self.assertIn(f"missing property '{path[-1]}'", str(error))
                else:
                    self.assertEqual(manifest, expected)

    def test_null_in_a_key_without_a_default_is_refused(self) -> None:
        self.assert_refused("backup/url", "server: {backup: {url: null}}")
        self.assert_refused("NAME.*got null, want", "server: {extraEnvironmentVars: {NAME: null}}")
        self.assert_refused("join/0", "client: {join: [null]}")

    def test_source_that_clients_cannot_join_is_refused(self) -> None:
        for blank in ("", " ", "\t"):
            self.assert_refused("join/0", CLIENTS, json.dumps({"client": {"join": [blank]}}))
        for source in ("provider=k8s", 'namespace=shop provider = "k8s" label_selector=app=a'):
            self.assert_refused("NAME-servers.NAMESPACE.svc", CLIENTS, json.dumps({"client": {"join": ["a", source]}}))
        self.assertIn("tag_value=k8s", render(CLIENTS, "client: {join: [provider=aws tag_key=provider tag_value=k8s]}").manifest)

    def test_unknown_value_is_refused(self) -> None:
        self.assert_refused("exposeService", "server: {exposeService: {enabled: true}}")
        self.assert_refused("no value global.domain", "global: {domain: example}")
        self.assert_refused("resources/requests", "server: {resources: {requests: ''}}")
        self.assert_refused("typ", "ui: {service: {typ: NodePort}}")
        self.assert_refused("dns/type", "dns: {type: Loadbalancer}")
        self.assert_refused("JSON object", "server: {extraConfig: '[1]'}")

    def test_value_of_consul_is_refused_with_advice(self) -> None:
        self.assert_refused("remove global.tls; the secret file", "global: {tls: {enabled: true}}")
        self.assert_refused("remove global.acls; the secret file", "global: {acls: {manageSystemACLs: true}}")
        self.assert_refused("client.join", "externalServers: {enabled: true}")

    def test_name_that_kubernetes_cannot_use_is_refused(self) -> None:
        for name in ("a" * 45, "2024-infra", "shop.prod"):
            self.assert_refused("set global.name", name=name)
        self.assert_refused("set global.name", "global: {name: shop-}")
        self.assertIn(f"StatefulSet/{'a' * 44}-quorate", render(name="a" * 44).objects())
        self.assertIn("StatefulSet/infra", render("global: {name: infra}", name="2024-infra").objects())

    def test_helm_template_is_refused_and_others_stay_text(self) -> None:
        self.assert_refused("server.affinity has a Helm", """server: {affinity: 'app: {{ template "consul.name" . }}'}""")
        self.assert_refused("client.annotations has a Helm", "client: {annotations: 'a: {{ .Release.Name }}'}")
        self.assert_refused("dns.annotations has a Helm", "dns: {annotations: 'a: {{ .Values.a }}'}")
        self.assertIn("{{ GetPrivateIP }}", render("server: {extraConfig: {advertise_addr: '{{ GetPrivateIP }}'}}").manifest)

    def test_incomplete_way_in_is_refused(self) -> None:
        self.assert_refused("needs ui.service.type", ENFORCED, "ui: {service: {nodePort: {http: 30080}}}")
        self.assert_refused("needs hosts", ENFORCED, "ui: {ingress: {enabled: true}}")
        self.assert_refused("needs dns.nodePort", "dns: {type: NodePort}")
        self.assert_refused("needs dns.type", "dns: {nodePort: 30053}")
        self.assert_refused("needs the Service", INGRESS, "ui: {service: {enabled: false}}")
        self.assert_refused("client.join", "server: {enabled: false}", CLIENTS)
        self.assert_refused("client.join", "server: {enabled: false}", "client: {join: [a]}")
        self.assert_refused("has none", "server: {enabled: false}", CLIENTS, "client: {join: [a]}", NODE_PORT)


class OpenApi(Case):
    DENY = "server: {extraConfig: {acl: {enabled: true, default_policy: deny}}}"
    OPEN = (
        NO_SECRET_FILE,
        "server: {extraConfig: {acl: {enabled: false}}}",
        "server: {extraConfig: {ACL: {Enabled: false}}}",
        "server: {extraConfig: {acl: [{default_policy: allow}]}}",
        """server: {extraConfig: '{"acl_default_policy": "allow"}'}""",
    )

    def test_notes_announce_it(self) -> None:
        self.assertNotIn("IS OPEN", render().notes)
        for values in self.OPEN:
            self.assertIn("THE API IS OPEN", render(values).notes, values)

    def test_notes_ask_for_the_bootstrap(self) -> None:
        self.assertNotIn("acl bootstrap", render().notes)
        self.assertIn("acl bootstrap", render(NO_SECRET_FILE, self.DENY).notes)

    def test_it_is_not_exposed(self) -> None:
        for way_in in (
            "ui: {ingress: {enabled: true, hosts: [{host: a.example.com}]}}",
            "ui: {service: {type: LoadBalancer}}",
            "ui: {service: {port: {http: 8080}}}",
            "ui: {service: {additionalSpec: 'externalIPs: [10.0.0.1]'}}",
        ):
            self.assert_refused("set server.enforceACLs", way_in)
        self.assert_refused("needs a secret file", NO_SECRET_FILE, self.DENY, NODE_PORT)
        self.assert_refused("may not have ports", "dns: {additionalSpec: 'ports: [{port: 8500}]'}")
        self.assert_refused("may not have ports", ENFORCED, "ui: {service: {additionalSpec: {selector: {a: b}}}}")

    def test_ingress_needs_tls_or_a_refusal_of_it(self) -> None:
        for values in ("tls: []", "tls: null", "tls: [], allowPlainHTTP: false"):
            self.assert_refused("tokens in plain text", INGRESS, f"ui: {{ingress: {{{values}}}}}")
        self.assert_refused("allowPlainHTTP.*want boolean", INGRESS, "ui: {ingress: {tls: [], allowPlainHTTP: 'false'}}")
        release = render(INGRESS, "ui: {ingress: {tls: [], allowPlainHTTP: true}}")
        self.assertNotIn("tls", release.objects()["Ingress/quorate-ui"]["spec"])
        self.assertNotIn("WARNING", release.notes)

    def test_notes_name_a_host_without_tls(self) -> None:
        for tls in ("[{hosts: [b.example.com]}]", "[{hosts: ['*.com']}]"):
            self.assertIn("does not cover a.example.com", render(INGRESS, f"ui: {{ingress: {{tls: {tls}}}}}").notes)
        for tls in ("[{hosts: ['*.example.com']}]", "[{secretName: all}]", "[{hosts: [a.example.com]}, {hosts: [b.example.com]}]"):
            self.assertNotIn("WARNING", render(INGRESS, f"ui: {{ingress: {{tls: {tls}}}}}").notes)

    def test_way_in_selects_only_pods_that_deny(self) -> None:
        release = render("server: {extraConfig: {acl: {default_policy: allow}}}", NODE_PORT)
        self.assertNotIn("IS OPEN", release.notes)
        self.assertIn('-hcl=acl { enabled = true, default_policy = "deny" }', release.arguments())
        selector = release.objects()["Service/quorate-ui"]["spec"]["selector"]
        self.assertEqual(selector, release.pod()["metadata"]["labels"])
        self.assertNotEqual(selector, render().pod()["metadata"]["labels"])

    def test_way_in_does_not_change_the_servers(self) -> None:
        self.assertEqual(render(NODE_PORT).pod(), render(ENFORCED).pod())


class Values(Case):
    def test_services_and_ingress(self) -> None:
        objects = render((HERE / "outside-values.yaml").read_text()).objects()
        annotations = {name: item["metadata"]["annotations"]["for"] for name, item in objects.items() if "annotations" in item["metadata"]}
        self.assertEqual(
            annotations,
            {
                "Service/quorate-servers": "servers",
                "Service/quorate": "programs",
                "Service/quorate-dns": "resolvers",
                "Service/quorate-ui": "people",
                "Ingress/quorate-ui": "browsers",
            },
        )
        self.assertEqual(objects["Service/quorate"]["spec"]["clusterIP"], "10.96.0.50")
        dns = objects["Service/quorate-dns"]["spec"]
        self.assertEqual([dns["type"], dns["clusterIP"], dns["loadBalancerIP"]], ["LoadBalancer", "10.96.0.53", "10.0.0.53"])
        self.assertEqual([port["nodePort"] for port in dns["ports"]], [30054, 30054])
        ui = objects["Service/quorate-ui"]["spec"]
        self.assertEqual([ui["type"], ui["loadBalancerSourceRanges"]], ["LoadBalancer", ["10.0.0.0/8"]])
        ports = [[port["port"], port["targetPort"], port["nodePort"]] for port in ui["ports"]]
        self.assertEqual(ports, [[8080, 8500, 30090], [8443, 8501, 30443]])

        ingress = objects["Ingress/quorate-ui"]["spec"]
        self.assertEqual([ingress["ingressClassName"], ingress["tls"][0]["secretName"]], ["nginx", "certificate"])
        routes = {rule["host"]: [path["path"] for path in rule["http"]["paths"]] for rule in ingress["rules"]}
        self.assertEqual(routes, {"a.example.com": ["/"], "*.example.com": ["/ui", "/v1"]})
        (path,) = ingress["rules"][0]["http"]["paths"]
        self.assertEqual(path["pathType"], "ImplementationSpecific")
        self.assertEqual(path["backend"], {"service": {"name": "quorate-ui", "port": {"number": 8080}}})

    def test_services_follow_their_switches(self) -> None:
        self.assertEqual(render(INGRESS).objects()["Service/quorate-ui"]["spec"]["type"], "ClusterIP")
        self.assertIn("quorate-ui", render(ENFORCED, "ui: {service: {enabled: true}}").manifest)
        self.assertNotIn("quorate-ui", render(NODE_PORT, "ui: {service: {enabled: false}}").manifest)
        self.assertNotIn("quorate-ui", render(NODE_PORT, INGRESS, "ui: {enabled: false}").manifest)
        self.assertNotIn("quorate-dns", render("dns: {enabled: false}").manifest)

    def test_defaults_of_consul_change_nothing(self) -> None:
        values = "{server: {enabled: '-'}, dns: {enabled: '-'}, ui: {enabled: '-', service: {nodePort: {http: null, https: null}}}}"
        self.assertEqual(render(values).manifest, render().manifest)

    def test_clients_join_other_servers(self) -> None:
        join = """client: {join: [10.0.0.1, 'provider=aws tag_key=role tag_value="a: #$(b)"']}"""
        release = render(CLIENTS, join, "server: {enabled: false}")
        objects = release.objects()
        self.assertEqual(set(objects), {"ServiceAccount/quorate-client", "Service/quorate-client", "DaemonSet/quorate-client", "Service/quorate-dns"})
        self.assertEqual(objects["Service/quorate-dns"]["spec"]["selector"], objects["Service/quorate-client"]["spec"]["selector"])
        sources = [argument for argument in release.arguments("DaemonSet/quorate-client") if "join" in argument]
        self.assertEqual(sources, ["-retry-join=10.0.0.1", '-retry-join=provider=aws tag_key=role tag_value="a: #$$(b)"'])
        self.assertIn('audience = "quorate.default"', release.notes)

    def test_words_for_the_pod_become_variables(self) -> None:
        script = {"check": {"args": ["sh", "-c", "ping $HOST_IP ${POD_IP} MY_HOSTNAME"]}}
        extra = {"extraConfig": json.dumps({"telemetry": {"dogstatsd_addr": "HOST_IP:8125"}, **script})}
        release = render(CLIENTS, json.dumps({"server": extra, "client": extra}))
        for owner in ("StatefulSet/quorate", "DaemonSet/quorate-client"):
            pod = release.pod(owner)
            (container,) = pod["spec"]["containers"]
            self.assertIn('-hcl={"telemetry":{"dogstatsd_addr":"$(HOST_IP):8125"}}', container["args"])
            self.assertIn({"name": "HOST_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.hostIP"}}}, container["env"])
            self.assertEqual(json.loads(pod["metadata"]["annotations"]["quorate/extra-settings"]), script)

    def test_manifest_is_generated_from_the_chart(self) -> None:
        folder = ROOT / "config/container"
        self.assertEqual(run(folder / "generate-manifest"), (folder / "kubernetes.yaml").read_text())


class Released(Case):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        run("git", "-C", ROOT, "archive", f"--output={self.folder}/old.tar", f"{RELEASED_COMMIT}:config/helm")
        self.old = self.folder / "old"
        self.old.mkdir()
        run("tar", "-xf", self.folder / "old.tar", "-C", self.old)

    def test_values_give_the_same_objects(self) -> None:
        for values in (
            [],
            [CLIENTS, (HERE / "all-values.yaml").read_text()],
            [NO_SECRET_FILE, "global: {execProbes: true}"],
            ["server: {affinity: '', topologySpreadConstraints: '', resources: {requests: null}}"],
            ["server: {affinity: null, resources: null, replicas: 0, backup: {url: 's3://a/b', retain: 0}}"],
            ["server: {replicas: 1, annotations: {vault: '{{ with secret \"a\" }}{{ .Data.b }}{{ end }}'}}"],
            [CLIENTS, "client: {extraConfig: {retry_join: [a], limits: {kv_max_value_size: 10485760}}}"],
        ):
            with self.subTest(values=values):
                self.assertEqual(render(*values).objects(), render(*values, chart=self.old).objects())

    def test_reused_values_need_no_newer_key(self) -> None:
        """`helm upgrade --reuse-values` replaces the chart's defaults with those of the installed one."""
        mixed = self.folder / "mixed"
        run("cp", "-r", CHART, mixed)
        run("cp", self.old / "values.yaml", mixed)
        self.assertEqual(render(CLIENTS, INGRESS, chart=mixed).objects(), render(CLIENTS, INGRESS).objects())

    def test_parent_chart_may_have_global_values(self) -> None:
        parent = self.folder / "parent"
        (parent / "charts").mkdir(parents=True)
        (parent / "Chart.yaml").write_text("{apiVersion: v2, name: parent, version: 1.0.0}")
        run("cp", "-r", CHART, parent / "charts/quorate")
        self.assertEqual(render("global: {team: shop}", chart=parent).objects(), render().objects())


if __name__ == "__main__":
    unittest.main()
