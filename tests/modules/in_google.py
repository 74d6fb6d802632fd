"""Google Cloud as its references describe it: the metadata server, Compute Engine, Secret Manager and Cloud Storage.

A call needs the scope `cloud-platform`, and one of the plan's role bindings.
"""

import base64
import json
import re

from objects import refusal
from plans import Values
from region import Group, Machine, Region, in_parallel
from serving import Reply, Request, as_json

TEMPLATE = "google_compute_instance_template"
ZONES = ["europe-west4-a", "europe-west4-b", "europe-west4-c"]
ISSUER = "https://accounts.google.com"
PROBES = {"35.191.0.0/16", "130.211.0.0/22"}

# Google's images have no cloud-init. A unit of the guest environment runs the script at every boot.
STARTUP_UNIT = """
[Unit]
After=network-online.target

[Service]
Type=oneshot
ExecStart=curl -fsS -H "Metadata-Flavor: Google" -o /run/startup-script metadata.google.internal/computeMetadata/v1/instance/attributes/startup-script
ExecStart=sh /run/startup-script
RemainAfterExit=yes
KillMode=process
StandardOutput=append:/var/log/console
"""


def error(status: int, reason: str) -> Reply:
    return as_json({"error": {"code": status, "message": reason, "errors": [{"reason": reason}]}}, status)


def instance_id(machine: Machine) -> str:
    return str(machine.id.int >> 65)


