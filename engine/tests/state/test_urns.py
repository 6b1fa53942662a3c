"""URNs of resources, and references to providers."""

import pytest

from engine.state import urns

PARENT = "urn:pulumi:dev::shop::my:Web::front"


def test_urn_includes_ancestor_types() -> None:
    urn = urns.make("dev", "shop", PARENT, "t:i:T", "a::b")

    assert urn == "urn:pulumi:dev::shop::my:Web$t:i:T::a::b"
    assert (urns.parse(urn).type, urns.parse(urn).name) == ("t:i:T", "a::b")


def test_prefixed_child_inherits_parent_alias() -> None:
    old = urns.inherited_alias(name="new-disk", type_="t:i:T", parent_name="new", parent_alias=PARENT)

    assert old == "urn:pulumi:dev::shop::my:Web$t:i:T::front-disk"


@pytest.mark.parametrize("text", ["a", "urn:pulumi:dev::shop", "urn:pulumi:dev::shop::::a"])
def test_rejects_malformed_urns(text: str) -> None:
    with pytest.raises(ValueError, match="is not a URN"):
        urns.parse(text)


def test_parses_provider_reference() -> None:
    assert urns.parse_reference(f"{PARENT}::id") == (PARENT, "id")
    with pytest.raises(ValueError, match="not a provider reference"):
        urns.parse_reference("front")
