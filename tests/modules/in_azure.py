"""Azure as its REST references describe it: the metadata service, Entra ID, uniform scale sets, Key Vault and Blob Storage.

A call needs a token for its service, and one of the plan's role assignments.
"""

import base64
import json
from email.utils import formatdate
from urllib.parse import urlsplit

from objects import refusal
from plans import Values
from region import Group, Machine, Region
from serving import Reply, Request, as_json

SET = "azurerm_linux_virtual_machine_scale_set"
MANAGER = "management.azure.com"
LOGIN = "login.microsoftonline.com"
# The issuer of tokens in version 1.
OLD_LOGIN = "sts.windows.net"


def error(status: int, code: str) -> Reply:
    return as_json({"error": {"code": code, "message": code}}, status)


def instance_id(machine: Machine) -> int:
    return int(machine.name[-6:])


def vm_name(machine: Machine) -> str:
    return f"{machine.group.name}_{instance_id(machine)}"


class Azure(Region):
    module = "azure"
    page = "azure.md"
    reimages = True

    def host_names(self) -> list[str]:
        return [MANAGER, LOGIN, OLD_LOGIN, self.vault_host(), self.storage_host(), "metadata.azure.com"]

    def vault_host(self) -> str:
        return urlsplit(str(self.plan.one("azurerm_key_vault")["vault_uri"])).netloc

    def storage_host(self) -> str:
        return f"{self.plan.one('azurerm_storage_account')['name']}.blob.core.windows.net"

    def account(self) -> Values:
        return self.plan.one("azurerm_client_config")

    def issuer(self) -> str:
        return f"https://{LOGIN}/{self.account()['tenant_id']}/v2.0"

    def group(self, role: str) -> Group:
        values = self.plan.one(SET, role)
        size, (health,), (policy,) = values["instances"], values["extension"], values["rolling_upgrade_policy"]
        batch = max(1, size * policy["max_batch_instance_percent"] // 100) if values["upgrade_mode"] == "Rolling" else size
        surge = batch if policy["maximum_surge_instances_enabled"] else 0
        notices = [one["timeout"] for one in values["termination_notification"] if one["enabled"]]
        minimum = self.plan.one("azurerm_monitor_autoscale_setting", role)["profile"][0]["capacity"][0]["minimum"]
        return Group(
            role=role,
            name=values["name"],
            size=size,
            script=base64.b64decode(values["custom_data"]).decode(),
            # New custom data alone is not known to start an upgrade.
            version=json.dumps([values["source_image_id"], values["source_image_reference"], health]),
            surge=surge,
            unavailable=batch - surge,
            notice=60 * int(notices[0].strip("PTM")) if notices else 0,
            keeps_size=minimum == size,
            port=json.loads(health["settings"])["port"],
        )

    def host_name(self, group: Group, number: int) -> str:
        return f"{group.name}{number:06}"

    def set_id(self, group: Group) -> str:
        return f"{self.plan.one('azurerm_resource_group')['id']}/providers/Microsoft.Compute/virtualMachineScaleSets/{group.name}"

    def vm_id(self, machine: Machine) -> str:
        return f"{self.set_id(machine.group)}/virtualMachines/{instance_id(machine)}"

    def metadata(self, machine: Machine, request: Request) -> Reply | None:
        if request.headers["Metadata"] != "true" or "api-version" not in request.query:
            return self.surprise(request, as_json({"error": "Bad request"}, 400))
        own = {"vmId": str(machine.id), "subscriptionId": self.account()["subscription_id"]}
        match request.path:
            case "/metadata/instance/compute":
                place = {"location": "westeurope", "zone": str(machine.zone + 1), "vmScaleSetName": machine.group.name}
                return as_json({"name": vm_name(machine), "resourceId": self.vm_id(machine), **place, **own})
            case "/metadata/attested/document":
                return as_json({"encoding": "pkcs7", "signature": self.signer.document({"nonce": request.query["nonce"], **own})})
            case "/metadata/scheduledevents":
                # A machine gets the events of its whole set.
                ending = {vm_name(one): one.end for one in self.running(machine.group.role) if one.end}
                event = {"EventType": "Terminate", "EventStatus": "Scheduled", "ResourceType": "VirtualMachine"}
                events = [{"Resources": [name], "NotBefore": formatdate(end, usegmt=True), **event} for name, end in ending.items()]
                return as_json({"DocumentIncarnation": len(events), "Events": events})
            case "/metadata/identity/oauth2/token":
                return self.token(machine, request)
        return None

    def token(self, machine: Machine, request: Request) -> Reply:
        (attached,) = self.plan.one(SET, machine.group.role)["identity"][0]["identity_ids"]
        identity = next(one for one in self.plan.all("azurerm_user_assigned_identity") if one["id"] == attached)
        if request.query.get("client_id") not in (None, identity["client_id"]):
            return self.surprise(request, as_json({"error": "invalid_request", "error_description": "Identity not found"}, 400))
        resource = request.query["resource"].rstrip("/")
        token = f"{resource}~{identity['principal_id']}"
        if resource.startswith("api://"):
            application = self.plan.one("azuread_service_principal")["client_id"]
            if resource != self.plan.one("azuread_application_identifier_uri")["identifier_uri"]:
                return self.surprise(request, as_json({"error": "invalid_resource"}, 400))
            claims = {"iss": self.issuer(), "aud": application, "tid": self.account()["tenant_id"]}
            token = self.signer.token({"oid": identity["principal_id"], "sub": identity["principal_id"], **claims})
        return as_json({"access_token": token, "expires_in": "86400", "resource": resource, "token_type": "Bearer"})

    def allows(self, request: Request, resource: str, role: str, scope: str) -> bool:
        assignments = [one for one in self.plan.all("azurerm_role_assignment") if one["role_definition_name"] == role]
        principals = [one["principal_id"] for one in assignments if scope.startswith(one["scope"])]
        return request.headers["Authorization"] in [f"Bearer {resource}~{principal}" for principal in principals]

    def api(self, request: Request) -> Reply | None:
        if request.host in (LOGIN, OLD_LOGIN):
            issuer = self.issuer() if request.host == LOGIN else f"https://{OLD_LOGIN}/{self.account()['tenant_id']}/"
            keys = {"issuer": issuer, "jwks_uri": f"https://{LOGIN}/keys"}
            return as_json(self.signer.key_set if request.path == "/keys" else keys)
        if request.host == self.vault_host():
            if not self.allows(request, "https://vault.azure.net", "Key Vault Secrets User", self.plan.one("azurerm_key_vault")["id"]):
                return self.surprise(request, error(403, "Forbidden"))
            return as_json({"value": self.secret}) if self.secret and request.path == "/secrets/cluster" else error(404, "SecretNotFound")
        if request.host == self.storage_host():
            account = self.plan.one("azurerm_storage_account")["id"]
            if not self.allows(request, "https://storage.azure.com", "Storage Blob Data Contributor", account):
                return self.surprise(request, refusal(403, "AuthorizationPermissionMismatch"))
            container, _, name = request.path.strip("/").partition("/")
            return self.bucket.answer_azure(request, name) if container == self.plan.one("azurerm_storage_container")["name"] else None
        if not self.allows(request, f"https://{MANAGER}", "Reader", request.path):
            return self.surprise(request, error(403, "AuthorizationFailed"))
        return self.resource_manager(request.path)

    def resource_manager(self, path: str) -> Reply | None:
        for group in map(self.group, ("server", "client")):
            members, below = self.running(group.role), path.removeprefix(self.set_id(group))
            if below == "":
                return as_json({"id": path, "name": group.name, "location": "westeurope", "properties": {"orchestrationMode": "Uniform"}})
            if below == "/networkInterfaces":
                return as_json({"value": [self.interface(one) for one in members]})
            if below == "/virtualMachines":
                return as_json({"value": [self.vm(one) for one in members]})
            if below.startswith("/virtualMachines/"):
                return next((as_json(self.vm(one)) for one in members if self.vm_id(one) == path), error(404, "NotFound"))
        return None

    def vm(self, machine: Machine) -> Values:
        properties = {"vmId": str(machine.id), "instanceView": {"statuses": [{"code": "PowerState/running"}]}}
        place = {"location": "westeurope", "zones": [str(machine.zone + 1)]}
        return {"id": self.vm_id(machine), "name": vm_name(machine), "properties": properties, **place}

    def interface(self, machine: Machine) -> Values:
        own = f"{self.vm_id(machine)}/networkInterfaces/primary"
        address = {"id": f"{own}/ipConfigurations/primary", "properties": {"privateIPAddress": machine.host.address}}
        return {"id": own, "properties": {"primary": True, "virtualMachine": {"id": self.vm_id(machine)}, "ipConfigurations": [address]}}
