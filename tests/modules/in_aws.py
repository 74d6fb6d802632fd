"""AWS as its API references describe it: the metadata service, EC2, Auto Scaling, STS, Secrets Manager and S3.

A call needs the plan's permission for its action and resource. Conditions and signatures are not checked.
"""

import base64
import json
import math
import re
from fnmatch import fnmatchcase
from pathlib import Path
from urllib.parse import parse_qsl

from hosts import Network
from objects import refusal
from plans import Plan, Values
from region import Group, Machine, Region
from serving import Reply, Request, as_json

ACCOUNT = "123456789012"
REGION = "eu-west-1"
SESSION = "session"
S3_ACTIONS = {"GET": "s3:GetObject", "HEAD": "s3:GetObject", "PUT": "s3:PutObject", "POST": "s3:PutObject", "DELETE": "s3:DeleteObject"}


def instance_id(machine: Machine) -> str:
    return f"i-{machine.id.hex[:17]}"


def zone(machine: Machine) -> str:
    return REGION + "abc"[machine.zone]


def hook(group: Values, transition: str) -> Values | None:
    hooks = [one for one in group["initial_lifecycle_hook"] if one["lifecycle_transition"].endswith(transition)]
    return hooks[0] if hooks else None


def result(action: str, content: str = "") -> Reply:
    return Reply(200, f"<{action}Response><{action}Result>{content}</{action}Result></{action}Response>")


