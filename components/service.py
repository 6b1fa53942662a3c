"""Service: the automation service's Deployment, Service, autoscaler and disruption budget."""

import asyncio
import dataclasses
from typing import Any, Final

import pulumi

from components.kubernetes_objects import kubernetes_object, version, within
from components.manifests import service as manifests
from components.manifests.metadata import Manifest, secret
from components.manifests.service_environment import (
    ATTESTATION_KEY,
    KEYS,
    LOKI_LOGIN,
    PASSPHRASE,
    STATE_SECRET,
    TOKENS,
    ServiceArgs,
)

__all__ = ["Service", "ServiceArgs"]

_REREAD: Final = ("tokens", "signature-keys")
"""Roles of Secrets whose changes the service sees while it runs."""
_MOUNTED: Final = "build.notifi.network/mounted"
"""Annotation of the Deployment, and not of its pods, with the versions of these Secrets."""
_MOUNTED_SECONDS: Final = 90.0
"""Longest time until a node brings a changed Secret into running pods: it looks every 60 to 90 s."""


class Service(pulumi.ComponentResource):
    """Deployment and Service. Several pods also get an autoscaler and a disruption budget."""

    service_name: pulumi.Output[str]
    """Name of the Service, the subscriber of the Triggers."""

    def __init__(self, name: str, args: ServiceArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("knative-lambda:components:Service", name, None, opts)
        secrets = {
            role: kubernetes_object(f"{name}-{role}", manifest, within(self, opts))
            for role, manifest in self._secrets(args).items()
        }
        if "state" in secrets:
            versions = {**args.secret_versions, STATE_SECRET: version(secrets["state"])}
            args = dataclasses.replace(args, secret_versions=versions)
        workload = manifests.workload(args)
        if reread := [version(secrets[role]) for role in _REREAD if role in secrets]:
            metadata = workload["deployment"]["metadata"]
            mounted = pulumi.Output.all(*reread).apply(" ".join)
            metadata["annotations"] = {**metadata["annotations"], _MOUNTED: mounted}
        hook = pulumi.ResourceHook(f"{name} secrets are mounted", _until_mounted)
        waits = pulumi.ResourceOptions(hooks=pulumi.ResourceHookBinding(after_update=[hook]))
        for role, manifest in workload.items():
            further = waits if role == "deployment" else None
            options = pulumi.ResourceOptions.merge(within(self, opts), further)
            kubernetes_object(f"{name}-{role}", manifest, options)
        self.service_name = pulumi.Output.from_input(manifests.NAME)
        self.register_outputs({"service_name": self.service_name})

    @staticmethod
    def _secrets(args: ServiceArgs) -> dict[str, Manifest]:
        """Return the Secrets of the configured values, by role."""
        given = {
            "state": (STATE_SECRET, PASSPHRASE, None if args.passphrase_stored else args.passphrase),
            "tokens": (manifests.TOKENS_SECRET, TOKENS, args.api_tokens),
            "signature-keys": (manifests.KEYS_SECRET, KEYS, args.signature_keys),
            "attestation-key": (manifests.ATTESTATION_SECRET, ATTESTATION_KEY, args.attestation_key),
            "loki-login": (manifests.LOKI_SECRET, LOKI_LOGIN, args.loki_login),
        }
        return {
            role: secret(name, args.namespace, "service", {key: pulumi.Output.secret(value)})
            for role, (name, key, value) in given.items()
            if value is not None
        }


async def _until_mounted(args: pulumi.ResourceHookArgs) -> None:
    """Let an update end when the service knows new tokens and keys."""
    old, new = (_mounted(inputs) for inputs in (args.old_inputs, args.new_inputs))
    if old and old != new:
        pulumi.log.info(f"waiting {_MOUNTED_SECONDS:.0f} s, until the service knows the new tokens and keys")
        await asyncio.sleep(_MOUNTED_SECONDS)


def _mounted(inputs: Any) -> str:
    return str((inputs["metadata"].get("annotations") or {}).get(_MOUNTED, ""))
