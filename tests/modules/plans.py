"""Applies a module with `tofu test`, whose mocks have the real providers' schemas, and reads what it has created."""

import json
import re
import shutil
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from hosts import Failed, outside
from pages import ROOT, block, check

Values = dict[str, Any]

# The tests of each module, which begin with its mocks.
TESTS = Path(__file__).parent / "tofu"


@dataclass(frozen=True)
class Plan:
    resources: list[Values]

    def all(self, kind: str) -> list[Values]:
        return [resource["values"] for resource in self.resources if resource["type"] == kind]

    def one(self, kind: str, role: str | None = None) -> Values:
        """The only resource of a kind, or the one for the role `server` or `client`."""
        found = [one for one in self.resources if one["type"] == kind and (role is None or role in re.findall(r"\w+", one["address"]))]
        if len(found) != 1:
            raise Failed(f"the plan has {len(found)} of {kind} for {role}")
        values: Values = found[0]["values"]
        return values


def resources_of(module: Values) -> list[Values]:
    return [*module.get("resources", []), *(one for child in module.get("child_modules", []) for one in resources_of(child))]


class Workspace:
    """The operator's folder, with a copy of the modules where the pages expect it."""

    def __init__(self, folder: Path, module: str, page: str, source: Path = ROOT / "config/opentofu") -> None:
        self.folder = folder
        self.page = page
        self.module = folder / "quorate/config/opentofu" / module
        shutil.copytree(source, self.module.parent)
        shutil.copytree(TESTS / module, self.module, dirs_exist_ok=True)
        outside("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / "operator")

    def test_module(self) -> None:
        outside("tofu", f"-chdir={self.module}", "init")
        printed = outside("tofu", f"-chdir={self.module}", "test", "-no-color")
        passed = re.search(r"Success! [1-9]\d* passed", printed)
        check(f"tofu test: {passed and passed[0]}", passed, printed)

    def example(self, variables: Mapping[str, object]) -> str:
        """The page's example with the page's service, and these variables in place of its own."""
        example = block(self.page, 'module "quorate"')
        for name, value in variables.items():
            example = re.sub(rf"^  {name} +=.*\n", "", example, flags=re.MULTILINE)
            example = example.replace("  source ", f"  {name} = {json.dumps(value)}\n  source ")
        return example.replace("  source ", block("opentofu.md", "client_settings") + "  source ")

    def apply(self, variables: Mapping[str, object]) -> Plan:
        (self.folder / "main.tf").write_text(self.example(variables))

        mocks = (self.module / "module.tftest.hcl").read_text().split("\nvariables {")[0]
        mocks = mocks.replace("target = ", "target = module.quorate.")
        (self.folder / "main.tftest.hcl").write_text(mocks + '\nrun "page" {}\n')
        outside("tofu", f"-chdir={self.folder}", "init")
        command = ["tofu", f"-chdir={self.folder}", "test", "-json", "-verbose"]
        ended = subprocess.run(command, capture_output=True, text=True, check=False)
        messages = [json.loads(line) for line in ended.stdout.splitlines()]
        if ended.returncode != 0:
            errors = [message["diagnostic"] for message in messages if "diagnostic" in message]
            raise Failed("\n".join(f"{error['summary']}: {error['detail']}" for error in errors) + ended.stderr)
        (state,) = [message["test_state"] for message in messages if "test_state" in message]
        return Plan(resources_of(state["values"]["root_module"]))
