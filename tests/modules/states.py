"""Runs the real providers' plans without a cloud, and writes the state that an apply would leave.

Many cases share one plan, each as a call of the module with its own copy of the state, because a provider takes
seconds to start.
"""

import json
import re
import shutil
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from hosts import Failed, outside
from pages import ROOT
from plans import TESTS, Values, Workspace, resources_of

RELEASED = (ROOT / "tests/released/commit").read_text().strip()
# The page's own are abbreviated.
DIGESTS = {
    "ca_digest": "sha256:" + "0" * 64,
    "package": {"url": "https://example.com/quorate.deb", "sha256": "0" * 64},
}

# Resources of one call of the module, as `tofu show` lists them, by their address within that call.
State = dict[str, Values]


@dataclass(frozen=True)
class Call:
    """The page's example with other inputs, over a state."""

    state: State
    inputs: Mapping[str, object]
    # Whether the call has `depends_on` for a resource with a pending change, which defers the module's data sources.
    waits: bool = False


@dataclass(frozen=True)
class Outcome:
    # The addresses that the plan deletes or replaces.
    ended: set[str]
    errors: list[str]


def filled(planned: Any, unknown: Any, known: Any) -> Any:
    """A planned value, whose unknown parts are taken from `known`."""
    if unknown is True:
        return known
    if isinstance(unknown, dict) and unknown:
        return {key: filled(planned.get(key), unknown.get(key), (known or {}).get(key)) for key in planned | unknown}
    if isinstance(unknown, list) and unknown:
        return [filled(item, unknown[index], known[index] if index < len(known or []) else None) for index, item in enumerate(planned)]
    return planned


def stored(call: str, resource: Values) -> Values:
    """A resource in the format of the state file."""
    values = resource["values"]
    if resource["type"] == "terraform_data":
        # These attributes take any type, so the file names it.
        for key in ("input", "output", "triggers_replace"):
            if (value := values.get(key)) is not None:
                kind = "string" if isinstance(value, str) else ["object", dict.fromkeys(value, "string")]
                values = values | {key: {"value": value, "type": kind}}
    instance = {"schema_version": resource["schema_version"], "attributes": values}
    return {
        "module": resource["module_address"].replace("module.quorate", f"module.{call}"),
        "provider": f'provider["{resource["provider_name"]}"]',
        "instances": [instance | ({"index_key": resource["index"]} if "index" in resource else {})],
        **{key: resource[key] for key in ("mode", "type", "name")},
    }


class Planner:
    def __init__(self, folder: Path, module: str, page: str, variables: Mapping[str, str]) -> None:
        """It begins with the modules of the last release. `variables` is the whole environment of the providers."""
        (folder / "released").mkdir(parents=True)
        outside("git", "-C", ROOT, "archive", f"--output={folder}/released.tar", f"{RELEASED}:config/opentofu")
        outside("tar", "-xf", folder / "released.tar", "-C", folder / "released")
        self.workspace = Workspace(folder, module, page, folder / "released")
        self.folder = folder
        self.inputs: dict[str, object] = dict(DIGESTS)
        self.variables = {**variables, "HOME": str(folder)}

    def install(self, inputs: Mapping[str, object]) -> State:
        """The page's example with the last release, and with inputs that all later calls keep. Mocks invent what only a cloud knows."""
        self.inputs |= inputs
        mocked = {one["address"]: one["values"] for one in self.workspace.apply(self.inputs).resources}
        (self.folder / "main.tftest.hcl").unlink()
        # Otherwise each command hashes the providers, which have hundreds of megabytes.
        lock = self.folder / ".terraform.lock.hcl"
        lock.write_text(re.sub(r"hashes = \[.*?\]", "", lock.read_text(), flags=re.DOTALL))
        return self.apply(Call({}, {}), mocked)[0]

    def upgrade(self) -> None:
        module = self.workspace.module
        shutil.rmtree(module.parent)
        shutil.copytree(ROOT / "config/opentofu", module.parent)
        # The other overrides would turn off what is under test.
        for file in (TESTS / module.name).glob("versions_override.tf"):
            shutil.copy(file, module)

    def run(self, line: str) -> str:
        ended = subprocess.run(["bash", "-ec", line], cwd=self.folder, env=self.variables, capture_output=True, text=True, check=False)
        # With -json, the output has the errors.
        if ended.returncode != 0 and '"@level":"error"' not in ended.stdout:
            raise Failed(f"{line}\n{ended.stdout}{ended.stderr}")
        return ended.stdout

    def configure(self, calls: Mapping[str, Call]) -> None:
        text = self.workspace.example({}).partition('module "quorate"')[0] + 'resource "terraform_data" "pending" {}\n'
        for name, call in calls.items():
            body = self.workspace.example({**self.inputs, **call.inputs}).partition('module "quorate" {')[2].partition("\n}\n")[0]
            text += f'module "{name}" {{{body}\n{"depends_on = [terraform_data.pending]" if call.waits else ""}\n}}\n'
        (self.folder / "main.tf").write_text(text)
        resources = [stored(name, resource) for name, call in calls.items() for resource in call.state.values()]
        (self.folder / "terraform.tfstate").write_text(json.dumps({"version": 4, "serial": 1, "lineage": "test", "resources": resources}))
        self.run("tofu get")

    def plan(self, flags: str = "") -> dict[str, Outcome]:
        """What the plan does to each call."""
        outcomes = {name: Outcome(set(), []) for name in re.findall(r'^module "(\w+)"', (self.folder / "main.tf").read_text(), re.MULTILINE)}
        for message in map(json.loads, self.run(f"tofu plan -refresh=false -json {flags}").splitlines()):
            if message["type"] == "planned_change" and message["change"]["action"] in ("delete", "replace"):
                _, call, address = message["change"]["resource"]["addr"].split(".", 2)
                outcomes[call].ended.add(address)
            elif message["@level"] == "error":
                error = message["diagnostic"]
                text = f"{error.get('address', '')} {error['summary']}: {error['detail']}"
                # The error of a condition does not name its call, so all calls get it.
                for call in re.findall(r"module\.(\w+)\.", text)[:1] or outcomes:
                    outcomes[call].errors.append(text)
        return outcomes

    def apply(self, call: Call, invented: Mapping[str, Values] | None = None) -> tuple[State, Outcome]:
        self.configure({"quorate": call})
        outcome = self.plan("-out=plan")["quorate"]
        if outcome.errors:
            raise Failed("\n".join(outcome.errors))
        plan = json.loads(self.run("tofu show -json plan"))
        planned = resources_of(plan["planned_values"]["root_module"])
        versions = {resource["address"]: resource["schema_version"] for resource in planned}
        state = {}
        for resource in plan["resource_changes"]:
            address, change = resource["address"], resource["change"]
            if resource["mode"] == "managed" and "module_address" in resource and change["after"]:
                known = change["before"] or (invented or {}).get(address) or {"id": "new", "output": change["after"].get("input")}
                values = filled(change["after"], change["after_unknown"], known)
                state[address.removeprefix("module.quorate.")] = resource | {"values": values, "schema_version": versions[address]}
        return state, outcome
