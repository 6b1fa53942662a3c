"""Names and signs of steps."""

from engine.cli.display.step_labels import STEP_LABELS, changes_in_order, labels_for, plural
from engine.reporting.events import Op


def test_every_kind_of_step_has_a_label() -> None:
    assert [op for op in Op if op not in STEP_LABELS] == []


def test_unknown_operation_uses_its_name() -> None:
    assert (labels_for("melt").sign, labels_for("melt").failed) == ("? ", "melt failed")


def test_change_counts_follow_pulumi_order() -> None:
    counts = {"same": 4, "delete": 1, "melt": 2, "create": 3, "update": 0, "read": 1}

    assert changes_in_order(counts) == [("create", 3), ("delete", 1), ("melt", 2)]


def test_pluralizes_counts() -> None:
    assert (plural(1, "change"), plural(2, "change")) == ("1 change", "2 changes")
