"""Resource hooks that read the live cluster, so that a preview can reject a step."""

import asyncio
import contextlib
import functools
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Final

import pulumi

from components.cluster_location import locate_cluster

if TYPE_CHECKING:
    from kn_common.kubernetes_client.rest import Client

INSPECTION_KEY: Final = "knative-lambda-doctor:inspection"
"""Configuration key of a preview that only lists the stack's objects. It has no checks or side effects."""

Check = Callable[["Client", pulumi.ResourceHookArgs], str]
"""Returns the reason to reject a step, or "" to allow it."""

_TIMEOUT_SECONDS: Final = 10.0
_THREADS: Final = ThreadPoolExecutor(8, "cluster-check")
"""The threads of the checks. The event loop's default executor would deadlock.

Each registration occupies one of its threads until Pulumi's engine responds, and the engine calls the hooks
before it responds.
"""


def is_inspection() -> bool:
    """Return whether the program runs only to list the stack's objects."""
    return bool(pulumi.runtime.get_config(INSPECTION_KEY))


def create_check_hook(
    name: str, check: Check, resource: pulumi.Resource | None, *, is_guard: bool = True
) -> pulumi.ResourceHook:
    """Return a hook that runs a check against the cluster of a resource's provider, also in previews.

    A preview does not need a cluster, so it skips a check that cannot be made. An update fails instead if
    the check is a guard, which protects objects from damage.
    """
    location, is_offline = pulumi.Output.from_input(locate_cluster(resource)), is_inspection()
    is_required = is_guard and not pulumi.runtime.is_dry_run()

    def find_problem(cluster: dict[str, str], args: pulumi.ResourceHookArgs) -> str:
        # Imported lazily: most updates run no check.
        from kn_common.kubernetes_client.kubeconfig import ConfigError, Source, connect
        from kn_common.kubernetes_client.rest import ApiError, Client, Unreachable

        source = Source(
            cluster["kubeconfig"] or "", cluster["context"] or "", cluster["cluster"] or "", _TIMEOUT_SECONDS
        )
        try:
            with contextlib.closing(Client(functools.partial(connect, source))) as client:
                return check(client, args)
        except (ApiError, ConfigError, Unreachable) as error:
            return f"cannot check the cluster: {error}; fix this and try again" if is_required else ""

    async def run(args: pulumi.ResourceHookArgs) -> None:
        cluster = await location.future()  # None in the preview of an update that creates the cluster
        if is_offline or not cluster or cluster["render_yaml_to_directory"]:
            return
        if problem := await asyncio.get_running_loop().run_in_executor(_THREADS, find_problem, cluster, args):
            raise ValueError(problem)

    return pulumi.ResourceHook(name, run, pulumi.ResourceHookOptions(on_dry_run=True))
