"""Decides whether a new image can be an earlier one with other code, or has to be built. Pure.

Any doubt leads to a build, and so does any error: then the same build goes on with a Job of the same name.

Plan, log, `reused_image` of the build and its attestation tell of a reuse. There is none if

- packages, the version, the handler's name, the base image's name or the platform's own part differ, or the
  last build is over 24 hours old: fixes of base images arrive a day later at most;
- something runs after the code is copied: TypeScript that is compiled, install scripts, `prepare`, packages
  from the folder itself;
- the build is forced or a retry, vulnerabilities were found since the last build, or a scan refuses the new
  image.
"""

import datetime
from dataclasses import replace
from typing import Final

from automation.events.model import BuildStart
from automation.functions.state import Build, BuiltImage, FunctionState, PreparedBuild, Reuse
from automation.source.image_layers import COMPILED, FRESH
from components import naming

MAX_PUSHED_BYTES: Final = 10 * 1024 * 1024
"""Biggest build context whose code the service itself puts into an image.

A replica has one core, which other events need, too.
"""


def begun(state: FunctionState, prepared: PreparedBuild, now: datetime.datetime) -> FunctionState:
    """Return the state with how its new build makes the image."""
    built = state.built
    same = is_like(built, prepared.below_code, now)
    if not same and is_like(prepared.alike, prepared.below_code, now):
        built, same = prepared.alike, True
    if built and same and built.image and not (_has_news(state, built) or _wants_a_build(prepared)):
        return replace(state, reuse=Reuse(image=built.image), built=built)
    if not prepared.below_code:
        return replace(state, reuse=None, built=None)
    if not (built and same and built.unfit):
        built = BuiltImage(below_code=prepared.below_code, began_at=now, unfit=prepared.unfit)
    return replace(state, reuse=None, built=built)


def is_like(built: BuiltImage | None, below_code: str, now: datetime.datetime) -> bool:
    """Whether a young image has this below its code."""
    return built is not None and built.below_code == below_code and now - built.began_at < FRESH


def is_small(state: FunctionState, context_bytes: int) -> bool:
    """Whether the image of a new build can be pushed by the service itself: only a little code is new.

    To compile takes the memory and the CPU of a build.
    """
    return state.reuse is not None and not compiler(state) and context_bytes <= MAX_PUSHED_BYTES


def by_service(state: FunctionState) -> FunctionState:
    """Return the state with a build whose image the service itself has pushed."""
    assert state.reuse
    return replace(state, reuse=replace(state.reuse, by_service=True))


def succeeded(state: FunctionState, image: str) -> FunctionState:
    """Return the state once the latest build's image is rolled out, which later ones may reuse."""
    if state.reuse or state.built is None or state.built.unfit or "@" not in image:
        return state
    return replace(state, built=replace(state.built, image=image))


def compiler(state: FunctionState) -> str:
    """Return the tag of the compiler that a build keeps for changed code; empty: nothing is compiled."""
    below = state.built.below_code if state.built else ""
    return below if below.startswith(COMPILED) else ""


def in_full(
    state: FunctionState, build: Build, now: datetime.datetime, *, unfit: bool = False
) -> FunctionState:
    """Return the state with a full build in the place of one that was to reuse an image.

    The image gets a tag of its own, as the other may be taken. `unfit` means that such images never can be
    reused, which is then not tried again for a day.
    """
    patience = build.lost_at - build.started_at if build.lost_at and build.started_at else None
    again = replace(
        build,
        image=f"{build.image}-{naming.digest(build.job_name)}",
        started_at=now,
        lost_at=None if patience is None else now + patience,
    )
    built = state.built and replace(state.built, began_at=now, image="", unfit=unfit)
    return replace(state, build=again, reuse=None, built=built)


def _has_news(state: FunctionState, built: BuiltImage) -> bool:
    """Whether vulnerabilities were found since the image was built: a new build may have their fixes."""
    return state.exposed is not None and state.exposed.found_at > built.began_at


def _wants_a_build(prepared: PreparedBuild) -> bool:
    event = prepared.event
    return prepared.in_full or event.force or (isinstance(event, BuildStart) and event.retry)
