"""Probes a public function with a prebuilt image before its address routes requests to it.

Only the platform's wrapper enforces authentication, and an image does not reveal whether it contains the
wrapper. The probe sends the revision requests that a wrapper rejects. They carry the header that Knative sets
on requests to the public address.
"""

import datetime
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from http import HTTPStatus
from typing import Final
from urllib.parse import urlsplit

from automation.errors import DependencyUnavailable
from automation.events.configuration import Public
from automation.functions import access
from automation.functions.failure_kinds import FailureKind
from automation.functions.inputs import RolloutObserved
from automation.functions.state import FunctionState
from automation.invocations.invoker import FunctionClient
from automation.settings import AutomationSettings
from components.manifests.function import CANARY_TAG
from components.manifests.public_address import ORIGINAL_HOST

_NO_WRAPPER: Final = "the image does not protect its public address"
_REMEDY: Final = "deploy the code instead of the image, or remove spec.http.public"
_EVENT: Final = {"ce-type": "io.knative.lambda.probe"}


def apply_public_probe(
    observation: RolloutObserved,
    state: FunctionState,
    settings: AutomationSettings,
    functions: FunctionClient,
    clock: Callable[[], datetime.datetime],
) -> RolloutObserved:
    """Return the status of a revision, corrected by the probe if the revision needs one."""
    newest, rollout = state.deployment, state.rollout
    if newest is None or not (
        observation.ready and observation.number == newest.number and access.needs_probe(state)
    ):
        return observation
    host = urlsplit(settings.public_url_of(state.function.name)).netloc
    if not host:
        return observation
    unready = replace(observation, ready=False, revision="")
    rejected = replace(
        unready, failed_since=observation.at or clock(), final=True, kind=FailureKind.UNPROTECTED
    )
    # Another probe would keep an instance running.
    if rollout and rollout.failure and rollout.failure_kind is FailureKind.UNPROTECTED:
        return replace(rejected, message=rollout.failure)
    is_split = rollout is not None and rollout.percent < 100
    name = f"{CANARY_TAG}-{state.function.name}" if is_split else state.function.name
    assert newest.configuration.public is not None
    for request, headers, expected in _probes(newest.configuration.public):
        try:
            status = functions.probe(name, {ORIGINAL_HOST: host, **headers})
        except DependencyUnavailable as error:
            return replace(unready, message=f"its authentication could not be probed: {error.message}")
        if status != expected:
            problem = f"{request} got {status} instead of {expected:d}"
            return replace(rejected, message=f"{_NO_WRAPPER}: {problem}; {_REMEDY}")
    return observation


def _probes(public: Public) -> Iterator[tuple[str, Mapping[str, str], HTTPStatus]]:
    """Yield each probe's description, its headers, and the status with which a wrapper rejects it."""
    if public.token_from or public.signature_from:
        yield "a request without credentials", {}, HTTPStatus.UNAUTHORIZED
    yield "a CloudEvent from the internet", _EVENT, HTTPStatus.FORBIDDEN
