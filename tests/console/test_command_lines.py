"""Tests the CLI commands that the console shows for an event."""

import json
import shlex

import pytest

from kn_lambda.terminal.flags import build_parser
from service.console.command_lines import format_command


@pytest.mark.parametrize(
    ("kind", "data", "command"),
    [
        ("command.function.rollback", {"revision": 3}, "rollback acme/hello 3"),
        ("command.function.rollback", {"revision": "e 1", "reason": "it's slow"}, None),
        ("command.function.promote", {"percent": 50}, "promote acme/hello 50"),
        ("command.service.delete", {}, "delete acme/hello"),
        ("invoke.sync", {"payload": {"name": "Ada"}}, 'invoke acme/hello \'{"name": "Ada"}\''),
        ("command.build.start", {"force": True}, None),
    ],
)
def test_shown_command_is_valid(kind, data, command):
    event = {"type": f"io.knative.lambda.{kind}", "subject": "acme/hello", "data": data}
    shown = format_command(event)

    if command:
        assert shown == command
    words = shlex.split(shown)
    name = " ".join(words[:1])
    arguments = vars(build_parser(name).parse_intermixed_args(words[1:]))
    if name == "send":
        assert (arguments["type"], arguments["subject"], json.loads(arguments["data"])) == (
            event["type"],
            "acme/hello",
            data,
        )
