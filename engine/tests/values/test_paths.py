"""Property paths, as in ignoreChanges and replaceOnChanges."""

import pytest

from engine.values.paths import WILDCARD, covers, parse, reset


@pytest.mark.parametrize(
    ("text", "path"),
    [
        ("spec.ports[0].name", ("spec", "ports", 0, "name")),
        ('labels["a.b/c"]', ("labels", "a.b/c")),
        ("data.*", ("data", WILDCARD)),
        ("items[*].id", ("items", WILDCARD, "id")),
    ],
)
def test_paths_are_written_as_in_pulumi(text: str, path: tuple[str | int, ...]) -> None:
    assert parse(text) == path


def test_malformed_path_error_has_position() -> None:
    with pytest.raises(ValueError, match="at character 5"):
        parse("spec[")


def test_path_covers_descendants() -> None:
    assert covers(parse("spec.*"), parse("spec.ports[0]"))
    assert not covers(parse("spec.ports"), parse("spec"))


def test_ignored_paths_keep_old_values() -> None:
    old = {"kept": 1, "list": [{"a": 1, "b": 1}]}
    new = {"kept": 2, "list": [{"a": 2, "b": 2}], "gone": 3}

    assert reset(new, old, ["kept", "list[*].a", "gone"]) == {"kept": 1, "list": [{"a": 1, "b": 2}]}
