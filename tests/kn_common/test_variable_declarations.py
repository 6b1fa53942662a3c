"""A variable that a manifest writes by its declaration is read back by the same declaration."""

from dataclasses import dataclass

import pytest

from components.manifests.variable_formats import FLAG, LABEL, integer
from kn_common.variables import SECRET, setting, to_variables, variable_name
from service.config.variables import SettingsError, Variables


@dataclass(frozen=True, kw_only=True)
class Example:
    name: str = setting(LABEL, variable="EXAMPLE_NAME")
    workers: int = setting(integer(0, 9), 4, variable="EXAMPLE_WORKERS")
    is_enabled: bool = setting(FLAG, True, variable="EXAMPLE_ENABLED")
    password: str = setting(SECRET, "", variable="EXAMPLE_PASSWORD")


def test_written_values_are_read_back():
    values = {"name": "a", "workers": 0, "is_enabled": False, "password": "Hush"}

    example = Variables(to_variables(Example, **values)).group(Example)

    assert example == Example(**values)
    assert "Hush" not in repr(example)


def test_none_and_default_boolean_are_not_written():
    assert to_variables(Example, name=None, is_enabled=True, workers=4) == {"EXAMPLE_WORKERS": "4"}


def test_undeclared_or_ambiguous_field_is_rejected():
    with pytest.raises(KeyError, match="workers"):
        to_variables(Example, Example, workers=1)
    with pytest.raises(KeyError, match="worker"):
        to_variables(Example, worker=1)
    with pytest.raises(KeyError, match="worker"):
        variable_name(Example, "worker")


def test_each_problem_is_reported_once():
    variables = Variables({"EXAMPLE_WORKERS": "10"})
    variables.group(Example)
    variables.values(Example, "workers")

    with pytest.raises(SettingsError) as caught:
        variables.check()

    assert caught.value.problems == (
        f"EXAMPLE_NAME: not set; set it to {LABEL.allowed}",
        'EXAMPLE_WORKERS: "10" is not allowed; allowed: an integer from 0 to 9; correct or unset it',
    )
