"""BuildComponent: a build of a function's image."""

import pulumi

from components.manifests.build_args import BuildArgs
from components.resources.function_stack import build_component
from components.resources.kubernetes_objects import DeclaredComponent

__all__ = ["BuildArgs", "BuildComponent"]


class BuildComponent(DeclaredComponent):
    """A Kaniko Job and its monitor.

    A newer build replaces an older one, whose Job is deleted first. The Job of a failed build is removed from
    the stack when its result is recorded. The Job of a successful build stays in the stack, and Kubernetes
    deletes it an hour later. Its log is available until then.
    """

    job_name: pulumi.Output[str]
    """Name of the Job, known after it is created."""

    def __init__(self, name: str, args: BuildArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(build_component(name, args), opts)
