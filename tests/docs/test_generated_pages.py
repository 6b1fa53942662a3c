"""The generated reference pages match the code."""

import jsonschema
import pytest

from automation import schemas
from kn_lambda.project.function_yaml import read_manifest
from tests.docs.generate import function_yaml
from tests.docs.generate.__main__ import GENERATORS
from tests.docs.specifications import parse_command, with_code


@pytest.mark.parametrize("generator", GENERATORS, ids=lambda generator: generator.PAGE.name)
def test_page_is_current(generator):
    assert generator.PAGE.read_text() == generator.render(), "run `make docs`"


def test_every_function_yaml_field_is_documented():
    aliases = {
        f"{path.rpartition('.')[0]}.{alias}".removeprefix(".")
        for path, field in function_yaml.FIELDS.items()
        for alias in field.aliases
    }

    assert function_yaml.schema_fields().keys() == function_yaml.FIELDS.keys() | aliases


@pytest.mark.parametrize("path", function_yaml.FIELDS)
def test_function_yaml_example_is_valid(path, tmp_path):
    example = function_yaml.example_yaml(function_yaml.FIELDS[path])
    (tmp_path / "function.yaml").write_text(example)
    data = {"metadata": {"namespace": "demo", "name": "hello"}, **read_manifest(tmp_path)}
    data["spec"] = with_code(data["spec"])

    parse_command("service.update", data)

    # `jsonschema.validate` would check the schema itself each time, which takes half a second.
    schema = schemas.document("io.knative.lambda.command.service.update", "v1.0")
    jsonschema.Draft202012Validator(schema).validate(data)
    assert f"{path.rpartition('.')[2]}:" in example
