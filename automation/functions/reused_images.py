"""Decides whether an earlier image can be reused with new code, or a full build is needed.

Any doubt or error leads to a full build, which continues with a Job of the same name. Reuse is reported in
the plan, the log, the build's `reused_image` and its attestation. An image is not reused if:
- the dependencies, version, handler name, base image name or platform files differ
- the last full build is over 24 hours old, so that base image fixes arrive within a day
- something runs after the code is copied: TypeScript compilation, install scripts, `prepare`, or local
  packages
- the build is forced or is a retry
- vulnerabilities were found since the last build, or a scan blocks the new image
"""

import datetime
from dataclasses import replace
from typing import Final

from automation.events.model import BuildStart
from automation.functions.inputs import PreparedBuild
from automation.functions.state import Build, BuiltImage, FunctionState, ImageReuse
from automation.source.image_layers import COMPILED_HASH_PREFIX, MAX_REUSE_AGE
from components import naming

MAX_PUSHED_BYTES: Final = 10 * 1024 * 1024
"""Maximum size of a build context whose code the control plane itself pushes as a layer.

A replica has one core, which other events also need.
"""


def choose_build_method(
    state: FunctionState, prepared: PreparedBuild, now: datetime.datetime
) -> FunctionState:
    """Return the state with the image that its new build reuses, if any."""
    built = state.built
    is_match = is_reusable(built, prepared.base_layers_hash, now)
    if not is_match and is_reusable(prepared.similar_image, prepared.base_layers_hash, now):
        built, is_match = prepared.similar_image, True
    if (
        built
        and is_match
        and built.image
        and not (_has_new_vulnerabilities(state, built) or _requires_full_build(prepared))
    ):
        return replace(state, reuse=ImageReuse(image=built.image), built=built)
    if not prepared.base_layers_hash:
        return replace(state, reuse=None, built=None)
    if not (built and is_match and built.needs_full_build):
        built = BuiltImage(
            base_layers_hash=prepared.base_layers_hash,
            began_at=now,
            needs_full_build=prepared.needs_full_build,
        )
    return replace(state, reuse=None, built=built)


def is_reusable(built: BuiltImage | None, base_layers_hash: str, now: datetime.datetime) -> bool:
    """Whether an image is recent and has these base layers."""
    return (
        built is not None
        and built.base_layers_hash == base_layers_hash
        and now - built.began_at < MAX_REUSE_AGE
    )


def is_small(state: FunctionState, context_bytes: int) -> bool:
    """Whether the new code is small enough for the control plane to push the image itself.

    Compiled code is excluded, because compilation needs the memory and CPU of a build pod.
    """
    return state.reuse is not None and not compiler_tag(state) and context_bytes <= MAX_PUSHED_BYTES


def mark_pushed_in_process(state: FunctionState) -> FunctionState:
    """Return the state with a build whose image the control plane itself has pushed."""
    assert state.reuse
    return replace(state, reuse=replace(state.reuse, by_service=True))


def record_reusable_image(state: FunctionState, image: str) -> FunctionState:
    """Return the state with the latest build's image recorded for later reuse."""
    if state.reuse or state.built is None or state.built.needs_full_build or "@" not in image:
        return state
    return replace(state, built=replace(state.built, image=image))


def compiler_tag(state: FunctionState) -> str:
    """Return the tag under which a build caches its compiler. Empty if nothing is compiled."""
    base_hash = state.built.base_layers_hash if state.built else ""
    return base_hash if base_hash.startswith(COMPILED_HASH_PREFIX) else ""


def fall_back_to_full_build(
    state: FunctionState, build: Build, now: datetime.datetime, *, needs_full_build: bool = False
) -> FunctionState:
    """Return the state with a full build in place of a build that would have reused an image.

    The image gets a new tag, because the old tag may be taken. `unfit` means that such images cannot be
    reused, so reuse is not attempted again for a day.
    """
    timeout = build.lost_at - build.started_at if build.lost_at and build.started_at else None
    full_build = replace(
        build,
        image=f"{build.image}-{naming.digest(build.job_name)}",
        started_at=now,
        lost_at=None if timeout is None else now + timeout,
    )
    built = state.built and replace(state.built, began_at=now, image="", needs_full_build=needs_full_build)
    return replace(state, build=full_build, reuse=None, built=built)


def _has_new_vulnerabilities(state: FunctionState, built: BuiltImage) -> bool:
    """Whether vulnerabilities were found since the image was built. A new build may fix them."""
    return state.current_exposure is not None and state.current_exposure.found_at > built.began_at


def _requires_full_build(prepared: PreparedBuild) -> bool:
    event = prepared.event
    return prepared.in_full or event.force or (isinstance(event, BuildStart) and event.retry)
