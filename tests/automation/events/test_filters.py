"""Filters of events, and what is wrong with others."""

import pytest

from automation.events.filters import InvalidFilter, dialect
from automation.events.triggers import matcher, types_of


@pytest.mark.parametrize(
    ("given", "problem"),
    [
        ({}, "a filter is an object with one of exact, prefix, suffix, all, any, not, cesql, sql"),
        ({"regex": {}}, "regex is no filter"),
        ({"all": []}, "all takes a list of filters"),
        ({"exact": {"Type": "a"}}, "'Type' is no attribute"),
        ({"prefix": {"type": ""}}, "prefix.type takes a text that is not empty"),
        ({"cesql": "type ="}, "cesql: "),
    ],
)
def test_a_filter_that_is_none_is_refused_with_the_allowed_ones(given, problem):
    with pytest.raises(InvalidFilter, match=problem):
        dialect(given)


def test_an_attribute_that_an_event_lacks_never_matches():
    assert not matcher({"subject": "*"})({"type": "a"})
    assert not dialect({"prefix": {"total": "1"}})({"type": "a"})


@pytest.mark.parametrize(
    ("entry", "named"),
    [
        ({"type": ["a", "b"]}, ("a", "b")),
        ({"filters": [{"all": [{"exact": {"type": "a"}}]}]}, ("a",)),
        ({"filters": [{"prefix": {"type": "a."}}]}, ("a.*",)),
        ({"source": "shop"}, ()),
    ],
)
def test_the_types_of_an_entry_are_found_in_its_filters_too(entry, named):
    assert types_of(entry) == named
