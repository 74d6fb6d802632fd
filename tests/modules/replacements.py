"""Checks with the real providers that no plan destroys what cannot be rebuilt. Mocks show no replacements."""

import argparse
import os
import tempfile
import traceback
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from hosts import Failed, outside
from logins import SUBSCRIPTION, stand_in
from pages import check, inline
from states import Call, Outcome, Planner, State

Inputs = Mapping[str, object]

KEPT = "prevent_destroy"
# Its replacement changes nothing in a cloud.
FIXED = "module.agent.terraform_data.fixed"

GROUP = f"/subscriptions/{SUBSCRIPTION}/resourceGroups/network/providers"
IMAGE = f"{GROUP}/Microsoft.Compute/images/own"
SET = "azurerm_linux_virtual_machine_scale_set.agent"
TEMPLATES = frozenset(f'google_compute_instance_template.agent["{role}"]' for role in ("server", "client"))

# A change of every input that all modules have, and that running servers can follow.
COMMON: Inputs = {
    "package": {"url": "https://example.com/new.deb", "sha256": "1" * 64},
    "client_package": {"url": "https://example.com/old.deb", "sha256": "2" * 64},
    "ca_digest": "sha256:" + "1" * 64,
    "architecture": "arm64",
    "server_count": 5,
    "client_count": 2,
    "server_settings": 'log_level = "debug"',
    "client_waits_for_services": False,
    "disk_gib": 200,
    "backup_interval": "5m",
    "backup_retain": 10,
    "datacenter": "DC1",
}


@dataclass(frozen=True)
class Case:
    inputs: Inputs
    # What the plan must delete or replace. It may end nothing else.
    ends: frozenset[str] = frozenset()
    # If set, the plan must fail with these words.
    refusal: str = ""
    # Whether the last apply had `server_count = 0`.
    was_stopped: bool = False
    waits: bool = False


@dataclass(frozen=True)
class Cloud:
    page: str
    # What has to be refused one by one, so that no flag such as -target gets past the others.
    stores: list[str]
    cases: dict[str, Case]
    # In all plans, these take the place of the page's.
    inputs: Inputs = field(default_factory=dict)


CASES = {
    "depends_on": Case({}, waits=True),
    "name": Case({"name": "other"}, refusal=KEPT),
    "datacenter": Case({"datacenter": "dc2"}, refusal="from dc1 to dc2"),
    # This replacement gives the state that `stopped` describes.
    "no_servers": Case({"server_count": 0}, frozenset([FIXED])),
    "datacenter_after_the_servers": Case({"datacenter": "dc2"}, frozenset([FIXED]), was_stopped=True),
}

CLOUDS = {
    "aws": Cloud(
        "aws.md",
        ["aws_s3_bucket.backups", "aws_secretsmanager_secret.cluster"],
        {
            "other_inputs": Case(
                {
                    **COMMON,
                    "subnet_ids": ["subnet-1a", "subnet-1b", "subnet-1c"],
                    "image_id": "ami-0own",
                    "client_image_id": "ami-0web",
                    "server_instance_type": "m7i.xlarge",
                    "client_instance_type": "t3.large",
                    "client_max_count": 9,
                    "client_target_group_arns": ["arn:aws:elasticloadbalancing:eu-west-1:123456789012:targetgroup/web/1"],
                    "ssh_key_name": "other",
                }
            ),
            "vpc": Case({"subnet_ids": ["subnet-othera", "subnet-otherb", "subnet-otherc"]}, refusal="must all be in vpc-0main"),
        },
    ),
    "azure": Cloud(
        "azure.md",
        ["azurerm_resource_group.cluster", "azurerm_key_vault.cluster", "azurerm_storage_account.backups", "azurerm_storage_container.backups"],
        {
            "other_inputs": Case(
                {
                    **COMMON,
                    "subnet_id": f"{GROUP}/Microsoft.Network/virtualNetworks/main/subnets/second",
                    "server_instance_type": "Standard_D4ps_v5",
                    "client_instance_type": "Standard_D2ps_v5",
                    "client_backend_pool_ids": [f"{GROUP}/Microsoft.Network/loadBalancers/web/backendAddressPools/web"],
                    "ssh_public_key": "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI" + "A" * 43,
                    "zones": ["2", "3", "4"],
                    "server_disk_gib": 512,
                    "ssh_networks": ["10.1.0.0/24"],
                }
            ),
            # The plan does not know the id, as with an application of the same configuration.
            "application": Case(
                {"application": {"client_id": "${terraform_data.pending.id}"}},
                frozenset(f"azuread_{kind}.cluster[0]" for kind in ("application_registration", "application_identifier_uri", "service_principal")),
            ),
            "location": Case({"location": "northeurope"}, refusal=KEPT),
            "image": Case({"image_id": IMAGE}, refusal="from stock Debian to an image_id"),
            # azurerm 4.81 plans an update of the sets instead.
            "image_after_the_servers": Case(
                {"image_id": IMAGE},
                frozenset([FIXED, *(f"module.{role}.{kind}" for role in ("server", "client") for kind in (SET, "azurerm_monitor_autoscale_setting.size[0]"))]),
                was_stopped=True,
            ),
        },
        # The default comes from a data source.
        {"secret_officer_id": None},
    ),
    "gcp": Cloud(
        "google-cloud.md",
        ["google_storage_bucket.backups", "google_secret_manager_secret.cluster"],
        {
            # A new template starts a rolling update.
            "other_inputs": Case(
                {
                    **COMMON,
                    "subnet_id": "projects/shop-prod/regions/europe-west4/subnetworks/second",
                    "zones": ["europe-west4-a", "europe-west4-b", "europe-west4-c"],
                    "server_instance_type": "c4a-standard-4",
                    "client_instance_type": "c4a-standard-2",
                    "ssh_networks": ["10.1.0.0/24"],
                },
                TEMPLATES,
            ),
            "datacenter_after_the_servers": Case({"datacenter": "dc2"}, TEMPLATES | {FIXED}, was_stopped=True),
            "project": Case({"project": "shop-test"}, refusal=KEPT),
            "region": Case({"subnet_id": "projects/shop-prod/regions/europe-west1/subnetworks/agents"}, refusal=KEPT),
            "network": Case({"subnet_id": "projects/shop-prod/regions/europe-west4/subnetworks/other"}, refusal="The network would change"),
        },
    ),
}


