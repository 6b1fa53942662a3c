"""Progress messages of provider calls become engine events."""

from typing import Any

from engine import Engine, StackRef
from engine.provider import Properties
from engine.tests.fake import Thing, World
from kn_common.kubernetes_client import progress


def test_progress_is_ephemeral_and_deduplicated(engine: Engine, stack: StackRef, world: World) -> None:
    def wait(_: str, __: Properties) -> None:
        for text in ("1 of 2 pods", "1 of 2 pods", "", "2 of 2 pods"):
            progress.report(text)

    world.faults["create", "slow"] = wait
    events: list[dict[str, Any]] = []

    engine.up(stack, lambda: Thing("slow"), on_event=events.append)

    diagnostics = [event["diagnosticEvent"] for event in events if "diagnosticEvent" in event]
    assert [(body["message"], body["ephemeral"]) for body in diagnostics] == [
        ("1 of 2 pods", True),
        ("2 of 2 pods", True),
    ]
    assert all(body["urn"].endswith("::slow") for body in diagnostics)
