"""Decides which private images a tenant may run, or build on.

The platform's registry holds the builds and cached layers of all tenants. A tenant may use only its own path
in it, and the paths that the operator shares with all tenants.
"""

from collections.abc import Iterable

from automation.settings import AutomationSettings
from automation.source import languages
from components import naming
from components.manifests import aws_regions
from components.naming import image_names


def select_own_path(tenant: str, settings: AutomationSettings) -> str:
    """Return the path for a tenant's private images."""
    parent = f"{image_names.PLATFORM_PREFIX}-tenants-{settings.environment}"
    return image_names.normalize_prefix(f"{settings.registry}/{parent}/{tenant}")


def find_problems(image: str, tenant: str, settings: AutomationSettings) -> list[str]:
    """Return why a tenant may not run an image of the platform's registry. Other registries pass."""
    host, _, registry_path = settings.registry.lower().partition("/")
    if not image.lower().startswith((f"{host.partition(':')[0]}/", f"{host.partition(':')[0]}:")):
        return []
    # A public registry may hold both the platform's repositories and images that the operator has allowed.
    if registry_path and f"/{registry_path}/" not in image.lower():
        return []
    allowed = (
        select_own_path(tenant, settings),
        *_exclude_whole_registry(settings.functions.image_sources, settings),
    )
    shared = settings.image_repository, naming.image_repository(settings.registry, settings.cache_repository)
    repository = image_names.repository_of(image)
    if image_names.is_granted(
        repository, allowed, image_names.repository_of(settings.monitor_image)
    ) and not (image_names.is_under(repository, map(image_names.normalize_prefix, shared))):
        return []
    return [
        f"spec.source.image: {image!r} is not allowed for tenant {tenant}; allowed in {settings.registry}: "
        f"images under {allowed[0]}/; to run an earlier build, roll back"
    ]


def list_private_bases(tenant: str, settings: AutomationSettings) -> tuple[str, ...]:
    """Return the repositories and paths whose images a tenant's builds may pull with the operator's login."""
    toolchains = [settings.toolchain(language, None) for language in languages.LANGUAGES.values()]
    images = [image for tools in toolchains for image in (tools.base_image, tools.run_image) if image]
    shared = [
        *map(image_names.repository_of, images),
        settings.build.image_mirror,
        *settings.functions.image_sources,
    ]
    if aws_regions.cloud_from_registry_host(settings.registry):
        shared.append(f"{settings.registry}/{naming.upstream_prefix(settings.environment)}")
    return select_own_path(tenant, settings), *dict.fromkeys(_exclude_whole_registry(shared, settings))


def _exclude_whole_registry(prefixes: Iterable[str], settings: AutomationSettings) -> list[str]:
    """Return the prefixes, except those that would include the paths of all tenants."""
    registry = image_names.normalize_prefix(settings.registry)
    host, separator, path = registry.partition("/")
    names = registry, f"{settings.registry_options.push_address or host}{separator}{path}"
    normalized = map(image_names.normalize_prefix, filter(None, prefixes))
    return [
        prefix for prefix in normalized if not any(image_names.is_under(name, [prefix]) for name in names)
    ]
