"""The settings and commands of docs/recipes.md are taken. Its code is run by tests/e2e/platforms."""

import pytest

from kn_lambda.function_yaml import manifest_of
from tests.docs.pages import ROOT, blocks, section
from tests.docs.test_functions_page import taken
from tests.kn_lambda.world import parsed

PAGE = (ROOT / "docs" / "recipes.md").read_text()


@pytest.mark.parametrize(("title", "setting"), [("A clock", "schedules"), ("A queue", "on")])
def test_a_function_yaml_is_taken(tmp_path, title, setting):
    (tmp_path / "function.yaml").write_text(*blocks(section(PAGE, f"## {title}"), "yaml"))

    event = taken("service.update", {"name": "demo/hello", **manifest_of(tmp_path)})

    assert getattr(event.configuration, setting)


@pytest.mark.parametrize("line", "".join(blocks(PAGE, "sh")).splitlines())
def test_a_command_is_taken(line):
    program, _, words = line.partition(" ")

    assert (program, bool(parsed(words))) == ("kn-lambda", True)
