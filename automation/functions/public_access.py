"""Decides which functions may be exposed to the internet, and when their address is open."""

from automation.errors import InvalidEvent
from automation.functions import access
from automation.functions.address_status import check_host_length
from automation.functions.state import Deployment, FunctionState, has_wrapper
from automation.settings import AutomationSettings


def public_url(state: FunctionState, settings: AutomationSettings) -> str:
    """Return the address at which a function is currently reachable from outside, or "".

    Only the wrapper of a public revision protects the address. Each revision that may get traffic must
    therefore be public and be known to have a wrapper that cannot be bypassed.
    """
    if state.suspended or access.current_policy(state).public is None or has_outdated_wrapper(state):
        return ""
    routable = access.routable(state)
    if not routable or not all(
        is_guarded(deployment) and access.is_verified(deployment, state) for deployment in routable
    ):
        return ""
    return settings.public_url_of(state.function.name)


def has_outdated_wrapper(state: FunctionState) -> bool:
    """Whether a public function runs a platform-built image whose wrapper can be bypassed."""
    if access.current_policy(state).public is None:
        return False
    # A later deployment may name such an image in `source.image`.
    hashes = {each.image: each.content_hash for each in state.deployments if each.content_hash}
    public = (each for each in access.routable(state) if each.configuration.public)
    built = filter(None, (each.content_hash or hashes.get(each.image) for each in public))
    return any(content_hash not in state.strict_wrappers for content_hash in built)


def is_guarded(deployment: Deployment) -> bool:
    """Return whether a revision is public, and has a wrapper."""
    return deployment.configuration.public is not None and has_wrapper(deployment)


def require_guards(decided: FunctionState, settings: AutomationSettings) -> None:
    """Raise InvalidEvent if a function is to be public but has no address or no protection."""
    configuration, build = decided.configuration, decided.build
    if configuration.public is None:
        return
    problems = check_host_length(decided, settings.functions)
    if not settings.functions.domain:
        problems.append(
            "spec.http.public: this environment has no domain for functions; use `http: {}`, or set "
            "functionDomain in the environment's stack"
        )
    target = build if build and build.is_live else decided.deployment
    if target and not has_wrapper(target):
        problems.append(
            "spec.http.public: an image built from a Dockerfile cannot prevent callers from impersonating "
            "the Broker; set spec.runtime.protocol to http or lambda, to protect it with the platform's proxy"
        )
    auth_variables = {
        "tokenFrom": configuration.public.token_from,
        "signatureFrom": configuration.public.signature_from,
    }
    problems += [
        f"spec.http.{key}: the function has no variable {name}; store it as a secret, and use it "
        f"(CLI: `kn-lambda secret set {decided.function} {name}`, then deploy with `--secret {name}`)"
        for key, name in auth_variables.items()
        if name and name not in configuration.variables
    ]
    if problems:
        raise InvalidEvent(problems[0], details=tuple(problems))
