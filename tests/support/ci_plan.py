"""A pytest plugin with which `.ci/run` collects the tests once, and plans which process imports which files.

It writes these files into the folder that `--plan` names:

- `count`: the number of tests that the run must report. It does not depend on the other files, so the
  summary notices a test that they omit.
- `TARGET.files`: the files that have tests of a make target.
- `TARGET.PART.files`: in the gate, the files of one part of a large target. Every pytest-xdist worker imports
  all files and builds all shared fixtures. A part instead runs in one process, beside other parts.
- `parts`: the names of all parts, in the order in which they start.
"""

from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.support import extended_tests
from tests.support.tiers import ROOT, Tier, assign_tier

PARTS = {
    "test-all.runtimes": ("tests/runtimes/",),
    "test-all.service": ("tests/service/", "tests/console/"),
    "test-all.components": ("tests/components/", "tests/docs/", "tests/doctor/", "tests/installer/"),
    "test-all.platform": ("tests/e2e/", "tests/emulator/", "tests/pulumi_resource/"),
    "test-all.automation": ("tests/automation/",),
    "test-all.other": ("tests/",),
    "test-all.cli": ("tests/kn_lambda/",),
    "test-engine.all": ("engine/tests/",),
    "test-runtimes.quick": ("tests/runtimes/",),
    "test-all.real_time": (),
}
"""The folders of each part, which share fixtures and libraries. The deepest folder that has a file decides.

A large part that started late would still run long after the others finished. A test with the marker
`real_time` waits until no other test runs, so the files that have one form the last part.
"""

_PLANNED_TIERS = (Tier.GATE, Tier.EXTENDED, Tier.PULUMI)
"""The targets of the other tiers name their files themselves."""


@dataclass(frozen=True)
class CollectedTest:
    file: str
    tier: Tier
    markers: frozenset[str] = frozenset()


@dataclass(frozen=True)
class Plan:
    count: int
    files: dict[str, set[str]]
    """The test files of each target or part."""

    def write(self, folder: Path) -> None:
        folder.mkdir()
        for name, files in self.files.items():
            (folder / f"{name}.files").write_text("".join(f"{file}\n" for file in sorted(files)))
        (folder / "parts").write_text("".join(f"{name}\n" for name in PARTS if name in self.files))
        (folder / "count").write_text(f"{self.count}\n")


def create_plan(
    tests: Sequence[CollectedTest], tiers: Collection[str], repeated_tiers: Collection[str]
) -> Plan:
    """Plan the tests of these tiers. `make test-runtimes` also runs its tests of the repeated tiers."""
    selected = [test for test in tests if test.tier in tiers]
    repeated = [
        test for test in tests if test.tier in repeated_tiers and test.file.startswith("tests/runtimes/")
    ]
    assignments = [(_find_target(test), test.file) for test in selected if test.tier in _PLANNED_TIERS]
    assignments += [("test-runtimes", test.file) for test in repeated]
    real_time_files = {test.file for test in selected if "real_time" in test.markers}
    files = defaultdict(set)
    for target, file in set(assignments):
        name = _find_part(target, file, real_time_files) if Tier.GATE in tiers else target
        files[name].add(file)
    return Plan(len(selected) + len(repeated), dict(files))


def _find_target(test: CollectedTest) -> str:
    """Return the make target whose paths and markers select a test."""
    if "cluster" in test.markers:
        return "test-cluster"
    if test.file.startswith("engine/"):
        return "test-engine"
    return next(
        (f"test-{name}" for name in ("rabbitmq", "browser", "long") if name in test.markers), "test-all"
    )


def _find_part(target: str, file: str, real_time_files: Collection[str]) -> str:
    """Return the part that has a file, or the target if it has no parts."""
    if target == "test-all" and file in real_time_files:
        return "test-all.real_time"
    parts_by_folder = {
        folder: name
        for name, folders in PARTS.items()
        for folder in folders
        if name.startswith(f"{target}.") and file.startswith(folder)
    }
    return parts_by_folder[max(parts_by_folder, key=len)] if parts_by_folder else target


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--plan", type=Path, help="the folder to create for the plan")
    parser.addoption("--repeat-tier", action="append", default=[], help="a tier that test-runtimes repeats")


@pytest.hookimpl(tryfirst=True)  # before `--tier` deselects the tests of other tiers
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    tests = [
        CollectedTest(
            str(item.path.relative_to(ROOT)),
            assign_tier(item),
            frozenset(marker.name for marker in item.iter_markers()),
        )
        for item in items
    ]
    create_plan(tests, config.option.tier or (), config.option.repeat_tier).write(config.option.plan)
    # Only this step has all tests, so checking them here spares the gate another collection.
    extended_files = {test.file for test in tests if test.tier == Tier.EXTENDED}
    if orphans := extended_tests.list_orphans(extended_files):
        raise pytest.UsageError(
            f"the extended tests in {', '.join(orphans)} belong to no folder, so no change would run them; "
            f"add them to {extended_tests.TABLE.relative_to(ROOT)}"
        )
