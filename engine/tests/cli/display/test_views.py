"""What a deployment prints: lines, or events as JSON."""

import json
from typing import Any

import pytest

from engine.tests.cli.conftest import SampleProject

pytestmark = pytest.mark.long


def events(text: str, kind: str) -> list[dict[str, Any]]:
    return [event[kind] for event in map(json.loads, text.splitlines()) if kind in event]


def test_json_stream_includes_program_output(dev: SampleProject) -> None:
    dev.write("__main__.py", "print('hello')\nimport pulumi\npulumi.export('x', 1)\n")

    out = dev.ok("up", "--yes", "--skip-preview", "--json")

    parsed = [json.loads(line) for line in out.splitlines()]
    assert [event["sequence"] for event in parsed] == list(range(len(parsed)))
    assert "cancelEvent" in parsed[-1]
    assert [event["message"] for event in events(out, "diagnosticEvent")] == ["hello\n"]
    assert events(out, "summaryEvent")[0]["resourceChanges"] == {"create": 1}


def test_program_output_masks_secret_config(dev: SampleProject) -> None:
    dev.ok("config", "set", "--secret", "token", "s3cr3t-token")
    dev.write(
        "__main__.py",
        "import pulumi, sys\n"
        "token = pulumi.Config().require('token')\n"
        "print('by', token)\n"
        "print('from', token, file=sys.stderr)\n"
        "raise ValueError(token)\n",
    )

    for flags in ((), ("--json",)):
        result = dev.run("preview", *flags)
        assert "by [secret]" in result.out
        assert "ValueError: [secret]" in result.out
        assert "s3cr3t" not in result.out + result.err
