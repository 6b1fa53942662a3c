"""The engine matches Pulumi on every golden edit: preview, update, state and revert.

Pulumi applied each edit separately. No edit affected another part, so these tests apply one edit per part at
the same time.
"""

import copy
import functools
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass

import pytest

from engine.results import PreviewResult, UpdateResult
from engine.tests.golden.compare import Json, comparable, differences, golden_steps
from engine.tests.golden.conftest import MakeSite
from engine.tests.golden.golden_stack import PARTS, ROWS, STACK, GoldenStack
from engine.tests.golden.program import from_namespace, program

PULUMI_FAILURES: dict[tuple[str, str], str] = {
    ("service/port-changed", "preview"): (
        "Pulumi's preview fails: it applies on trial while the old field manager still owns the old port. "
        "Ours computes the preview locally, and says what the update then does"
    ),
    ("deployment/selector-changed", "up"): (
        "Pulumi's update fails, since it does not wait for the deletion of what it replaces under the same "
        "name (the program has skipAwait). Ours waits for the name to become free"
    ),
}
"""Cases in which Pulumi failed, and the engine does what Pulumi previewed or later applied."""

Edits = dict[str, str]
"""Edits by part."""


def _rounds() -> list[Edits]:
    rounds: list[Edits] = []
    for part, edit in (row.split("/") for row in sorted(ROWS)):
        free = next((edits for edits in rounds if part not in edits), None)
        if free is None:
            rounds.append(free := {})
        free[part] = edit
    return rounds


ROUNDS = _rounds()


@dataclass(frozen=True)
class RoundResult:
    """The results of applying a round of edits and reverting it."""

    rows: list[str]
    preview: PreviewResult
    update: UpdateResult
    entries: dict[str, list[Json]]
    """The state entries after the update, by part."""
    back: UpdateResult


@pytest.fixture(scope="module")
def site(make_site: MakeSite) -> GoldenStack:
    """A stack that the engine took over from Pulumi in the state after the first update."""
    site = make_site()
    site.install("created")
    return site


@pytest.fixture(scope="module")
def make(site: GoldenStack) -> Callable[[str], RoundResult]:
    """Make the edit of a row, and all others of its round; only once."""

    @functools.cache
    def make_round(number: int) -> RoundResult:
        edits = {part: edit for part, edit in ROUNDS[number].items() if not site.only or part in site.only}
        before, after = (
            program(applied, only=site.only, namespace=site.namespace) for applied in ({}, edits)
        )
        assert set(site.engine.up(STACK, before).changes) == {"same"}

        preview = site.engine.preview(STACK, after)
        update = site.engine.up(STACK, after)
        entries = {part: [comparable(item) for item in site.entries(part)] for part in edits}
        site.assert_valid_state()
        back = site.engine.up(STACK, before)

        site.assert_valid_state()
        return RoundResult([f"{part}/{edit}" for part, edit in edits.items()], preview, update, entries, back)

    def make_row(row: str) -> RoundResult:
        part, edit = row.split("/")
        return make_round(next(n for n, edits in enumerate(ROUNDS) if edits.get(part) == edit))

    return make_row


@pytest.mark.parametrize("row", sorted(ROWS))
def test_edit_matches_pulumi(row: str, site: GoldenStack, make: Callable[[str], RoundResult]) -> None:
    part = row.split("/")[0]
    if site.only and part not in site.only:
        pytest.skip(f"the local API server has no kind for the part {part}")

    outcome = make(row)

    for phase, result in (("preview", outcome.preview), ("up", outcome.update)):
        assert _steps(result, part, site) == _recorded(row, phase)["steps"]
        assert result.changes == _expected_changes(outcome.rows, phase, site)
    assert outcome.back.changes == _expected_changes(outcome.rows, "back", site)
    if (row, "up") not in PULUMI_FAILURES:
        recorded = [comparable(item) for item in ROWS[row]["state"]]
        entries = [copy.deepcopy(item) for item in outcome.entries[part]]
        for item in (*entries, *recorded):
            _narrow(item, all_kinds=not site.only, changed=bool(_recorded(row, "up")["steps"]))
        assert differences(entries, recorded) == []


def test_recorded_edits_are_independent() -> None:
    for row, recorded in ROWS.items():
        for phase in ("preview", "up"):
            assert {step["name"] for step in recorded[phase]["steps"]} <= {row.split("/")[0]}


def _recorded(row: str, phase: str) -> Json:
    """Returns the recorded result, corrected for PULUMI_FAILURES."""
    if (row, phase) not in PULUMI_FAILURES:
        return ROWS[row][phase]
    assert "failed" in ROWS[row][phase]
    return ROWS[row]["up" if phase == "preview" else "preview"]


def _expected_changes(rows: list[str], phase: str, site: GoldenStack) -> dict[str, int]:
    """Return the changes of these rows together, for as many parts as the cluster has."""
    changes: Counter[str] = Counter()
    for row in rows:
        changes.update(_recorded(row, phase)["changes"])
    del changes["same"]
    return {**changes, "same": PARTS + 2 - site.missing - changes.total()}


def _steps(result: PreviewResult | UpdateResult, part: str, site: GoldenStack) -> list[Json]:
    return [
        step for step in from_namespace(golden_steps(result.steps), site.namespace) if step["name"] == part
    ]


def _narrow(item: Json, *, all_kinds: bool, changed: bool) -> None:
    """Leave out of a comparable entry what earlier edits did, and what only a real API server fills in."""
    if not changed:
        item.pop("managed")
    if not all_kinds:
        item["outputs"] = {key: value for key, value in item["outputs"].items() if key.startswith("__")}
