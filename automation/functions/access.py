"""Who may invoke a function at its public address, and how configuration changes affect that.

Each revision's wrapper enforces authentication, but authentication belongs to the address. These rules keep
the two consistent. Traffic is never shared with a revision that admits more callers than the newest one, and
only a user's explicit event widens access.
"""

from dataclasses import replace
from typing import Final

from automation.events.configuration import EMPTY_CONFIGURATION, ENV_PREFIX, Configuration, SecretVariable
from automation.functions.state import Deployment, FunctionState, Rollout

Credential = tuple[str, ...]
"""A kind of authentication, followed by a literal value or by the name and key of a Secret."""

_ANONYMOUS: Final[Credential] = ("anonymous",)


def admits_more(configuration: Configuration, other: Configuration) -> bool:
    """Whether a configuration admits callers from the internet that the other one rejects."""
    accepted = _credentials(other)
    return _ANONYMOUS not in accepted and not _credentials(configuration) <= accepted


def _credentials(configuration: Configuration) -> frozenset[Credential]:
    """Return the credentials that the public address accepts. Empty if the function is private."""
    public = configuration.public
    if public is None:
        return frozenset()
    if not (public.token_from or public.signature_from):
        return frozenset([_ANONYMOUS])
    credentials: set[Credential] = set()
    for kind, variable in (("token", public.token_from), ("signature", public.signature_from)):
        source = configuration.by_name.get(variable, "")
        if isinstance(source, SecretVariable):
            credentials.add((kind, source.secret, source.key))
        else:
            credentials.update((kind, value) for value in source.split())
    return frozenset(credentials)


def current_policy(state: FunctionState) -> Configuration:
    """Return the configuration that currently controls access to the function."""
    return EMPTY_CONFIGURATION if is_withdrawn(state) else _intended_policy(state)


def _intended_policy(state: FunctionState) -> Configuration:
    """Return the configuration that controls access once the rollout is complete."""
    if state.deployment is None or state.configuration.public is None:
        return EMPTY_CONFIGURATION
    return state.deployment.configuration


def is_withdrawn(state: FunctionState) -> bool:
    """Whether the address is closed although a public revision may still run.

    Removing `public` takes effect when the event is recorded, even if the next revision needs a build. If
    a later event adds `public` with stricter authentication, the address does not open to the old revision.
    """
    return state.configuration.public is None or any(
        (deployment.is_withdrawn or deployment.number == state.withdrawn)
        and admits_more(deployment.configuration, state.configuration)
        for deployment in routable(state)
    )


def with_withdrawal(state: FunctionState) -> FunctionState:
    """Return the state with `withdrawn` set as its configuration requires."""
    running = state.serving
    if running and running.configuration.public and state.configuration.public is None:
        return replace(state, withdrawn=running.number)
    return replace(state, withdrawn=None) if state.withdrawn and not is_withdrawn(state) else state


def made_private(state: FunctionState) -> FunctionState:
    """Return the state with the public address withdrawn, and nothing else changed."""
    build, newest = state.build, state.deployment
    if build and build.is_unfinished:
        build = replace(build, spec=build.spec.without_public_address())
    if newest and newest.configuration.public:
        newest = replace(newest, is_withdrawn=True)
    return with_withdrawal(replace(state, build=build, deployment=newest))


def with_authentication_of(configuration: Configuration, policy: Configuration) -> Configuration:
    """Return a configuration with the `public` section of another one, and the variables that it names."""
    variables = (policy.public.token_from, policy.public.signature_from) if policy.public else ()
    return configuration.with_settings_from(
        policy, ["public", *(ENV_PREFIX + name for name in variables if name)]
    )


def describe_widening(before: FunctionState, after: FunctionState) -> str:
    """Describe how a change widens access from the internet. Empty if it does not."""
    old, new = current_policy(before), _intended_policy(after)
    if new.public is None or not admits_more(new, old):
        return ""
    if old.public is None:
        protection = "without" if _ANONYMOUS in _credentials(new) else "with"
        return f"the function becomes public, {protection} authentication"
    if _ANONYMOUS in _credentials(new):
        return "the public address no longer requires authentication"
    return "the public address will accept tokens or signing keys that it currently rejects"


def restores_credentials(before: FunctionState, after: FunctionState) -> bool:
    """Whether an address that stays authenticated accepts additional credentials after a change."""
    old, new = current_policy(before), _intended_policy(after)
    return old.public is not None and _ANONYMOUS not in _credentials(new) and admits_more(new, old)


def restricts_access(deployment: Deployment, stable: Deployment | None) -> bool:
    """Whether a public deployment rejects callers that the stable one admits."""
    configuration = deployment.configuration
    return (
        stable is not None
        and configuration.public is not None
        and admits_more(stable.configuration, configuration)
    )


def routable(state: FunctionState) -> tuple[Deployment, ...]:
    """Return the deployments to which Knative may send requests.

    Until the newest revision is ready, its share goes to the latest ready one. That may be any revision
    after the stable one. The result is empty if the record does not know all of them.
    """
    rollout, newest = state.rollout, state.deployment
    if newest is None:
        return ()
    if rollout is None or rollout.has_arrived:
        return (newest,)
    targets = _list_targets(state, rollout, newest)
    return targets and (*targets, *_list_replaced(state, rollout.stable))


def _list_replaced(state: FunctionState, stable: int) -> list[Deployment]:
    """Return the deployments that keep their traffic until Knative has applied the new Route.

    That takes a moment, or lasts while the Route names a failed revision. Only a ready deployment proves it.
    A public prebuilt image gets no traffic before it is ready.
    """
    last_ready = max((each.number for each in state.deployments if each.ready_at), default=0)
    return [
        each
        for each in state.previous
        if each.number >= max(last_ready, stable)
        and (each.configuration.public is None or each.content_hash or each.ready_at)
    ]


def _list_targets(state: FunctionState, rollout: Rollout, newest: Deployment) -> tuple[Deployment, ...]:
    """Return the deployments that the Route of an unfinished rollout may refer to."""
    stable = state.find_deployment(rollout.stable)
    if rollout.stable_revision and (stable is None or stable.revision != rollout.stable_revision):
        is_recovering = stable is newest  # see `rollouts.after_interruption`
        if not is_recovering:
            return ()
    if rollout.percent == 0:
        return tuple(candidate for candidate in state.deployments if candidate.number == rollout.stable)
    if newest.revision:
        return tuple(
            candidate
            for candidate in state.deployments
            if candidate.number in (rollout.stable, newest.number)
        )
    first = max(rollout.stable, 1)
    candidates = tuple(candidate for candidate in state.deployments if candidate.number >= first)
    return candidates if len(candidates) > newest.number - first else ()


def is_verified(deployment: Deployment, state: FunctionState) -> bool:
    """Whether a public deployment is known to have a wrapper that enforces its authentication.

    The platform adds the wrapper to the images that it builds. Any other image only becomes ready after it
    has passed the probe, see `needs_probe`. If an update was interrupted before any revision was ready,
    its unrecorded revision may get the traffic, and nothing is known about that one.
    """
    if deployment.number == state.interrupted and not deployment.ready_at:
        return False
    if deployment.content_hash or deployment.ready_at:
        return True
    return any(other.ready_at and other.runs_as(deployment) for other in routable(state))


def needs_probe(state: FunctionState) -> bool:
    """Whether the newest deployment is a public prebuilt image that has not passed the probe."""
    newest = state.deployment
    if newest is None or newest.content_hash or newest.configuration.public is None:
        return False
    return state.probed != newest.number