def stopped(state: State) -> State:
    """What the module remembers after an apply with `server_count = 0`."""
    values = state[FIXED]["values"]
    return state | {FIXED: state[FIXED] | {"values": values | {"triggers_replace": values["input"]}}}


def check_cases(name: str, planner: Planner, state: State, cases: Mapping[str, Case]) -> None:
    planner.configure({title: Call(stopped(state) if case.was_stopped else state, case.inputs, case.waits) for title, case in cases.items()})
    for title, outcome in planner.plan().items():
        case = cases[title]
        if case.refusal:
            check(f"{name}: {title} is refused", any(case.refusal in error for error in outcome.errors), outcome)
        else:
            check(f"{name}: {title} ends only what it has to", outcome == Outcome(set(case.ends), []), outcome)


def check_cloud(name: str, planner: Planner) -> None:
    cloud = CLOUDS[name]
    released = planner.install(cloud.inputs)
    planner.upgrade()
    state, outcome = planner.apply(Call(released, {}))
    # The boot script has changed, so Google's module gets new templates, which start a rolling update.
    check(f"{name}: the upgrade from the last release ends nothing but templates", outcome.ended <= TEMPLATES, outcome)

    # A plan that fails does not list its changes.
    for fails in (False, True):
        check_cases(name, planner, state, {title: case for title, case in (CASES | cloud.cases).items() if bool(case.refusal) == fails})

    # A refusal hides those that would follow it, so each store gets a state of its own.
    planner.configure({f"store{number}": Call({store: state[store]}, {}) for number, store in enumerate(cloud.stores)})
    for store, outcome in zip(cloud.stores, planner.plan("-destroy").values(), strict=True):
        check(f"{name}: destroy keeps {store}", any(KEPT in error and store in error for error in outcome.errors), outcome)

    planner.configure({"quorate": Call(state, {})})
    planner.run(inline(cloud.page, "tofu state rm"))
    outcome = planner.plan("-destroy")["quorate"]
    left = {address for address in state if address in cloud.stores or address.endswith(".backups")}
    check(f"{name}: after the page's command, destroy ends all but the stores", outcome == Outcome(set(state) - left, []), outcome)


def main() -> int:
    parser = argparse.ArgumentParser("tests/modules/check-plans", description=__doc__)
    parser.add_argument("clouds", nargs="*", choices=CLOUDS)
    names = parser.parse_args().clouds or list(CLOUDS)
    os.unshare(os.CLONE_NEWNET)
    outside("ip", "link", "set", "lo", "up")
    with tempfile.TemporaryDirectory() as folder, stand_in() as variables, ThreadPoolExecutor() as pool:
        # Nothing else is inherited, so that no provider finds the developer's own login.
        variables |= {name: value for name, value in os.environ.items() if name in ("PATH", "GOGC")}

        def passes(name: str) -> bool:
            try:
                check_cloud(name, Planner(Path(folder, name), name, CLOUDS[name].page, variables))
            except Failed:
                print(traceback.format_exc(), flush=True)
                return False
            return True

        failed = [name for name, passed in zip(names, pool.map(passes, names), strict=True) if not passed]
    print(f"FAILED: {' '.join(failed)}" if failed else "all plans passed")
    return int(bool(failed))


raise SystemExit(main())
