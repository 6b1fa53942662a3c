"""Service: the control plane's Deployment, Service, autoscaler and disruption budget."""

import asyncio
import dataclasses
from typing import Final

import pulumi

from components.manifests import service as manifests
from components.manifests.metadata import secret
from components.manifests.service_environment import (
    ATTESTATION_KEY,
    KEYS,
    LOKI_LOGIN,
    OUTCOME_KEY,
    PASSPHRASE,
    STATE_SECRET,
    TOKENS,
    ServiceArgs,
)
from components.resources.kubernetes_objects import BaseComponent, annotation, version

__all__ = ["Service", "ServiceArgs"]

_RELOADED_SECRETS: Final = ("tokens", "signature-keys", "outcome-key")
"""The Secrets that the control plane reloads at run time, by role."""
_MOUNTED: Final = "build.notifi.network/mounted"
"""Annotation of the Deployment, and not of its pods, with the versions of these Secrets."""
_SECRET_SYNC_SECONDS: Final = 90.0
"""The maximum time until the kubelet updates a mounted Secret. It syncs every 60 to 90 s."""


class Service(BaseComponent):
    """The control plane's Deployment and Service.

    With more than one replica, it also gets an autoscaler and a PodDisruptionBudget.
    """

    service_name: pulumi.Output[str]
    """Name of the Service, the subscriber of the Triggers."""

    def __init__(self, name: str, args: ServiceArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("Service", name, opts)
        configured = {
            "state": (STATE_SECRET, PASSPHRASE, None if args.passphrase_stored else args.passphrase),
            "tokens": (manifests.TOKENS_SECRET, TOKENS, args.api_tokens),
            "signature-keys": (manifests.KEYS_SECRET, KEYS, args.signature_keys),
            "attestation-key": (manifests.ATTESTATION_SECRET, ATTESTATION_KEY, args.attestation_key),
            "outcome-key": (manifests.OUTCOME_SECRET, OUTCOME_KEY, args.outcome_key),
            "loki-login": (manifests.LOKI_SECRET, LOKI_LOGIN, args.loki_login),
        }
        secrets = {}
        for role, (secret_name, key, value) in configured.items():
            if value is not None:
                manifest = secret(secret_name, args.namespace, "service", {key: pulumi.Output.secret(value)})
                secrets[role] = self._add(role, manifest, self._awaited)
        if "state" in secrets:
            versions = {**args.secret_versions, STATE_SECRET: version(secrets["state"])}
            args = dataclasses.replace(args, secret_versions=versions)
        workload = manifests.workload(args)
        if reread := [version(secrets[role]) for role in _RELOADED_SECRETS if role in secrets]:
            metadata = workload["deployment"]["metadata"]
            mounted = pulumi.Output.all(*reread).apply(" ".join)
            metadata["annotations"] = {**metadata.get("annotations", {}), _MOUNTED: mounted}
        hook = pulumi.ResourceHook(f"{name} secrets are mounted", _wait_until_mounted)
        self._add("deployment", workload.pop("deployment"), self._awaited, after_update=[hook])
        self._add_all(workload, self._awaited)
        self._finish(service_name=manifests.NAME)


async def _wait_until_mounted(args: pulumi.ResourceHookArgs) -> None:
    """Delay the end of an update until the control plane has loaded new tokens and keys."""
    old, new = (annotation(inputs, _MOUNTED) for inputs in (args.old_inputs, args.new_inputs))
    if old and old != new:
        pulumi.log.info(
            f"waiting {_SECRET_SYNC_SECONDS:.0f} s for the control plane to load the new tokens and keys"
        )
        await asyncio.sleep(_SECRET_SYNC_SECONDS)
