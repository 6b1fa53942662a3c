"""Human-readable reasons for replacements."""

from engine.reporting.differences import reason


def test_describes_replacement_reasons() -> None:
    for key, text in (
        ("replaceWith", "a resource in its replaceWith option is being replaced"),
        ("deletedWith", "the resource in its deletedWith option is being replaced"),
        ("replacementTrigger", "its replacementTrigger changed"),
        ("provider", "its provider is being replaced"),
        ("id", "--replace or a taint requested it"),
    ):
        assert reason({"keys": [key]}) == text
    assert reason({"keys": ["name"], "diffs": ["name.first"]}) == "name cannot be changed in place"
    assert reason({"keys": []}) == ""
