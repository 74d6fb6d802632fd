"""Runs scenarios on machines with real systemd. Without names it runs all; `quick` stands for those of CI."""

import argparse
import time
import traceback
from collections.abc import Callable
from functools import partial
from pathlib import Path

import addresses
import guides
import repeats
import units
import upgrades

SCENARIOS: dict[str, Callable[[Path], None]] = {
    "getting-started": guides.getting_started,
    "first-year": guides.first_year,
    "deploy": partial(guides.fixed_addresses, packaged=True),
    "deploy-bare": partial(guides.fixed_addresses, packaged=False),
    "by-tag": partial(guides.by_tag, packaged=True),
    "by-tag-bare": partial(guides.by_tag, packaged=False),
    "changes": repeats.changes,
    "bad-days": repeats.bad_days,
    "bad-input": repeats.bad_input,
    "running-consul": repeats.running_consul,
    "upgrade": units.upgrade,
    "upgrade-deploy": upgrades.fixed_addresses,
    "upgrade-by-tag": upgrades.by_tag,
    "other-systems": units.other_systems,
    "sandboxed": units.sandboxed,
    "docker-list": partial(addresses.choose, boot=addresses.with_docker, has_provider=False),
    "docker-provider": partial(addresses.choose, boot=addresses.with_docker, has_provider=True),
    "cards-list": partial(addresses.choose, boot=addresses.with_two_cards, has_provider=False),
    "cards-provider": partial(addresses.choose, boot=addresses.with_two_cards, has_provider=True),
}
QUICK = ["first-year", "other-systems", "by-tag-bare", "changes", "bad-days", "cards-provider"]


def main() -> int:
    parser = argparse.ArgumentParser("tests/machines/run", description=__doc__, epilog="Scenarios: " + ", ".join(SCENARIOS))
    parser.add_argument("program", type=Path)
    parser.add_argument("names", nargs="*", metavar="scenario")
    arguments = parser.parse_args()
    names = [name for given in arguments.names or SCENARIOS for name in (QUICK if given == "quick" else [given])]
    if unknown := set(names) - set(SCENARIOS):
        parser.error(f"unknown scenarios: {', '.join(sorted(unknown))}")
    results = []
    for name in names:
        print(f"== {name}", flush=True)
        began, outcome = time.monotonic(), "ok"
        try:
            SCENARIOS[name](arguments.program.resolve())
        except Exception:  # noqa: BLE001 The other scenarios still run.
            print(traceback.format_exc(limit=-4), flush=True)
            outcome = "FAILED"
        results.append(f"{outcome:6} {time.monotonic() - began:4.0f} s  {name}")
    print("", *results, sep="\n")
    return int(any(result.startswith("FAILED") for result in results))


raise SystemExit(main())
