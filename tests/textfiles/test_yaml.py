"""Tests YAML values that Kubernetes tools and PyYAML parse differently."""

import pytest
import yaml

from kn_common.textfiles.yaml import loader


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("1e3", 1000.0),
        ("017", 15),
        ("0o17", 15),
        ("1_000", 1000),
        ("12:30:45", "12:30:45"),
        ("2026-01-02", "2026-01-02"),
        ("=", "="),
        ("1.2.3", "1.2.3"),
    ],
)
def test_parses_values_like_kubernetes_tools(text, value):
    parsed = yaml.load(text, Loader=loader())

    assert (parsed, type(parsed)) == (value, type(value))
