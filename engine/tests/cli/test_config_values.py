"""Configuration keys, paths, secrets and conversion to strings."""

from typing import Any

import pytest

from engine.cli import config_values
from engine.cli.exit_codes import CliError
from engine.values.paths import ABSENT


def fake_decrypt(token: str) -> str:
    return token.upper()


@pytest.mark.parametrize(
    ("text", "key"),
    [("size", "shop:size"), ("aws:region", "aws:region"), ("aws:config:region", "aws:region")],
)
def test_keys_default_to_project_namespace(text: str, key: str) -> None:
    assert config_values.full_key(text, "shop") == key


@pytest.mark.parametrize("text", ["a:b:c", ":", "a:", "", "a:b:c:d"])
def test_rejects_malformed_key(text: str) -> None:
    with pytest.raises(CliError, match="could not parse"):
        config_values.full_key(text, "shop")


def test_a_path_begins_with_the_name() -> None:
    assert config_values.key_path('aws:tags["a.b"][0]', "shop") == ("aws:tags", ("a.b", 0))


@pytest.mark.parametrize(
    ("value", "text"),
    [
        ("a", "a"),
        (4, "4"),
        (True, "true"),
        (1.5, "1.5"),
        ({"b": [1, True], "a": "x"}, '{"a":"x","b":[1,true]}'),
    ],
)
def test_non_string_values_are_json_encoded(value: Any, text: str) -> None:
    assert config_values.text_of(value) == text


def test_nested_secrets_are_decrypted_and_masked() -> None:
    value = {"a": [{"secure": "x"}], "secure": 1}

    assert config_values.contains_secure(value)
    assert config_values.reveal(value, fake_decrypt) == {"a": ["X"], "secure": 1}
    assert config_values.masked(value) == {"a": ["[secret]"], "secure": 1}


@pytest.mark.parametrize(
    ("text", "value"),
    [("true", True), ("12", 12), ("-3", -3), ("007", "007"), ("0", 0), ("1.5", "1.5"), ("x", "x"), ("", "")],
)
def test_coerces_strings_like_pulumi(text: str, value: Any) -> None:
    assert config_values.coerce(text) == value


def test_setting_path_creates_parents() -> None:
    root = config_values.with_value(None, ("a", 0, "b"), 1)

    assert root == {"a": [{"b": 1}]}
    assert config_values.with_value(root, ("a", 1), "x") == {"a": [{"b": 1}, "x"]}
    assert root == {"a": [{"b": 1}]}, "the old value is left as it was"


@pytest.mark.parametrize(
    ("path", "message"),
    [
        (("list", 5), "out of range"),
        (("list", "x"), "must be an int"),
        (("map", 0), "must be a string"),
        (("map", "text", "deeper"), "expected a map"),
    ],
)
def test_rejects_mismatched_path(path: tuple[str | int, ...], message: str) -> None:
    with pytest.raises(CliError, match=message):
        config_values.with_value({"list": [1], "map": {"text": "x"}}, path, 1)


def test_removal_cannot_leave_secure_key_alone() -> None:
    assert config_values.without_value({"a": [1, 2]}, ("a", 0)) == {"a": [2]}
    assert config_values.without_value({"a": 1}, ("b", "c")) == {"a": 1}
    with pytest.raises(CliError, match="reserved"):
        config_values.without_value({"secure": "x", "a": 1}, ("a",))


def test_path_cannot_enter_secret() -> None:
    assert config_values.at({"a": {"secure": "x"}}, ("a", "secure")) is ABSENT
