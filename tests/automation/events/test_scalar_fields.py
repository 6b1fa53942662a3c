"""Each declared scalar field of function.yaml reaches the parser, the schema, plans and the manifests."""

from dataclasses import replace

import pytest

from automation.errors import InvalidEvent
from automation.events.configuration import SCALARS, Configuration
from automation.events.configuration_diff import changed_settings
from automation.events.function_spec.scalars import SCALAR_FIELDS
from automation.functions.program import function_args
from automation.functions.spec import Spec
from automation.functions.state import Deployment, FunctionId, FunctionState
from automation.specs.overrides import apply_override
from tests.automation.environments import settings
from tests.automation.factories import NOW
from tests.docs.generate.function_yaml import schema_fields
from tests.docs.specifications import parse_command

INTEGERS = {path: field for path, field in SCALAR_FIELDS.items() if isinstance(field.allowed, tuple)}
REQUIRED_SIBLINGS = {"rollout.failures": {"percent": 5}, "scaling": {"maxReplicas": 1000}}


def nest(section, values):
    for name in reversed(section.split(".") if section else []):
        values = {name: values}
    return values


def parse_value(field, value):
    values = {**REQUIRED_SIBLINGS.get(field.section, {}), field.names[0]: value}
    data = {"metadata": {"namespace": "demo", "name": "hello"}, "spec": nest(field.section, values)}
    return parse_command("service.update", data)


def build_function_args(configuration, environment):
    deployment = Deployment(image="registry.test/f@sha256:1", handler="parser.handler", deployed_at=NOW)
    state = FunctionState(function=FunctionId("demo", "hello"))
    return function_args(state, replace(deployment, spec=Spec(configuration=configuration)), environment)


def test_schema_has_every_declared_field():
    schemas = schema_fields()

    assert {path: schemas[path]["description"] for path in SCALAR_FIELDS} == {
        path: field.description for path, field in SCALAR_FIELDS.items()
    }


@pytest.mark.parametrize("path", INTEGERS)
def test_parser_applies_declared_bounds(path):
    field = INTEGERS[path]
    minimum, maximum = field.allowed
    lowest, highest = parse_value(field, minimum), parse_value(field, maximum)

    assert (lowest.configuration, lowest.jobs) != (highest.configuration, highest.jobs)
    for value in (minimum - 1, maximum + 1):
        with pytest.raises(InvalidEvent) as caught:
            parse_value(field, value)
        allowed = f"an integer from {minimum} to {maximum}"
        assert caught.value.details == (f"spec.{path}: {value} is not allowed; allowed: {allowed}",)


@pytest.mark.parametrize("name", SCALARS)
def test_value_reaches_component_and_plan(name):
    configuration = Configuration(**{name: 7})

    assert getattr(build_function_args(configuration, settings()), name) == 7
    (line,) = changed_settings(Configuration(), configuration)
    assert SCALARS[name].label
    assert line.startswith(f"{SCALARS[name].label} changes from ")


def test_environment_default_applies_only_to_unset_field():
    environment = settings(function_timeout_seconds=45)

    assert build_function_args(Configuration(), environment).timeout_seconds == 45
    assert build_function_args(Configuration(timeout_seconds=9), environment).timeout_seconds == 9


@pytest.mark.parametrize("path", [path for path, field in SCALAR_FIELDS.items() if field.aliases])
def test_stage_override_replaces_each_alias(path):
    """The CLI has its own table of aliases, because it does not import the parser at startup."""
    field = SCALAR_FIELDS[path]
    override = nest(field.section, {field.names[0]: 2})

    for alias in field.aliases:
        assert apply_override(nest(field.section, {alias: 1}), override) == override
