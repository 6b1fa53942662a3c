"""Determines a stack's Kubernetes objects with a preview, without access to the cluster or the cloud."""

import re
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

from components.aws_names import read_recorded_names
from components.cluster_checks import INSPECTION_KEY
from doctor.cluster import Manifest
from engine import Engine, EngineError, FileBackend, StackNotFound
from engine.cli import configuration, providers
from engine.cli.exit_codes import CliError
from engine.cli.program import ProjectProgram
from engine.cli.session import Session
from engine.values.model import unwrap
from kn_common.kubernetes_client.kubeconfig import Source

_ADOPTING_COMPONENTS: Final = re.compile(r"components:(Operators|Stores)\$")
"""Matches the URNs below the components that adopt what an earlier installation has retained."""


@dataclass(frozen=True)
class Stack:
    """The stack selected on the command line. It may not exist yet."""

    session: Session
    overrides: Mapping[str, str] = field(default_factory=dict)
    """Values that replace those of the stack's file, by full key."""

    @cached_property
    def _configuration(self) -> configuration.Configuration:
        session = self.session
        declared, configured = session.project.config, {**session.file.config, **self.overrides}
        return configuration.resolve(
            session.stack.name, session.project.name, declared, configured, session.decrypt
        )

    def cluster(self) -> Source:
        """Return the cluster's client configuration, from the same keys that the provider reads."""
        config = self._configuration.plain | self._configuration.secret
        kubeconfig, context, cluster = (
            config.get(f"kubernetes:{key}", "") for key in ("kubeconfig", "context", "cluster")
        )
        return Source(kubeconfig, context, cluster)

    def manifests(self) -> list[Manifest]:
        """Return all Kubernetes objects that the stack's program declares. Raises EngineError."""
        return [*self._manifests_by_urn.values()]

    def list_new_objects(self) -> list[Manifest]:
        """Return the objects that the next update would create, and that therefore must not exist.

        The list is empty if the state cannot be read, because the other checks do not need it.
        """
        try:
            deployment = self.session.stacks.export(self.session.stack)["deployment"]
        except StackNotFound:
            deployment = {}
        except (CliError, EngineError):
            return []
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
        if not config.get(f"{prefix}defaults"):
            return {}
        try:
            resources = self.session.stacks.export(self.session.stack)["deployment"].get("resources") or ()
        except (CliError, EngineError):
            return {}
        names = read_recorded_names(resources)
        return {prefix + key: name for key, name in names.items() if not config.get(prefix + key)}

    @cached_property
    def _manifests_by_urn(self) -> dict[str, Manifest]:
        project = self.session.project
        program = ProjectProgram(project.folder / project.main)
        config = self._configuration
        # With an empty temporary state, the preview creates every object.
        with tempfile.TemporaryDirectory() as state, program.isolated():
            planned = Engine(FileBackend(state), providers.factories()).preview(
                self.session.stack,
                program,
                config={**config.plain, **self._read_aws_names(), INSPECTION_KEY: "true"},
                secret_config=config.secret,
            )
        # A patch changes a few fields of somebody else's object.
        return {
            step.urn: unwrap(step.new_inputs)
            for step in planned.steps
            if "apiVersion" in step.new_inputs and "Patch::" not in step.urn
        }
