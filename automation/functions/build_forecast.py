"""Predicts the end of a build that has just started, so that a plan shows the final state."""

import datetime
from dataclasses import replace

from automation.events.model import BuildComplete, BuildRequest
from automation.events.scan_policy import ALLOW_ALL
from automation.functions.inputs import EventInput
from automation.functions.state import FunctionState
from automation.functions.state_machine import decide
from automation.source.image_layers import PushedImage


def after_build(state: FunctionState, request: EventInput, now: datetime.datetime) -> FunctionState:
    """Return the state after the build that the event started, joined or configured succeeds.

    `state` is the state after the event. Without such a build, it is returned unchanged. The future image is
    named by its tag, because its digest is not known yet. Its scan and replay test are assumed to pass.
    """
    if not isinstance(request.event, BuildRequest) or state.build is None or not state.build.is_live:
        return state
    passing = replace(request, scan_policy=ALLOW_ALL, passes_replay_test=True)
    return with_build_completed(state, passing, now)[0]


def with_build_completed(
    state: FunctionState, request: EventInput, now: datetime.datetime, pushed: PushedImage | None = None
) -> tuple[FunctionState, BuildComplete]:
    """Return the state after the event's build succeeds, and the event for that success.

    `pushed` is its image, if that is known.
    """
    event, build = request.event, state.build
    assert build is not None
    result = BuildComplete(
        meta=replace(event.meta, id=f"end-of-{build.job_name}", time=None, plan_id=None),
        function=state.function,
        image_uri=build.image,
        content_hash=build.content_hash,
        job_name=build.job_name,
        build_id=build.build_id,
        image_digest=pushed.digest if pushed else None,
        image_bytes=pushed.image_bytes if pushed else None,
    )
    completion = replace(
        request,
        event=result,
        build=None,
        superseded=(),
        build_queue=None,
        image_architecture=pushed.architecture if pushed else "",
    )
    return decide(state, completion, now)[0], result
