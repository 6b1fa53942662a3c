"""Tests which target or part gets each test file."""

import pytest

from tests.support.ci_plan import PARTS, CollectedTest, create_plan
from tests.support.tiers import ROOT, Tier


def create_test(file, tier, *markers):
    return CollectedTest(file, tier, frozenset(markers))


def test_folders_of_parts_exist():
    assert [folder for folders in PARTS.values() for folder in folders if not (ROOT / folder).is_dir()] == []


@pytest.mark.parametrize(
    ("file", "markers", "in_gate", "in_extended"),
    [
        ("tests/service/test_a.py", [], "test-all.service", "test-all"),
        ("tests/new/test_a.py", [], "test-all.other", "test-all"),
        ("tests/kn_lambda/test_a.py", [], "test-all.cli", "test-all"),
        ("tests/service/test_a.py", ["real_time"], "test-all.real_time", "test-all"),
        ("tests/service/test_a.py", ["long", "real_time"], "test-long", "test-long"),
        ("tests/rabbitmq/test_a.py", ["rabbitmq"], "test-rabbitmq", "test-rabbitmq"),
        ("tests/e2e/test_a.py", ["browser"], "test-browser", "test-browser"),
        ("engine/tests/test_a.py", ["long"], "test-engine.all", "test-engine"),
        ("engine/tests/test_a.py", ["long", "cluster"], "test-cluster", "test-cluster"),
    ],
)
def test_file_goes_to_the_target_of_its_test(file, markers, in_gate, in_extended):
    for tier, name in ((Tier.GATE, in_gate), (Tier.EXTENDED, in_extended)):
        assert create_plan([create_test(file, tier, *markers)], [tier], []).files == {name: {file}}


def test_file_is_in_one_part_of_a_target():
    file = "tests/service/test_a.py"
    tests = [create_test(file, Tier.GATE), create_test(file, Tier.GATE, "real_time")]

    assert create_plan(tests, [Tier.GATE], []).files == {"test-all.real_time": {file}}


def test_count_has_the_selected_tiers_and_the_repeated_runtime_tests():
    tests = [
        create_test("tests/service/test_a.py", Tier.QUICK),
        create_test("tests/runtimes/test_b.py", Tier.QUICK),
        create_test("tests/runtimes/test_c.py", Tier.EXTENDED, "long"),
    ]

    plan = create_plan(tests, [Tier.QUICK, Tier.GATE], [Tier.QUICK])

    assert (plan.count, plan.files) == (3, {"test-runtimes.quick": {"tests/runtimes/test_b.py"}})
