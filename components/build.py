"""BuildComponent: a build of a function's image."""

import pulumi

from components.function_stack import build_component
from components.kubernetes_objects import DeclaredComponent
from components.manifests.build_args import BuildArgs

__all__ = ["BuildArgs", "BuildComponent"]


class BuildComponent(DeclaredComponent):
    """A Kaniko Job with its monitor. A newer build replaces an older one, whose Job is deleted first.

    The Job of a failed build leaves the stack with its result. That of a successful build stays in the
    stack, and Kubernetes deletes it an hour later. Until then its log can be read.
    """

    job_name: pulumi.Output[str]
    """Name of the Job, known after it is created."""

    def __init__(self, name: str, args: BuildArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(build_component(name, args), opts)
