"""Tests use the product's own timeouts and delays."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PATCH = re.compile(
    r"""
    \b(?:setattr|patch|patch\.object)\(\s*(?:[\w.]+,\s*)?
    "[\w.]*(?:SECONDS|DELAYS?|TIMEOUT|_AFTER)"
    (?!.*\#\ real\ time:\ )
    """,
    re.VERBOSE,
)


@pytest.mark.parametrize("folder", ["tests", "engine/tests"])
def test_no_timing_constant_is_patched(folder):
    patches = []
    for path in sorted((ROOT / folder).rglob("*.py")):
        source = path.read_text()
        for match in PATCH.finditer(source):
            line = source.count("\n", 0, match.end()) + 1
            patches.append(f"{path.relative_to(ROOT)}:{line}")

    assert not patches, (
        "remove these patches, and mark their tests with `virtual_clock`. If a socket or another process "
        f"rules that out, end the line with `# real time: REASON`: {', '.join(patches)}"
    )
