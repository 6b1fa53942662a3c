"""Every prefix has a documented retention."""

import pytest

from components import naming
from tests.automation.memory_stores import MemoryObjects
from tests.support.retention_rules import PERMANENT, RULES, require_rule


def test_every_named_prefix_has_a_rule():
    for value in vars(naming).values():
        if isinstance(value, str) and value.endswith("/"):
            require_rule(value)


def test_manual_lists_what_expires_and_what_is_permanent():
    assert {prefix for prefix, rule in RULES.items() if rule.startswith("After `storageContextDays`")} == set(
        naming.EXPIRING
    )
    assert PERMANENT == ("global/parser/", "third-party/", "names/", "provenance/")
    assert [prefix for prefix in PERMANENT if RULES[prefix] == "Never"] == ["global/parser/", "names/"]


def test_write_below_a_new_prefix_fails():
    with pytest.raises(AssertionError, match="widgets/1 has no retention rule"):
        MemoryObjects().put("widgets/1", b"", "text/plain")