class Aws(Region):
    module = "aws"
    page = "aws.md"
    packages = ("awscli",)

    def __init__(self, network: Network, plan: Plan, package: Path) -> None:
        self.in_service: set[str] = set()
        super().__init__(network, plan, package)

    def host_names(self) -> list[str]:
        return [f"{service}.{REGION}.amazonaws.com" for service in ("ec2", "autoscaling", "sts", "secretsmanager", "s3")]

    def group(self, role: str) -> Group:
        group, template = self.plan.one("aws_autoscaling_group", role), self.plan.one("aws_launch_template", role)
        size, policy = group["desired_capacity"], group["instance_refresh"][0]["preferences"][0]
        leave = hook(group, "TERMINATING")
        return Group(
            role=role,
            name=group["name"],
            size=size,
            script=base64.b64decode(template["user_data"]).decode(),
            version=template["image_id"] + template["user_data"],
            surge=math.ceil(size * policy["max_healthy_percentage"] / 100) - size,
            unavailable=size - math.ceil(size * policy["min_healthy_percentage"] / 100),
            notice=leave["heartbeat_timeout"] if leave else 0,
        )

    def host_name(self, group: Group, number: int) -> str:
        return f"ip-10-0-1-{number}"

    def launch_hook(self, machine: Machine) -> Values | None:
        return hook(self.plan.one("aws_autoscaling_group", machine.group.role), "LAUNCHING")

    def counts(self, machine: Machine) -> bool:
        return self.launch_hook(machine) is None or instance_id(machine) in self.in_service

    def role(self, machine: Machine) -> str:
        profile = self.plan.one("aws_launch_template", machine.group.role)["iam_instance_profile"][0]["name"]
        return next(str(one["role"]) for one in self.plan.all("aws_iam_instance_profile") if one["name"] == profile)

    def metadata(self, machine: Machine, request: Request) -> Reply | None:
        if (request.method, request.path) == ("PUT", "/latest/api/token"):
            lifetime = "X-aws-ec2-metadata-token-ttl-seconds"
            return Reply(200, SESSION, {lifetime: request.headers[lifetime]})
        if request.headers["X-aws-ec2-metadata-token"] != SESSION:
            return Reply(401)
        key = {"AccessKeyId": instance_id(machine), "SecretAccessKey": "x", "Token": "x", "Expiration": "2100-01-01T00:00:00Z"}
        pages = {
            "meta-data/instance-id": instance_id(machine),
            "meta-data/local-ipv4": machine.host.address,
            "meta-data/placement/region": REGION,
            "meta-data/placement/availability-zone": zone(machine),
            "meta-data/iam/security-credentials": self.role(machine),
            f"meta-data/iam/security-credentials/{self.role(machine)}": json.dumps({"Code": "Success", **key}),
            "meta-data/autoscaling/target-lifecycle-state": "Terminated" if machine.end else "InService",
            "meta-data/events/maintenance/scheduled": "[]",
            "dynamic/instance-identity/document": json.dumps({"accountId": ACCOUNT, "region": REGION}),
        }
        page = pages.get(request.path.removeprefix("/latest/").rstrip("/"))
        return Reply(404) if page is None else Reply(200, page)

    def allows(self, machine: Machine, action: str, resource: str) -> bool:
        policies = [json.loads(one["policy"]) for one in self.plan.all("aws_iam_role_policy") if one["role"] == self.role(machine)]
        statements = [statement for policy in policies for statement in policy["Statement"]]
        return any(action in one["Action"] and fnmatchcase(resource, one["Resource"]) for one in statements)

    def api(self, request: Request) -> Reply | None:
        if "Authorization" not in request.headers:
            return refusal(403, "MissingAuthenticationToken")
        (key,) = re.findall(r"Credential=([^/]+)/", request.headers["Authorization"])
        caller = next(one for one in self.machines if instance_id(one) == key)
        service = request.host.split(".")[0]
        if service == "s3":
            name = request.path.strip("/").partition("/")[2]
            if not self.allows(caller, S3_ACTIONS[request.method] if name else "s3:ListBucket", f"arn:aws:s3:::{request.path.strip('/')}"):
                return self.surprise(request, refusal(403, "AccessDenied"))
            return self.bucket.answer_s3(request, name)
        if service == "secretsmanager":
            if not self.allows(caller, "secretsmanager:GetSecretValue", json.loads(request.body)["SecretId"]):
                return self.surprise(request, as_json({"__type": "AccessDeniedException"}, 400))
            missing = {"__type": "ResourceNotFoundException", "Message": "The secret has no value with the label AWSCURRENT."}
            return as_json({"SecretString": self.secret}) if self.secret else as_json(missing, 400)

        form = dict(parse_qsl(request.body.decode()))
        action = form["Action"]
        if action == "GetCallerIdentity":
            arn = f"arn:aws:sts::{ACCOUNT}:assumed-role/{self.role(caller)}/{key}"
            return result(action, f"<Arn>{arn}</Arn><UserId>AROA:{key}</UserId><Account>{ACCOUNT}</Account>")
        group = f"arn:aws:autoscaling:{REGION}:{ACCOUNT}:autoScalingGroup:1:autoScalingGroupName/{form.get('AutoScalingGroupName')}"
        if not self.allows(caller, f"{service}:{action}", group):
            return self.surprise(request, refusal(403, "AccessDenied"))
        if action == "DescribeInstances":
            return self.describe_instances(form)
        if action == "DescribeAutoScalingGroups":
            # No machine hangs here, so the list need not have any.
            return result(action, "<AutoScalingGroups><member><SuspendedProcesses/><Instances/></member></AutoScalingGroups>")
        if action == "CompleteLifecycleAction" and form["LifecycleHookName"] == (self.launch_hook(caller) or {}).get("name"):
            self.in_service.add(form["InstanceId"])
            return result(action)
        return None

    def describe_instances(self, form: dict[str, str]) -> Reply:
        prefixes = [key.removesuffix("Name") for key in form if re.fullmatch(r"Filter\.\d+\.Name", key)]
        filters = {form[f"{prefix}Name"]: [form[key] for key in form if key.startswith(f"{prefix}Value.")] for prefix in prefixes}
        items = []
        for machine in self.machines:
            state = "terminated" if machine.is_deleted else "running"
            tags = {tag["key"]: tag["value"] for tag in self.plan.one("aws_autoscaling_group", machine.group.role)["tag"]}
            fields = {"instance-id": instance_id(machine), "instance-state-name": state} | {f"tag:{key}": tags[key] for key in tags}
            if all(fields.get(name) in values for name, values in filters.items()):
                address = "" if machine.is_deleted else f"<privateIpAddress>{machine.host.address}</privateIpAddress>"
                tag_set = "".join(f"<item><key>{key}</key><value>{value}</value></item>" for key, value in tags.items())
                items.append(
                    f"<item><ownerId>{ACCOUNT}</ownerId><instancesSet><item><instanceId>{instance_id(machine)}</instanceId>{address}"
                    f"<instanceState><name>{state}</name></instanceState><tagSet>{tag_set}</tagSet>"
                    f"<placement><availabilityZone>{zone(machine)}</availabilityZone></placement></item></instancesSet></item>"
                )
        return Reply(200, f"<DescribeInstancesResponse><reservationSet>{''.join(items)}</reservationSet></DescribeInstancesResponse>")