class Google(Region):
    module = "gcp"
    page = "google-cloud.md"

    def host_names(self) -> list[str]:
        return ["accounts.google.com", *(f"{service}.googleapis.com" for service in ("www", "compute", "secretmanager", "storage"))]

    def project(self) -> str:
        return str(self.plan.one(TEMPLATE, "server")["project"])

    def account(self, role: str) -> Values:
        account: Values = self.plan.one(TEMPLATE, role)["service_account"][0]
        return account

    def group(self, role: str) -> Group:
        group, template = self.plan.one("google_compute_region_instance_group_manager", role), self.plan.one(TEMPLATE, role)
        (policy,) = group["update_policy"]
        port = self.plan.one("google_compute_health_check")["tcp_health_check"][0]["port"]
        return Group(
            role=role,
            name=group["base_instance_name"],
            size=group["target_size"],
            script=template["metadata"]["startup-script"],
            version=json.dumps([template["metadata"], template["disk"]]) if policy["type"] == "PROACTIVE" else "",
            surge=policy["max_surge_fixed"],
            unavailable=len(ZONES) if policy["max_unavailable_fixed"] is None else policy["max_unavailable_fixed"],
            notice=0,
            port=port if group["auto_healing_policies"] else None,
        )

    def host_name(self, group: Group, number: int) -> str:
        return f"{group.name}-{number:04}"

    def new_disk(self, machine: Machine) -> None:
        own = {
            "/etc/systemd/resolved.conf.d/gce-resolved.conf": "[Resolve]\nDNS=169.254.169.254\nDomains=~local\n",
            "/etc/systemd/system/google-startup-scripts.service": STARTUP_UNIT,
            "/etc/systemd/system/multi-user.target.d/google.conf": "[Unit]\nWants=google-startup-scripts.service\n",
        }
        machine.host.new_disk(files=self.files(machine) | own)

    def console(self, machine: Machine) -> str:
        return machine.host.attempt("cat /var/log/console").output

    def counts(self, machine: Machine) -> bool:
        email = self.account(machine.group.role)["email"]
        rules = [one for one in self.plan.all("google_compute_firewall") if PROBES <= set(one["source_ranges"] or [])]
        ports = [port for rule in rules if email in rule["target_service_accounts"] for port in rule["allow"][0]["ports"]]
        return machine.group.port is None or (str(machine.group.port) in ports and super().counts(machine))

    def replace_lost(self, group: Group, lost: list[Machine]) -> None:
        """A repair keeps the name."""
        in_parallel(self.boot_new_disk, [self.add(group, one.name, one.zone, f"10.0.1.{next(self.numbers)}") for one in lost])

    def metadata(self, machine: Machine, request: Request) -> Reply | None:
        if request.headers["Metadata-Flavor"] != "Google":
            return self.surprise(request, Reply(403))
        email = self.account(machine.group.role)["email"]
        pages = {
            "project/project-id": self.project(),
            "instance/id": instance_id(machine),
            "instance/name": machine.name,
            "instance/zone": f"projects/1/zones/{ZONES[machine.zone]}",
            "instance/preempted": "FALSE",
            "instance/maintenance-event": "NONE",
            "instance/attributes/startup-script": machine.group.script,
            "instance/service-accounts/default/token": json.dumps({"access_token": machine.group.role, "expires_in": 3600, "token_type": "Bearer"}),
        }
        if "audience" in request.query:
            instance = {"project_id": self.project(), "instance_id": instance_id(machine), "instance_name": machine.name}
            claims = {"iss": ISSUER, "aud": request.query["audience"], "sub": "1", "email": email, "email_verified": True}
            pages["instance/service-accounts/default/identity"] = self.signer.token({"google": {"compute_engine": instance}, **claims})
        page = pages.get(request.path.removeprefix("/computeMetadata/v1/"))
        return None if page is None else Reply(200, page, {"Metadata-Flavor": "Google"})

    def roles(self, request: Request, binding: str) -> list[str]:
        account = self.account(request.headers["Authorization"].removeprefix("Bearer "))
        if not any(scope.endswith("cloud-platform") for scope in account["scopes"]):
            return []
        return [one["role"] for one in self.plan.all(binding) if one["member"] == f"serviceAccount:{account['email']}"]

    def api(self, request: Request) -> Reply | None:
        match request.host.split(".")[0]:
            case "accounts":
                return as_json({"issuer": ISSUER, "jwks_uri": "https://www.googleapis.com/oauth2/v3/certs"})
            case "www":
                return as_json(self.signer.key_set)
            case "secretmanager":
                if "roles/secretmanager.secretAccessor" not in self.roles(request, "google_secret_manager_secret_iam_member"):
                    return self.surprise(request, error(403, "forbidden"))
                if self.secret and request.path == f"/v1/{self.plan.one('google_secret_manager_secret')['id']}/versions/latest:access":
                    return as_json({"payload": {"data": base64.b64encode(self.secret.encode()).decode()}})
                return error(404, "notFound")
            case "storage":
                if "roles/storage.objectUser" not in self.roles(request, "google_storage_bucket_iam_member"):
                    return self.surprise(request, refusal(403, "AccessDenied"))
                bucket, _, name = request.path.strip("/").partition("/")
                return self.bucket.answer_s3(request, name) if bucket == self.plan.one("google_storage_bucket")["name"] else None
        return self.compute(request)

    def compute(self, request: Request) -> Reply | None:
        match request.path.removeprefix(f"/compute/v1/projects/{self.project()}/").split("/"):
            case ["zones"]:
                permission, reply = "compute.zones.list", as_json({"items": [{"name": zone} for zone in [*ZONES, "us-east1-b"]]})
            case ["zones", zone, "instances"]:
                ((key, value),) = re.findall(r'^labels\.(\S+)="(.*)"$', request.query["filter"])
                items = [one for one in self.instances(zone) if one["labels"].get(key) == value]
                permission, reply = "compute.instances.list", as_json({"kind": "compute#instanceList", "items": items})
            case ["zones", zone, "instances", name]:
                found = (as_json(one) for one in self.instances(zone) if one["name"] == name)
                permission, reply = "compute.instances.get", next(found, error(404, "notFound"))
            case _:
                return None
        role = self.plan.one("google_project_iam_custom_role")
        if role["name"] in self.roles(request, "google_project_iam_member") and permission in role["permissions"]:
            return reply
        return self.surprise(request, error(403, "forbidden"))

    def instances(self, zone: str) -> list[Values]:
        return [
            {
                "id": instance_id(machine),
                "name": machine.name,
                "status": "STOPPING" if machine.end else "RUNNING",
                "labels": self.plan.one(TEMPLATE, machine.group.role)["labels"] or {},
                "networkInterfaces": [{"networkIP": machine.host.address}],
            }
            for machine in self.running()
            if ZONES[machine.zone] == zone
        ]
