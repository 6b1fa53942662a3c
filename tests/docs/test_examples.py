"""The specifications and commands in the manual are valid. tests/e2e/platforms runs the code examples."""

import json
import re
import shlex

import pytest

from kn_lambda.project.function_yaml import read_manifest
from tests.docs.pages import PAGES, ROOT, blocks, read_page
from tests.docs.specifications import parse_command, with_code
from tests.kn_lambda.cli_helpers import parse_command_line

WRITTEN_PAGES = {path: path.read_text() for path in PAGES if "Do not edit" not in path.read_text()}
SPECIFICATIONS = [
    pytest.param(block, id=f"{path.stem}-{number}")
    for path, text in WRITTEN_PAGES.items()
    for number, block in enumerate(blocks(text, "yaml"))
    if block.startswith(("spec:", "metadata:"))
]
COMMANDS = sorted(
    {
        command
        for path, text in WRITTEN_PAGES.items()
        if path != ROOT / "docs" / "get-started" / "tutorial.md"  # It runs in a real shell.
        for block in blocks(text, "sh")
        for command in re.findall(r"(?m)^kn-lambda (.+?)(?: +#.*| < .*| && .*)?$", block)
    }
)


@pytest.mark.parametrize("text", SPECIFICATIONS)
def test_specification_is_valid(text, tmp_path):
    (tmp_path / "function.yaml").write_text(text)
    spec = read_manifest(tmp_path)["spec"]

    event = parse_command("service.update", {"name": "demo/hello", "spec": with_code(spec)})

    assert event.configuration.settings or event.jobs or event.handler


def test_inline_deployment_is_valid():
    (command,) = [
        text for text in blocks(read_page("reference/deployments.md"), "sh") if text.startswith("curl ")
    ]
    words = shlex.split(command)

    event = parse_command("function.deploy", json.loads(words[words.index("-d") + 1]))

    assert event.code == {"parser.py": b"def handler(event):\n    return event\n"}


@pytest.mark.parametrize("command", COMMANDS)
def test_command_is_valid(command):
    assert parse_command_line(command)
