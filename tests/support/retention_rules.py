"""The manual's table of prefixes and their retention. The tests' object store rejects any other key."""

import re
from pathlib import Path

_PAGE = Path(__file__).parents[2] / "docs/reference/architecture.md"
RULES = dict(
    re.findall(r"^\| (?:Source|State|Context) \| `(.+?)` \| .+ \| (.+) \|$", _PAGE.read_text(), re.M)
)
PERMANENT = tuple(prefix for prefix, rule in RULES.items() if rule in ("Never", "With its tenant"))


def require_rule(key):
    assert key.startswith(tuple(RULES)), (
        f"{key} has no retention rule; implement one, and add it to {_PAGE.name}"
    )
