"""Functions on the internet: which may be there, and when their address leads to them. Pure."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final

from automation.errors import InvalidEvent
from automation.events.configuration import Configuration
from automation.functions import access
from automation.functions.address_status import check_host_length
from automation.functions.state import Deployment, FunctionState
from automation.settings import AutomationSettings
from automation.source.languages import DOCKERFILE
from components.manifests.function import FunctionArgs

INSTANCES: Final = "public_instances"
"""Field of a public function in the list of functions, with the result of `instances`."""


def url(state: FunctionState, settings: AutomationSettings) -> str:
    """Return the address that leads to a function from outside now; empty: none.

    Only the wrapper of a public revision protects the address. So each revision that may get traffic has to
    be public, and be known to have a wrapper.
    """
    if access.current_policy(state).public is None:
        return ""
    routable = access.routable(state)
    if not routable or not all(is_guarded(one) and access.is_verified(one, state) for one in routable):
        return ""
    return settings.public_url_of(state.function.name)


def has_outdated_wrapper(state: FunctionState) -> bool:
    """Whether a public function runs an image that the platform built with a wrapper that can be bypassed."""
    return access.current_policy(state).public is not None and any(
        one.configuration.public and one.content_hash and one.content_hash not in state.strict_wrappers
        for one in access.routable(state)
    )


def is_guarded(deployment: Deployment) -> bool:
    """Return whether a revision is public, and has a wrapper."""
    return deployment.configuration.public is not None and deployment.handler != DOCKERFILE.manifest


def instances(state: FunctionState) -> int:
    """Return how many instances callers from outside can have a function start, now or after its build."""
    if state.is_gone:
        return 0
    running = (one.configuration for one in (state.deployment, state.serving) if one)
    return max(_instances(one) for one in (state.configuration, *running))


def _instances(configuration: Configuration) -> int:
    return (configuration.max_scale or FunctionArgs.max_scale) if configuration.public else 0


def require_guards(decided: FunctionState, settings: AutomationSettings) -> None:
    """Raise InvalidEvent if a function is to be public, and has no address or nothing to guard it."""
    wanted, build = decided.configuration, decided.build
    if wanted.public is None:
        return
    problems = check_host_length(decided, settings.functions)
    if not settings.functions.domain:
        problems.append(
            "spec.http.public: this environment has no domain for functions; use `http: {}`, or set "
            "functionDomain in the environment's stack"
        )
    runs = build if build and build.is_live else decided.deployment
    if runs and runs.handler == DOCKERFILE.manifest:
        problems.append(
            "spec.http.public: an image built from a Dockerfile cannot prevent callers from "
            "impersonating the Broker; remove `public`, or start the server with a Procfile instead of "
            "the Dockerfile"
        )
    named = {"tokenFrom": wanted.public.token_from, "signatureFrom": wanted.public.signature_from}
    problems += [
        f"spec.http.{key}: the function has no variable {name}; store it with `kn-lambda secret set "
        f"{decided.function} {name}`, then deploy with `--secret {name}`"
        for key, name in named.items()
        if name and name not in wanted.variables
    ]
    if problems:
        raise InvalidEvent(problems[0], details=tuple(problems))


def require_room(
    before: FunctionState,
    decided: FunctionState,
    settings: AutomationSettings,
    listed: Callable[[str], Iterable[Mapping[str, Any]]],
) -> None:
    """Raise InvalidEvent if more public instances take a third party beyond its limit.

    `listed` returns a third party's part of the list of functions.
    """
    wanted, function = instances(decided), decided.function
    if wanted <= instances(before):
        return
    owner = function.third_party_id
    most = settings.functions.public_instances_of(owner)
    others = sum(one.get(INSTANCES, 0) for one in listed(owner) if one["parser_id"] != function.parser_id)
    if wanted + others > most:
        left = max(0, most - others)
        remedy = f"set spec.scaling.maxReplicas to {left}" if left else "remove `public`"
        raise InvalidEvent(
            f"spec.http.public: the public functions of {owner} are limited to {most} replicas in total; "
            f"this function requests {wanted} and the others use {others}; {remedy}, or raise "
            "functionPublicInstances in the environment's stack"
        )
