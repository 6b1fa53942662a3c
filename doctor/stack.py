"""Determines a stack's Kubernetes objects with a preview, without access to the cluster or the cloud."""

import tempfile
from dataclasses import dataclass
from functools import cached_property

from components.cluster_checks import INSPECTION_KEY
from doctor.cluster import Manifest
from engine import Engine, FileBackend
from engine.cli import configuration, providers
from engine.cli.program import ProjectProgram
from engine.cli.session import Session
from engine.values.model import unwrap
from kn_common.kubernetes_client.kubeconfig import Source


@dataclass(frozen=True)
class Stack:
    """The stack selected on the command line. It may not exist yet."""

    session: Session

    @cached_property
    def _configuration(self) -> configuration.Configuration:
        session = self.session
        declared, configured = session.project.config, session.file.config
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
        project = self.session.project
        program = ProjectProgram(project.folder / project.main)
        config = self._configuration
        # With an empty temporary state, the preview creates every object.
        with tempfile.TemporaryDirectory() as state, program.isolated():
            planned = Engine(FileBackend(state), providers.factories()).preview(
                self.session.stack,
                program,
                config={**config.plain, INSPECTION_KEY: "true"},
                secret_config=config.secret,
            )
        return [unwrap(step.new_inputs) for step in planned.steps if "apiVersion" in step.new_inputs]
