"""Which events a Trigger's filters let through."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from automation.events.filters import InvalidFilter
from emulator.eventing.statuses import compile_filter

NAMES = st.sampled_from(["type", "source", "subject", "ext"])
VALUES = st.sampled_from(["", "a", "ab", "b"])
ATTRIBUTES = st.dictionaries(NAMES, VALUES)


@pytest.mark.parametrize(
    ("spec", "event", "expected"),
    [
        ({}, {}, True),
        ({"filter": {}}, {"type": "a"}, True),
        ({"filter": {"attributes": {"type": "a", "ext": "1"}}}, {"type": "a", "ext": "1"}, True),
        ({"filter": {"attributes": {"type": "a"}}}, {"type": "ab"}, False),
        ({"filter": {"attributes": {"ext": ""}}}, {"ext": "x"}, True),
        ({"filter": {"attributes": {"ext": ""}}}, {}, False),
        (
            {"filters": [{"exact": {"type": "a"}}], "filter": {"attributes": {"type": "b"}}},
            {"type": "a"},
            True,
        ),
        ({"filters": [{"prefix": {"type": "a"}}, {"suffix": {"type": "b"}}]}, {"type": "a-b"}, True),
        ({"filters": [{"prefix": {"type": "a"}}, {"suffix": {"type": "b"}}]}, {"type": "a-c"}, False),
        ({"filters": [{"any": [{"exact": {"type": "x"}}, {"exact": {"type": "y"}}]}]}, {"type": "y"}, True),
        ({"filters": [{"cesql": "type LIKE 'a%'"}]}, {"type": "ab"}, True),
        ({"filters": [{"not": {"exact": {"type": "x"}}}]}, {"type": "x"}, False),
        ({"filters": [{"not": {"prefix": {"ext": "x"}}}]}, {}, True),
        (
            {"filters": [{"all": [{"exact": {"type": "x"}}, {"not": {"exact": {"ext": "1"}}}]}]},
            {"type": "x"},
            True,
        ),
    ],
)
def test_filters_match_as_in_knative(spec, event, expected):
    assert compile_filter(spec)(event) is expected


@pytest.mark.parametrize(
    "filters",
    [
        [{"cesql": "x ="}],
        [{}],
        [{"exact": {}}],
        [{"all": []}],
        [{"not": []}],
        ["x"],
        [{"exact": {"a": 1}}],
        [{"a": 1, "b": 2}],
    ],
)
def test_filters_that_cannot_be_used_are_refused(filters):
    with pytest.raises(InvalidFilter):
        compile_filter({"filters": filters})


def dialects():
    pairs = st.dictionaries(NAMES, st.sampled_from(["a", "ab", "b"]), min_size=1, max_size=2)
    leaf = st.one_of(
        *(pairs.map(lambda value, name=name: {name: value}) for name in ("exact", "prefix", "suffix"))
    )
    return st.recursive(
        leaf,
        lambda inner: st.one_of(
            st.lists(inner, min_size=1, max_size=3).map(lambda found: {"all": found}),
            st.lists(inner, min_size=1, max_size=3).map(lambda found: {"any": found}),
            inner.map(lambda found: {"not": found}),
        ),
        max_leaves=6,
    )


def wants(expression, event) -> bool:
    """The specification's words, without any cleverness."""
    ((name, argument),) = expression.items()
    if name == "all":
        return all(wants(inner, event) for inner in argument)
    if name == "any":
        return any(wants(inner, event) for inner in argument)
    if name == "not":
        return not wants(argument, event)
    test = {"exact": str.__eq__, "prefix": str.startswith, "suffix": str.endswith}[name]
    return all(key in event and test(event[key], value) for key, value in argument.items())


@settings(max_examples=40)
@given(st.lists(dialects(), min_size=1, max_size=3), ATTRIBUTES)
def test_any_nesting_of_dialects_means_what_the_specification_says(filters, event):
    assert compile_filter({"filters": filters})(event) == all(wants(found, event) for found in filters)
