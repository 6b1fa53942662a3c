"""Determines a stack's Kubernetes objects with a preview, without access to the cluster or the cloud."""

import re
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

from components.checks.cluster_checks import INSPECTION_KEY
from components.composition.aws_names import read_recorded_names
from components.settings import KEYS
from doctor.cluster import Manifest
from doctor.inspection import UNKNOWN, UnknownValue
from engine import Engine, EngineError, FileBackend, StackNotFound
from engine.cli import configuration, providers
from engine.cli.exit_codes import CliError, usage_error
from engine.cli.program import ProjectProgram
from engine.cli.session import Session
from engine.values.model import unwrap
from kn_common.kubernetes_client.kubeconfig import Source

_ADOPTING_COMPONENTS: Final = re.compile(r"components:(Operators|Stores)\$")
"""Matches the URNs below the components that adopt what an earlier installation has retained."""
_SETTINGS: Final = {"aws:region"} | {
    f"knative-lambda:{name}"
    for name, key in KEYS.items()
    if not key.is_secret and name != "storageAccessKeyId"
}
"""The keys whose values decide which objects the stack has. Credentials only have to be set."""


@dataclass(frozen=True)
class Stack:
    """The stack selected on the command line. It may not exist yet."""

    session: Session
    overrides: Mapping[str, str] = field(default_factory=dict)
    """Values that replace those of the stack's file, by full key."""
    kube_context: str = ""
    """The context to use if the stack's own is unknown."""

    @cached_property
    def _configuration(self) -> configuration.Configuration:
        session = self.session
        # ESC takes precedence over the project's defaults.
        declared = {} if session.file.uses_esc else session.project.config
        configured = {**session.file.config, **self.overrides}
        return configuration.resolve(
            session.stack.name, session.project.name, declared, configured, session.decrypt
        )

    def cluster(self) -> Source:
        """Return the cluster's client configuration, from the provider's keys. Raises CliError."""
        return self._source

    @cached_property
    def _source(self) -> Source:
        config = self._configuration.plain | self._configuration.secret
        kubeconfig, context, cluster = (
            config.get(f"kubernetes:{key}", "") for key in ("kubeconfig", "context", "cluster")
        )
        is_encrypted = UNKNOWN in kubeconfig + context + cluster
        if not is_encrypted and (context or not self.session.file.uses_esc):
            if self.kube_context not in ("", context):
                self.session.terminal.warn("warning: the stack's keys select its cluster, not --kube-context")
            return Source(kubeconfig, context, cluster)
        if not self.kube_context:
            reason = "its kubeconfig or context is encrypted" if is_encrypted else "Pulumi ESC can select it"
            raise usage_error(
                f"the cluster of the stack {self.session.stack.name} is unknown, because {reason}; name its "
                "context in your kubeconfig with --kube-context NAME"
            )
        return Source("" if UNKNOWN in kubeconfig else kubeconfig, self.kube_context)

    def manifests(self) -> list[Manifest]:
        """Return all Kubernetes objects that the stack's program declares.

        Raises EngineError and UnknownValue.
        """
        return [*self._manifests_by_urn.values()]

    def list_new_objects(self) -> list[Manifest]:
        """Return the objects that the next update would create, and that therefore must not exist.

        Raises UnknownValue if the state cannot be read.
        """
        try:
            deployment = self.session.stacks.export(self.session.stack)["deployment"]
        except StackNotFound:
            deployment = {}
        except (CliError, EngineError) as error:
            raise UnknownValue("the stack's state cannot be read from here") from error
        pending = [operation["resource"] for operation in deployment.get("pending_operations") or ()]
        recorded = {resource["urn"] for resource in (*(deployment.get("resources") or ()), *pending)}
        return [
            manifest
            for urn, manifest in self._manifests_by_urn.items()
            if urn not in recorded and not _ADOPTING_COMPONENTS.search(urn)
        ]

    def _read_aws_names(self) -> dict[str, str]:
        """Return keys for the existing AWS resources, whose names a preview without state cannot know."""
        prefix, config = f"{self.session.project.name}:", self._configuration.plain
        try:
            resources = self.session.stacks.export(self.session.stack)["deployment"].get("resources") or ()
        except (CliError, EngineError):
            return {}
        names = read_recorded_names(resources)
        return {prefix + key: name for key, name in names.items() if not config.get(prefix + key)}

    def _list_secrets(self) -> dict[str, str]:
        """Return the secrets for a preview. Raises UnknownValue if the stack's objects are unknown."""
        if self.session.file.uses_esc:
            raise UnknownValue("Pulumi ESC can set any key that the stack's file lacks")
        secrets = dict(self._configuration.secret)
        for key in [key for key, text in secrets.items() if UNKNOWN in text]:
            if key in _SETTINGS:
                raise UnknownValue(f"cannot decrypt {key} without the stack's secrets provider")
            if key.startswith(("aws:", "kubernetes:")):
                del secrets[key]
            elif key.endswith((":registryPullConfig", ":registryPushConfig")):
                secrets[key] = "{}"  # The program merges them as JSON.
        return secrets

    @cached_property
    def _manifests_by_urn(self) -> dict[str, Manifest]:
        project, secrets = self.session.project, self._list_secrets()
        program = ProjectProgram(project.folder / project.main)
        config = {**self._configuration.plain, **self._read_aws_names(), INSPECTION_KEY: "true"}
        if context := self.cluster().context:  # The program can read Services.
            config["kubernetes:context"] = context
        # With an empty temporary state, the preview creates every object.
        with tempfile.TemporaryDirectory() as state, program.isolated():
            planned = Engine(FileBackend(state), providers.factories()).preview(
                self.session.stack, program, config=config, secret_config=secrets
            )
        # A patch changes a few fields of somebody else's object.
        return {
            step.urn: unwrap(step.new_inputs)
            for step in planned.steps
            if "apiVersion" in step.new_inputs and "Patch::" not in step.urn
        }
