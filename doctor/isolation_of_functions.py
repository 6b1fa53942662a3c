"""Finds the functions whose code, build, source location or image `tenantIsolation` would reject."""

import contextlib
import re
from collections.abc import Iterable, Iterator
from typing import Final

from automation.adapters import engine_factory
from automation.adapters.s3 import S3Store
from automation.builds.revision_code import read_code, spool_to_file
from automation.errors import SourceNotFound
from automation.events.event_rules import RESPONSE_TYPES
from automation.events.model import FunctionId
from automation.events.parser import ACCEPTED_TYPES
from automation.function_stacks.function_list import list_unreadable, read_states
from automation.functions.admission import image_problems
from automation.functions.state import Deployment, FunctionState
from automation.functions.texts import describe_unreadable
from automation.ports import SourceStore
from automation.settings import AutomationSettings
from automation.source import build_context
from automation.source.languages import DOCKERFILE
from components import naming

_BROKER_VARIABLE: Final = b"BROKER_URL"
_BROKER_HOST: Final = re.compile(rb"-broker-ingress\b|\bknative-lambda-consumer\b")
_COMMAND: Final = re.compile(
    b"|".join(re.escape(name.encode()) for name in ACCEPTED_TYPES if name not in RESPONSE_TYPES)
)
_BATCH_SIZE: Final = 50


def find_affected_functions(settings: AutomationSettings) -> Iterator[tuple[str, str]]:
    """Yield each problem with its remedy. `settings` have the key. Raises PlatformError and ValueError."""
    engine = engine_factory.create(settings)
    try:
        with contextlib.closing(S3Store(settings)) as store:
            stacks = [stack.name for stack in engine.list_stacks()]
            states = dict(zip(stacks, read_states(engine, stacks, _BATCH_SIZE), strict=True))
            for stack in list_unreadable(engine, (stack for stack in stacks if not states[stack])):
                problem, _, remedy = describe_unreadable([stack]).partition("; ")
                yield problem, remedy
            for state in filter(None, states.values()):
                yield from _check_build(state)
                if (deployment := state.deployment) and deployment.content_hash:
                    yield from _check_location(state.function, deployment, settings)
                    yield from _check_code(state.function, deployment, store, settings)
                elif deployment:
                    yield from _check_image(state.function, deployment, settings)
    finally:
        engine.close(0)


def _check_build(state: FunctionState) -> Iterator[tuple[str, str]]:
    if state.build and state.build.is_live:
        yield (
            f"the unfinished build of {state.function} keeps the credentials of the registry and the storage",
            "wait until it has finished: kn-lambda ls",
        )
    if state.deployment and state.deployment.handler == DOCKERFILE.manifest:
        yield (
            f"the Dockerfile of {state.function} will run without credentials in its next build",
            "check that its base images are public or the tenant's own, and that no step uses AWS",
        )


def _check_location(
    function: FunctionId, deployment: Deployment, settings: AutomationSettings
) -> Iterator[tuple[str, str]]:
    location = deployment.origin.location if deployment.origin else ""
    bucket, _, key = location.removeprefix("s3://").partition("/")
    ids = function.third_party_id, function.parser_id
    if location and not naming.is_own_source(key, *ids, is_upload=bucket == settings.context_bucket):
        is_shared = (bucket, key) == (settings.source_bucket, naming.source_prefix(function.parser_id))
        limit = (
            "only an operator's build.start can"
            if is_shared and settings.build.source_place == naming.OWN_FIRST
            else "its next build cannot"
        )
        yield (
            f"{function} keeps running, but {limit} read {location}",
            f"move the code to {naming.own_source_prefix(*ids)}, or use kn-lambda deploy",
        )


def _check_image(
    function: FunctionId, deployment: Deployment, settings: AutomationSettings
) -> Iterator[tuple[str, str]]:
    for problem in image_problems(deployment.image, function, settings):
        yield (
            f"{function} keeps running, but deploying its specification will fail: {problem}",
            "copy the image to an allowed repository",
        )


def _check_code(
    function: FunctionId, deployment: Deployment, store: SourceStore, settings: AutomationSettings
) -> Iterator[tuple[str, str]]:
    try:
        code = read_code(store, settings, function, deployment.content_hash)
    except SourceNotFound:
        return
    with (
        spool_to_file(code) as context,
        build_context.open_source_files(context, deployment.handler, set()) as files,
    ):
        for path, _, chunks in files:
            yield from _check_file(function, path, chunks)


def _check_file(function: FunctionId, path: str, chunks: Iterable[bytes]) -> Iterator[tuple[str, str]]:
    """Search for literal names. Code that composes them at run time is not found."""
    content = b"".join(chunks)
    if _BROKER_HOST.search(content):
        yield f"{function} will not reach the Broker's address in {path}", "read the address from BROKER_URL"
    if _BROKER_VARIABLE in content and (command := _COMMAND.search(content)):
        yield (
            f"{function} may send {command[0].decode()} to BROKER_URL in {path}, which will get 403",
            "send commands to the event API with a token, and invoke functions through FUNCTIONS_URL",
        )
