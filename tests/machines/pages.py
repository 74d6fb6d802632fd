"""Takes commands and files from the manual, and reports checks."""

import re
import textwrap
import time

from hosts import HERE, Failed

ROOT = HERE.parents[1]
BEGAN = time.monotonic()


def block(page: str, text: str) -> str:
    """The first code block of a page that contains the text. A page outside the manual has an absolute path."""
    for code in re.findall(r"```\w+\n(.*?) *```", (ROOT / "docs" / page).read_text(), re.DOTALL):
        if text in code:
            return textwrap.dedent(code)
    raise Failed(f"{page} has no block with {text!r}")


def inline(page: str, text: str) -> str:
    """The first code in the sentences of a page that contains the text."""
    if found := re.search(rf"`([^`\n]*{re.escape(text)}[^`\n]*)`", (ROOT / "docs" / page).read_text()):
        return found[1]
    raise Failed(f"{page} has no code with {text!r}")


def console(page: str, text: str) -> tuple[str, list[str]]:
    """The commands of a `console` block, and the lines that it shows as their output."""
    lines = block(page, text).splitlines()
    commands = "\n".join(line.removeprefix("$ ") for line in lines if line.startswith("$ "))
    return commands, [line for line in lines if not line.startswith("$ ") and line != "..."]


def check(name: str, holds: object, details: object = "") -> None:
    if not holds:
        raise Failed(f"{name}: {details}")
    print(f"{time.monotonic() - BEGAN:4.0f} s ok: {name}", flush=True)
