"""Commands that pages show for an event."""

import json
import shlex

import pytest

from console.command_lines import format_command
from kn_lambda.flags import build_parser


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
def test_commands_shown_for_an_event_are_valid_for_kn_lambda(kind, data, command):
    event = {"type": f"io.knative.lambda.{kind}", "subject": "acme/hello", "data": data}
    found = format_command(event)

    if command:
        assert found == command
    words = shlex.split(found)
    name = " ".join(words[:1])
    given = vars(build_parser(name).parse_intermixed_args(words[1:]))
    if name == "send":
        assert (given["type"], given["subject"], json.loads(given["data"])) == (
            event["type"],
            "acme/hello",
            data,
        )
