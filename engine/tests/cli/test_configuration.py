"""The configuration of a run: values of the stack, defaults and rules of the project."""

from typing import Any

import pytest

from engine.cli import configuration
from engine.cli.exit_codes import CliError


def shout(token: str) -> str:
    return token.upper()


def resolve(declared: dict[str, Any], given: dict[str, Any]) -> configuration.Configuration:
    return configuration.resolve("dev", "shop", declared, given, shout)


def test_the_projects_defaults_fill_in_and_the_stack_wins() -> None:
    declared = {"size": {"type": "integer", "default": 1}, "aws:region": "eu", "color": {"value": "red"}}

    found = resolve(declared, {"shop:size": "5"})

    assert found.plain == {"shop:size": "5", "aws:region": "eu", "shop:color": "red"}


def test_values_with_a_secret_inside_are_secret_as_a_whole() -> None:
    found = resolve({}, {"shop:a": {"x": {"secure": "s"}, "y": 1}, "shop:b": "plain"})

    assert found.secret == {"shop:a": '{"x":"S","y":1}'}
    assert found.masked_values() == {"shop:a": "[secret]", "shop:b": "plain"}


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
def test_configuration_that_breaks_the_projects_declaration_is_refused(
    declared: dict[str, Any], given: dict[str, Any], message: str
) -> None:
    with pytest.raises(CliError, match=message):
        resolve(declared, given)
