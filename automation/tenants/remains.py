"""Describes what the deletion of a tenant cannot remove."""

from collections.abc import Iterable, Mapping, Sequence

from automation.functions.tenant_images import select_own_path
from automation.settings import AutomationSettings
from components import naming
from components.naming import stages
from components.settings import function_connections, function_roles, tenant_placement


def find_grants(
    tenant: str, settings: AutomationSettings, credentials: Mapping[str, Iterable[str]]
) -> list[str]:
    """Return the stack keys that grant a tenant access. `credentials` has the scopes in the secret keys."""
    connections = function_connections.parse(settings.functions.connections or "{}")
    scopes = {
        **credentials,
        "functionRoles": [
            grantee.partition("/")[0] for grantee in function_roles.parse(settings.functions.roles)
        ],
        "functionConnections": [name for connection in connections for name in connection.third_parties],
    }
    return [key for key, names in scopes.items() if tenant in map(stages.owner_of, names)]


def list_remains(
    tenant: str, settings: AutomationSettings, grants: Sequence[str], sso_claim: str, ownership_problem: str
) -> list[dict[str, str]]:
    """Return the kind and the description of everything that may remain."""
    tables = {
        "tenantQuotas": settings.tenants.quota_overrides,
        "tenantPlacement": list(tenant_placement.parse(settings.tenants.placement)),
    }
    keys = ", ".join([*grants, *(key for key, tenants in tables.items() if tenant in tenants)])
    messages = {
        "stack_keys": keys and f"its entries in the stack keys {keys}",
        "sso_claims": sso_claim
        and f"users whose claim {sso_claim} names it; remove them before you reuse the ID",
        "context_bucket": ownership_problem
        and "its logs, runs and other objects that no record names, which a new tenant with this ID could "
        f"read: {ownership_problem}, and delete the tenant again",
        "source_bucket": ""
        if settings.has_created_buckets
        else f"its code in s3://{settings.source_bucket}/{naming.OWN_SOURCES}{tenant}/ and in the folders of "
        "its stages, because the stack did not create that bucket; delete it before you reuse the ID",
        "usage": f"the hourly usage of its functions, for {settings.tenants.usage_days} days",
        "audit": f"its audit events, which only operators can read, for {settings.storage.context_days} days",
        "images": f"its images in {settings.image_repository}{_describe_image_cleanup(settings)}, and layers "
        "in the build cache",
        "external": f"images that you pushed to {select_own_path(tenant, settings)}/ or to other registries, "
        f"code that you stored outside {naming.OWN_SOURCES}{tenant}/, and unused Secrets "
        f"{naming.secret_prefix(tenant)}* that you created; delete them before you reuse the ID",
        "backups": "backups, and old versions of objects in versioned buckets",
        "telemetry": "the names of its functions, and what monitoring and event sinks have received",
    }
    return [{"kind": kind, "message": message} for kind, message in messages.items() if message]


def _describe_image_cleanup(settings: AutomationSettings) -> str:
    if not settings.deletes_images:
        return ""
    if minutes := settings.registry_options.unused_image_minutes:
        return f", until they have been unused for {minutes} minutes"
    return ", except those that the dry run lists, which go after a day if the registry allows it"
