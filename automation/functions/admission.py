"""Admission checks for function specs: images, storage, Secrets, connections and more."""

from collections.abc import Iterable
from dataclasses import replace
from urllib.parse import urlsplit

from automation.errors import InvalidEvent
from automation.events.configuration import Configuration, SecretVariable
from automation.events.model import BuildComplete, BuildFailed, FunctionDeploy, FunctionId
from automation.functions import build_results, tenant_images
from automation.functions.automatic_rollback import NO_LIMIT
from automation.settings import UNORDERED_TRIGGERS, AutomationSettings
from components import naming
from components.manifests.function_connections import FUNCTIONS
from components.manifests.placement import ANYWHERE
from components.naming import stages
from components.settings.tenant_placement import Workload


def admit(event: FunctionDeploy, settings: AutomationSettings) -> None:
    """Raise InvalidEvent, listing all problems, if this environment cannot run the spec."""
    problems = [
        *image_problems(event.image, event.function, settings),
        *_endpoint_problems(event.source_endpoint, settings),
        *_failure_limit_problems(event.configuration, settings),
        *_secret_problems(event, settings),
        *_connection_problems(event, settings),
        *node_selector_problems(
            "spec.jobs", event.jobs.node_selector if event.jobs else None, event.function, settings
        ),
    ]
    schedule_names = {schedule.name for schedule in event.configuration.schedules}
    if (
        event.jobs
        and "schedules" in event.specified_fields
        and (unknown := set(event.jobs.schedules) - schedule_names)
    ):
        problems.append(f"spec.jobs.schedules: {', '.join(sorted(unknown))} not found in spec.schedules")
    if event.configuration.ordered and not settings.keeps_order:
        problems.append(f"spec.ordered: {UNORDERED_TRIGGERS}")
    if event.configuration.replay_test and settings.functions.keeping.off:
        problems.append(
            "spec.replayTest: this environment records no invocations to replay; remove `replayTest`, or "
            "turn on the stack key functionCalls"
        )
    if event.ttl_seconds and not event.function.stage:
        example = stages.join_tenant(event.function.owner, "pr-12")
        problems.append(f"ttl_seconds: production cannot expire; deploy to a stage, such as {example}")
    if problems:
        raise InvalidEvent(problems[0], details=tuple(problems))


def validate_build_image(event: BuildComplete, settings: AutomationSettings) -> BuildComplete:
    """Validate that a build result's image is in the platform's repository. Raises InvalidEvent.

    If code is isolated by function, a result that names no build is accepted by its tag only.
    """
    if settings.tenants.isolation and not event.meta.is_verified_result:
        return event  # `require_verified_result` rejects it, unless it is a duplicate
    repository, image = settings.image_repository, event.image_uri
    if not image.startswith((f"{repository}:", f"{repository}@")):
        raise InvalidEvent(f"image_uri {image!r} is not in the platform's repository {repository}")
    if build_results.names_build(event) or not settings.confines_code:
        return event
    tag = image.partition("@")[0]
    if problems := _foreign_image_problems(image if tag == repository else tag, event.function, settings):
        raise InvalidEvent(f"image_uri: {problems[0]}")
    return replace(event, image_uri=tag, image_digest=None)


def require_verified_result(event: BuildComplete | BuildFailed, settings: AutomationSettings) -> None:
    """Raise InvalidEvent if tenants are isolated and a result does not have its build's credential."""
    if settings.tenants.isolation and not event.meta.is_verified_result:
        raise InvalidEvent(
            f"{event.meta.type} is not allowed: with tenantIsolation, a result is accepted only from the "
            "build's own monitor; to run an image that was built elsewhere, deploy it with spec.source.image"
        )


def image_problems(image: str, function: FunctionId, settings: AutomationSettings) -> list[str]:
    """Return the reasons why a spec may not name an image.

    A prefix must end at a separator, or `registry.example` would allow `registry.example.org`.
    """
    allowed = (settings.registry, *settings.functions.image_sources)
    separators = ("/", ":", "@")
    if not image or any(
        image.startswith(tuple(f"{prefix.rstrip('/')}{end}" for end in separators)) for prefix in allowed
    ):
        if settings.tenants.isolation:
            return tenant_images.find_problems(image, function.owner, settings)
        return [
            f"spec.source.image: {problem}" for problem in _foreign_image_problems(image, function, settings)
        ]
    return [f"spec.source.image: {image!r} is not allowed; allowed: images from {', '.join(allowed)}"]


