"""Log messages and unsupported requests from programs."""

from typing import Any

import pulumi
import pytest

from engine import Engine, StackRef, UpdateFailed
from engine.tests.fake import World


def test_emits_program_logs_except_debug(engine: Engine, stack: StackRef) -> None:
    events: list[dict[str, Any]] = []

    def program() -> None:
        pulumi.log.debug("details")
        pulumi.log.info("by the way")
        pulumi.log.warn("careful")

    engine.up(stack, program, on_event=events.append)

    diagnostics = [event["diagnosticEvent"] for event in events if "diagnosticEvent" in event]
    assert [(item["severity"], item["message"]) for item in diagnostics] == [
        ("info#err", "by the way"),
        ("warning", "careful"),
    ]


@pytest.mark.parametrize(
    ("program", "named"),
    [
        pytest.param(
            lambda: pulumi.CustomResource("aws:s3:Bucket", "b", {}),
            "no provider for package 'aws'",
            id="package",
        ),
        pytest.param(
            lambda: pulumi.ComponentResource("fake:index:Remote", "c", {}, None, remote=True),
            "remote component",
            id="remote",
        ),
        pytest.param(
            lambda: pulumi.export("x", pulumi.runtime.call("fake:index:Thing/method", {})),
            "method",
            id="call",
        ),
    ],
)
def test_rejects_unsupported_features_before_changes(
    engine: Engine, stack: StackRef, world: World, program: Any, named: str
) -> None:
    with pytest.raises(UpdateFailed, match=named):
        engine.up(stack, program)

    assert world.resources == {}
    assert world.names("create") == []
