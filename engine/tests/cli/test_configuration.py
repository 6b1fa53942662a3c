"""Resolution of stack configuration against the project's defaults and schema."""

from typing import Any

import pytest

from engine.cli import configuration
from engine.cli.exit_codes import CliError


def fake_decrypt(token: str) -> str:
    return token.upper()


def resolve(declared: dict[str, Any], values: dict[str, Any]) -> configuration.Configuration:
    return configuration.resolve("dev", "shop", declared, values, fake_decrypt)


def test_stack_values_override_project_defaults() -> None:
    declared = {"size": {"type": "integer", "default": 1}, "aws:region": "eu", "color": {"value": "red"}}

    config = resolve(declared, {"shop:size": "5"})

    assert config.plain == {"shop:size": "5", "aws:region": "eu", "shop:color": "red"}


def test_nested_secret_makes_whole_value_secret() -> None:
    config = resolve({}, {"shop:a": {"x": {"secure": "s"}, "y": 1}, "shop:b": "plain"})

    assert config.secret == {"shop:a": '{"x":"S","y":1}'}
    assert config.masked_values() == {"shop:a": "[secret]", "shop:b": "plain"}


@pytest.mark.parametrize(
    ("declared", "given", "message"),
    [
        ({"a": {"type": "string"}, "b": {"type": "string"}}, {}, "missing configuration values 'a', 'b'"),
        ({"a": {"type": "integer"}}, {"shop:a": "many"}, "must be of type 'integer'"),
        ({"a": {"type": "array"}}, {"shop:a": {"x": 1}}, "must be of type 'array'"),
        ({"a": {"type": "integer"}}, {"shop:a": True}, "must be of type 'integer'"),
        ({"a": {"type": "string", "secret": True}}, {"shop:a": "x"}, "must be encrypted"),
        ({"a": {"type": "text"}}, {"shop:a": "x"}, "allowed types: string"),
    ],
)
def test_rejects_config_that_violates_schema(
    declared: dict[str, Any], given: dict[str, Any], message: str
) -> None:
    with pytest.raises(CliError, match=message):
        resolve(declared, given)