def _foreign_image_problems(image: str, function: FunctionId, settings: AutomationSettings) -> list[str]:
    """Return why an image may contain another function's code, if code is isolated by function."""
    repository = settings.image_repository
    name = image.removeprefix(repository)
    if not settings.confines_code or name == image or name[:1] not in ("", ":", "@"):
        return []
    if any(naming.is_own_image(name[1:], own_name) for own_name in function.possible_names):
        return []
    tag_prefix = function.name.removeprefix(naming.FUNCTION)
    return [
        f"{image!r} is not allowed; allowed in {repository}: build tags of {function} without a digest, "
        f"such as {tag_prefix}-0123abcd; push your own images to another repository"
    ]


def _endpoint_problems(endpoint: str, settings: AutomationSettings) -> list[str]:
    platform_endpoint = settings.storage.endpoint
    if not endpoint or _host(endpoint) == _host(platform_endpoint):
        return []
    return [
        f"spec.source.minio.endpoint: {endpoint!r} is not the platform's storage "
        f"({platform_endpoint or 'S3 in its region'}); omit endpoint and upload the code to that storage"
    ]


def _failure_limit_problems(configuration: Configuration, settings: AutomationSettings) -> list[str]:
    """Reject a failure limit if no Prometheus measures failures."""
    limit = configuration.failures
    if settings.functions.prometheus_uri or limit is None or limit.percent == NO_LIMIT:
        return []
    return [
        "spec.rollout.failures: this environment has no invocation metrics; remove the setting, or "
        "set functionPrometheusUri"
    ]


def _secret_problems(event: FunctionDeploy, settings: AutomationSettings) -> list[str]:
    variables = event.configuration.secrets if settings.functions.own_secrets else ()
    if settings.tenants.isolation or event.function.stage:
        variables = list_secret_variables(event)
    return foreign_secret_problems(variables, event.function.third_party_id)


def list_secret_variables(event: FunctionDeploy) -> tuple[SecretVariable, ...]:
    """Return the variables that reference Secrets, including overridden ones, which can take effect later."""
    layers = (event.layers.file, event.layers.flags) if event.layers else ()
    return tuple(
        dict.fromkeys(variable for layer in (event.configuration, *layers) for variable in layer.secrets)
    )


def foreign_secret_problems(variables: Iterable[SecretVariable], tenant: str) -> list[str]:
    """Return a problem for each variable whose Secret does not belong to the tenant."""
    prefix = naming.secret_prefix(tenant)
    return [
        f"spec.env.{variable.name}: Secret {variable.secret!r} is not allowed; allowed: Secrets of tenant "
        f"{tenant}, whose names start with {prefix}"
        for variable in variables
        if variable.secret and not variable.secret.startswith(prefix)
    ]


def list_notes(event: FunctionDeploy, settings: AutomationSettings) -> list[str]:
    """Return a note on each connection that the local platform accepts without knowing it."""
    if settings.environment != "local" or not event.configuration.connections:
        return []
    unknown = set(event.configuration.connections) - {*_list_connections(event, settings)}
    return [
        f"the local platform does not check the connection {name}; a cluster rejects it unless "
        "functionConnections in its stack defines it"
        for name in sorted(unknown)
    ]


def _list_connections(event: FunctionDeploy, settings: AutomationSettings) -> list[str]:
    """Return the names of the connections that a function's tenant may use."""
    places = settings.functions.places
    return [FUNCTIONS, *(place.name for place in places if place.is_for(event.function.third_party_id))]


def _connection_problems(event: FunctionDeploy, settings: AutomationSettings) -> list[str]:
    """Reject unknown connections. The local platform has no restrictions, so it accepts any."""
    allowed = _list_connections(event, settings)
    unknown = set(event.configuration.connections) - {*allowed}
    if not unknown or settings.environment == "local":
        return []
    available = ", ".join(allowed)
    return [
        f"spec.connections: unknown connection {', '.join(sorted(unknown))}; available: {available}; an "
        "operator can add connections with functionConnections in the environment's stack"
    ]


def node_selector_problems(
    path: str, labels: tuple[tuple[str, str], ...] | None, function: FunctionId, settings: AutomationSettings
) -> list[str]:
    """Reject a Job's own node selector if the environment places the tenant's Jobs."""
    tenant = function.owner
    if not labels or settings.tenants.placement_of(tenant, Workload.JOBS) == ANYWHERE:
        return []
    return [
        f"{path}.nodeSelector: the environment selects the nodes for the Jobs of tenant {tenant}; remove "
        "nodeSelector, or ask the operator to change the stack key tenantPlacement"
    ]


def _host(url: str) -> str:
    return urlsplit(url if "//" in url else f"//{url}").netloc.lower()
