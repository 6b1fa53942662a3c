"""The configuration of a Kubernetes provider (`kubernetes:*` in the stack's configuration).

Every key of Pulumi's provider is supported, rejected or ignored. These keys are ignored:
- `helmReleaseSettings`
- `suppressDeprecationWarnings`, because there are no such warnings
- `burst` and `qps` of `kubeClientSettings`, because only the server limits requests
"""

import json
import os
from dataclasses import dataclass, replace
from typing import Any

from engine.kubernetes.objects.unsupported import unsupported
from engine.provider import CheckFailure, DiffKind, DiffResult, Properties, PropertyDiff, ProviderError
from engine.values.model import contains_unknown, unwrap
from kn_common.kubernetes_client.kubeconfig import ConfigError, Source, active_cluster

_CLUSTER_KEYS = ("kubeconfig", "context", "cluster")
_RENDER_KEY = "renderYamlToDirectory"
_ENVIRONMENT = {
    "deleteUnreachable": "PULUMI_K8S_DELETE_UNREACHABLE",
    "enableConfigMapMutable": "PULUMI_K8S_ENABLE_CONFIGMAP_MUTABLE",
    "enablePatchForce": "PULUMI_K8S_ENABLE_PATCH_FORCE",
    "enableSecretMutable": "PULUMI_K8S_ENABLE_SECRET_MUTABLE",
    "enableServerSideApply": "PULUMI_K8S_ENABLE_SERVER_SIDE_APPLY",
    "skipUpdateUnreachable": "PULUMI_K8S_SKIP_UPDATE_UNREACHABLE",
    "suppressHelmHookWarnings": "PULUMI_K8S_SUPPRESS_HELM_HOOK_WARNINGS",
    "upsertExistingObjects": "PULUMI_K8S_UPSERT_EXISTING_OBJECTS",
}
"""Environment variables for settings that are not configured, as in Pulumi's provider."""


@dataclass(frozen=True, kw_only=True)
class Settings:
    """The typed settings of a provider."""

    source: Source
    namespace: str = ""
    """Default namespace. If empty, the namespace of the kubeconfig context is used."""
    patch_force: bool = False
    config_map_mutable: bool = False
    secret_mutable: bool = False
    upsert: bool = False
    delete_unreachable: bool = False
    """Remove resources from the state if the cluster does not respond to a read or delete."""
    skip_update_unreachable: bool = False
    """Keep resources as recorded if the cluster does not respond."""
    render_folder: str = ""
    """Directory to render YAML files into instead of creating objects. Empty disables rendering."""
    always_render: bool = False
    reject_unknown: bool = False
    """Reject kinds that the cluster does not have yet."""
    helm_hook_warnings: bool = True


def settings_of(inputs: Properties) -> Settings:
    """Return the settings of checked provider inputs. Raises ProviderError if they are malformed."""
    plain = unwrap(inputs)
    return Settings(
        source=replace(_source(plain), timeout_seconds=_timeout(plain)),
        namespace=str(plain.get("namespace") or ""),
        patch_force=_flag(plain, "enablePatchForce"),
        config_map_mutable=_flag(plain, "enableConfigMapMutable"),
        secret_mutable=_flag(plain, "enableSecretMutable"),
        upsert=_flag(plain, "upsertExistingObjects"),
        delete_unreachable=_flag(plain, "deleteUnreachable"),
        skip_update_unreachable=_flag(plain, "skipUpdateUnreachable"),
        render_folder=str(plain.get(_RENDER_KEY) or ""),
        always_render=_flag(plain, "alwaysRender"),
        reject_unknown=_flag(plain, "rejectUnknownResources"),
        helm_hook_warnings=not _flag(plain, "suppressHelmHookWarnings"),
    )


def check_settings(urn: str, news: Properties) -> tuple[CheckFailure, ...]:
    """Return the invalid and unsupported provider inputs. `urn` is the provider resource's URN."""
    plain = unwrap(news)
    malformed = [
        CheckFailure(key, f"it must be a string, not {type(plain[key]).__name__}")
        for key in (*_CLUSTER_KEYS, "namespace", _RENDER_KEY)
        if not isinstance(plain.get(key) or "", str) and not contains_unknown(plain[key])
    ]
    if malformed or contains_unknown(plain):
        return tuple(malformed)
    try:
        return (*_mode_failures(plain), *_strict_failures(urn, plain), *_render_failures(plain))
    except ProviderError as error:
        return (CheckFailure("", str(error)),)


def _mode_failures(plain: dict[str, Any]) -> list[CheckFailure]:
    settings_of(plain)  # raises for malformed boolean settings
    if _flag(plain, "enableServerSideApply", default=True):
        return []
    return [CheckFailure("enableServerSideApply", unsupported("client-side apply"))]


