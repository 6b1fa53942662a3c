"""Which specifications an environment allows: images, storage, Secrets, connections and so on. Pure."""

from dataclasses import replace
from urllib.parse import urlsplit

from automation.errors import InvalidEvent
from automation.events.configuration import Configuration
from automation.events.model import BuildComplete, FunctionDeploy, FunctionId
from automation.functions import builds
from automation.functions.rollouts import NO_LIMIT
from automation.settings import AutomationSettings
from components import naming
from components.manifests.function_connections import FUNCTIONS


def admit(event: FunctionDeploy, settings: AutomationSettings) -> None:
    """Raise InvalidEvent, with every problem, if this environment cannot run the specification."""
    problems = [
        *_images(event.image, event.function, settings),
        *_endpoint(event.source_endpoint, settings),
        *_failures(event.configuration, settings),
        *_secrets(event, settings),
        *_connections(event, settings),
    ]
    if event.configuration.schedules and not settings.triggers:
        problems.append(
            "spec.schedules: schedules require Knative Eventing (PingSource), which this environment "
            "does not use; remove them and send invoke.scheduled from a CronJob"
        )
    known = {each.name for each in event.configuration.schedules}
    if event.jobs and "schedules" in event.said and (strange := set(event.jobs.schedules) - known):
        problems.append(f"spec.jobs.schedules: {', '.join(sorted(strange))} not found in spec.schedules")
    if problems:
        raise InvalidEvent(problems[0], details=tuple(problems))


def with_own_image(event: BuildComplete, settings: AutomationSettings) -> BuildComplete:
    """Return a build's result, whose image has to be in the platform's repository. Raises InvalidEvent.

    Where functions may not run each other's code, a result that names no build counts by its tag alone.
    """
    repository, image = settings.image_repository, event.image_uri
    if not image.startswith((f"{repository}:", f"{repository}@")):
        raise InvalidEvent(f"image_uri {image!r} is not in the platform's repository {repository}")
    if builds.identified(event) or settings.build.source_place != naming.OWN:
        return event
    tag = image.partition("@")[0]
    if found := _others_code(image if tag == repository else tag, event.function, settings):
        raise InvalidEvent(f"image_uri: {found[0]}")
    return replace(event, image_uri=tag, image_digest=None)


def _images(image: str, function: FunctionId, settings: AutomationSettings) -> list[str]:
    """Return why a specification may not name an image; it may if that is empty.

    A prefix must end at a separator, or `registry.example` would allow `registry.example.org`.
    """
    allowed = (settings.registry, *settings.functions.image_sources)
    ends = ("/", ":", "@")
    if not image or any(
        image.startswith(tuple(f"{prefix.rstrip('/')}{end}" for end in ends)) for prefix in allowed
    ):
        return [f"spec.source.image: {problem}" for problem in _others_code(image, function, settings)]
    return [f"spec.source.image: {image!r} is not allowed; allowed: images from {', '.join(allowed)}"]


def _others_code(image: str, function: FunctionId, settings: AutomationSettings) -> list[str]:
    """Return why an image may hold another function's code, where code has a place of its own."""
    repository, ids = settings.image_repository, (function.third_party_id, function.parser_id)
    name = image.removeprefix(repository)
    if settings.build.source_place != naming.OWN or name == image or name[:1] not in ("", ":", "@"):
        return []
    if naming.is_own_image(name[1:], *ids):
        return []
    own = naming.function_name(*ids).removeprefix(naming.FUNCTION)
    return [
        f"{image!r} is not allowed; allowed in {repository}: build tags of {function} without a digest, "
        f"such as {own}-0123abcd; push your own images to another repository"
    ]


def _endpoint(endpoint: str, settings: AutomationSettings) -> list[str]:
    ours = settings.storage.endpoint
    if not endpoint or _host(endpoint) == _host(ours):
        return []
    return [
        f"spec.source.minio.endpoint: {endpoint!r} is not the platform's storage "
        f"({ours or 'S3 in its region'}); omit endpoint and upload the code to that storage"
    ]


def _failures(configuration: Configuration, settings: AutomationSettings) -> list[str]:
    """Refuse a failure limit where no Prometheus measures failures."""
    limit = configuration.failures
    if settings.functions.prometheus_uri or limit is None or limit.percent == NO_LIMIT:
        return []
    return [
        "spec.rollout.failures: this environment has no invocation metrics; remove the setting, or "
        "set functionPrometheusUri"
    ]


def _secrets(event: FunctionDeploy, settings: AutomationSettings) -> list[str]:
    prefix = naming.secret_prefix(event.function.third_party_id) if settings.functions.own_secrets else ""
    return [
        f"spec.env.{each.name}: Secret {each.secret!r} is not allowed; allowed: Secrets of tenant "
        f"{event.function.third_party_id}, whose names start with {prefix}"
        for each in event.configuration.secrets
        if not each.secret.startswith(prefix)
    ]


def _connections(event: FunctionDeploy, settings: AutomationSettings) -> list[str]:
    """Refuse connections that are not there. The local platform has none, as it closes nothing."""
    allowed = [each.name for each in settings.functions.places if each.is_for(event.function.third_party_id)]
    unknown = set(event.configuration.connections) - {FUNCTIONS, *allowed}
    if not unknown or settings.environment == "local":
        return []
    known = ", ".join([FUNCTIONS, *allowed])
    return [
        f"spec.connections: unknown connection {', '.join(sorted(unknown))}; available: {known}; an "
        "operator can add connections with functionConnections in the environment's stack"
    ]


def _host(url: str) -> str:
    return urlsplit(url if "//" in url else f"//{url}").netloc.lower()
