"""Tests which tier a test belongs to, and that the machine's programs do not change it."""

from importlib.metadata import version
from types import SimpleNamespace

import pytest

from tests.infrastructure import go
from tests.infrastructure.commands import SetupError
from tests.support import tiers
from tests.support.on_the_path import needs
from tests.support.tiers import ROOT, Tier, assign_tier

QUICK_FILE = "tests/service/test_events.py"
GATE_FILE = "tests/automation/updates/test_crash_recovery.py"
NEW_FILE = "tests/new/test_feature.py"


def create_item(file, *markers, **attributes):
    def iter_markers(name=None):
        return [marker.mark for marker in markers if name in (None, marker.name)]

    return SimpleNamespace(path=ROOT / file, name="test_it", iter_markers=iter_markers, **attributes)


@pytest.mark.parametrize("entry", [*tiers.QUICK_PATHS, *tiers.QUICK_EXCEPTIONS, *tiers.GATE_PATHS])
def test_listed_tests_exist(entry):
    """A renamed file would otherwise move to a later tier unnoticed."""
    path, _, name = entry.partition("::")

    assert (ROOT / path).exists()
    assert not name or f"def {name}(" in (ROOT / path).read_text()


@pytest.mark.parametrize(
    ("file", "markers", "tier"),
    [
        (QUICK_FILE, [], Tier.QUICK),
        (QUICK_FILE, [needs("sh")], Tier.GATE),
        (QUICK_FILE, [pytest.mark.downloads], Tier.GATE),
        (QUICK_FILE, [pytest.mark.cluster], Tier.EXTENDED),
        (tiers.QUICK_EXCEPTIONS[0], [], Tier.GATE),
        (GATE_FILE, [pytest.mark.long], Tier.GATE),
        (GATE_FILE, [pytest.mark.long, needs("pulumi")], Tier.PULUMI),
        (GATE_FILE, [pytest.mark.node], Tier.NODE),
        (NEW_FILE, [], Tier.GATE),
        (NEW_FILE, [pytest.mark.long], Tier.EXTENDED),
    ],
)
def test_tier_follows_from_path_and_markers(file, markers, tier):
    assert assign_tier(create_item(file, *markers)) == tier


@pytest.mark.parametrize(("language", "tier"), [("python", Tier.QUICK), ("go", Tier.GATE), (None, Tier.GATE)])
def test_only_the_python_runtime_is_quick(language, tier):
    callspec = SimpleNamespace(params={"language": language})

    assert assign_tier(create_item(QUICK_FILE, fixturenames=["runtimes"], callspec=callspec)) == tier


@pytest.mark.parametrize(
    ("output", "is_skipped"),
    [
        ("v3.125.0", True),
        ("v3.99.0", True),
        ("", True),
        (f"v{version('pulumi')}", False),
        ("4.0.0-a1", False),
    ],
)
def test_old_pulumi_is_skipped_in_the_same_tier(output, is_skipped, tmp_path, monkeypatch):
    (tmp_path / "pulumi").write_text(f"#!/bin/sh\necho {output}\n")
    (tmp_path / "pulumi").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))

    marker = needs("pulumi")

    assert marker.args == (is_skipped,)
    assert assign_tier(create_item(QUICK_FILE, marker)) == Tier.PULUMI


def test_release_run_uses_only_tools_that_are_built(tmp_path, monkeypatch):
    monkeypatch.setenv("RELEASE_RUN", "node")
    (tmp_path / "built").touch()

    assert go.build(tmp_path / "built", ".", tmp_path) == tmp_path / "built"
    with pytest.raises(SetupError, match="missing is not built; run `make release-tools RUN=node`"):
        go.build(tmp_path / "missing", ".", tmp_path)