def _strict_failures(urn: str, plain: dict[str, Any]) -> list[CheckFailure]:
    """Return the violations of strictMode: default providers, and a missing kubeconfig or context."""
    if not _flag(plain, "strictMode"):
        return []
    failures = [
        CheckFailure(key, f"strict mode requires the provider's {key} to be set")
        for key in ("kubeconfig", "context")
        if not plain.get(key)
    ]
    if urn.rpartition("::")[2].startswith("default"):
        failures.insert(0, CheckFailure("", "strict mode prohibits the default provider"))
    return failures


def _render_failures(plain: dict[str, Any]) -> list[CheckFailure]:
    if not plain.get(_RENDER_KEY):
        failure = CheckFailure("alwaysRender", f"it requires {_RENDER_KEY} to be set")
        return [failure] if _flag(plain, "alwaysRender") else []
    env_kubeconfig = os.environ.get("KUBECONFIG") or None  # set by the SDK
    return [
        CheckFailure(key, f"it cannot be combined with {_RENDER_KEY}")
        for key in _CLUSTER_KEYS
        if plain.get(key) and not (key == "kubeconfig" and plain[key] == env_kubeconfig)
    ]


def diff_settings(olds: Properties, news: Properties) -> DiffResult:
    """Return the changes to a provider's configuration, and whether they replace its resources.

    Resources are replaced if the cluster (server, certificate authority, ...) or the render directory
    changed. A different user or token does not replace them. An unchanged `clusterIdentifier` means that the
    cluster is unchanged.
    """
    old, new = unwrap(olds), unwrap(news)
    keys = sorted(
        key
        for key in old.keys() | new.keys()
        if old.get(key) != new.get(key) or contains_unknown(new.get(key))
    )
    if not keys:
        return DiffResult(changes=False)
    replaces = _replacing_keys(old, new, keys)
    kinds = {key: _property_diff(key, old, new, replace=key in replaces) for key in keys}
    return DiffResult(changes=bool(keys), replaces=replaces, diffs=tuple(keys), detailed=kinds)


def _replacing_keys(old: dict[str, Any], new: dict[str, Any], keys: list[str]) -> tuple[str, ...]:
    before, after = old.get("clusterIdentifier"), new.get("clusterIdentifier")
    if before and before == after:
        return ()
    replaces = tuple(key for key in (_RENDER_KEY,) if key in keys)
    if before and after:
        replaces += ("clusterIdentifier",)
    unknown = tuple(key for key in _CLUSTER_KEYS if contains_unknown(new.get(key)))
    if unknown:
        return (*replaces, *unknown)
    changed_cluster_keys = tuple(key for key in _CLUSTER_KEYS if key in keys)
    if not changed_cluster_keys:
        return replaces
    clusters = _cluster(old), _cluster(new)
    cluster_changed = None not in clusters and clusters[0] != clusters[1]
    return (*replaces, *changed_cluster_keys) if cluster_changed else replaces


def _source(inputs: dict[str, Any]) -> Source:
    kubeconfig, context, cluster = (str(inputs.get(key) or "") for key in _CLUSTER_KEYS)
    return Source(kubeconfig, context, cluster)


def _cluster(inputs: dict[str, Any]) -> dict[str, Any] | None:
    """Return the active cluster entry, or None if the kubeconfig is missing or unreadable.

    The current $KUBECONFIG is not used, because its value may have changed.
    """
    if not inputs.get("kubeconfig"):
        return None
    try:
        return active_cluster(_source(inputs))
    except (ConfigError, OSError):
        return None


def _property_diff(key: str, old: dict[str, Any], new: dict[str, Any], *, replace: bool) -> PropertyDiff:
    kind = DiffKind.between(old, new, key)
    return PropertyDiff(kind.replacing if replace else kind, input_diff=True)


def _flag(inputs: dict[str, Any], key: str, *, default: bool = False) -> bool:
    """Return a boolean setting, given as string. If it is not set, the environment variable is used."""
    value = inputs.get(key)
    if value is None and key in _ENVIRONMENT:
        value = os.environ.get(_ENVIRONMENT[key])
    if isinstance(value, bool) or value in (None, ""):
        return default if value in (None, "") else bool(value)
    try:
        parsed = json.loads(str(value).lower())
    except ValueError:
        parsed = None
    if not isinstance(parsed, bool):
        raise ProviderError(
            f"the provider's configuration kubernetes:{key} is {value!r}; it must be true or false"
        )
    return parsed


def _timeout(inputs: dict[str, Any]) -> float | None:
    """Return kubeClientSettings.timeout: the limit for one request in seconds."""
    raw_settings = inputs.get("kubeClientSettings") or "{}"
    try:
        settings = json.loads(raw_settings) if isinstance(raw_settings, str) else raw_settings
        seconds = settings.get("timeout") or os.environ.get("PULUMI_K8S_CLIENT_TIMEOUT")
        return float(seconds) if seconds else None
    except (AttributeError, TypeError, ValueError) as error:
        raise ProviderError(
            f"the provider's configuration kubernetes:kubeClientSettings is {raw_settings!r}; it must be an "
            'object such as {"timeout": 30}, with a whole number of seconds'
        ) from error
