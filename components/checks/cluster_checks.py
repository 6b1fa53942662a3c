"""Reads the live cluster from a program, and in resource hooks, so that a preview can reject a step."""

import asyncio
import contextlib
import functools
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Final, TypeVar

import pulumi
from pulumi.runtime.mocks import MockMonitor
from pulumi.runtime.settings import get_monitor

from components.checks.cluster_location import locate_cluster

if TYPE_CHECKING:
    from kn_common.kubernetes_client.rest import Client

INSPECTION_KEY: Final = "knative-lambda-doctor:inspection"
"""Configuration key of a preview that only lists the stack's objects. It has no checks or side effects."""

Check = Callable[["Client", pulumi.ResourceHookArgs], str]
"""Returns the reason to reject a step, or "" to allow it."""

_Result = TypeVar("_Result")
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

    async def run(args: pulumi.ResourceHookArgs) -> None:
        cluster = await location.future()  # None in the preview of an update that creates the cluster
        if is_offline or not cluster:
            return
        try:
            problem = await _query(lambda client: check(client, args), cluster)
        except ConnectionError as error:
            problem = f"cannot check the cluster: {error}; fix this and try again" if is_required else ""
        if problem:
            raise ValueError(problem)

    return pulumi.ResourceHook(name, run, pulumi.ResourceHookOptions(on_dry_run=True))


def query_cluster(
    query: Callable[["Client"], _Result], resource: pulumi.Resource
) -> pulumi.Output[_Result | None]:
    """Return the result of a query to the cluster of a resource's provider, or None if it cannot be read.

    A preview, a refresh and a destroy must work without the cluster. A hook can fail an update instead.
    """
    if is_inspection() or isinstance(get_monitor(), MockMonitor):
        return pulumi.Output.from_input(None)

    async def run(cluster: dict[str, str]) -> _Result | None:
        with contextlib.suppress(ConnectionError):
            return await _query(query, cluster)
        return None

    # A secret kubeconfig does not make the result a secret.
    return pulumi.Output.unsecret(pulumi.Output.from_input(locate_cluster(resource)).apply(run))


async def _query(query: Callable[["Client"], _Result], cluster: dict[str, str]) -> _Result | None:
    """Return None if the provider only renders files. Raises ConnectionError."""
    if cluster["render_yaml_to_directory"]:
        return None

    def run() -> _Result:
        # Imported lazily: a unit test needs no client.
        from kn_common.kubernetes_client.kubeconfig import ConfigError, Source, connect
        from kn_common.kubernetes_client.rest import ApiError, Client, Unreachable

        source = Source(
            cluster["kubeconfig"] or "", cluster["context"] or "", cluster["cluster"] or "", _TIMEOUT_SECONDS
        )
        try:
            with contextlib.closing(Client(functools.partial(connect, source))) as client:
                return query(client)
        except (ApiError, ConfigError, Unreachable) as error:
            raise ConnectionError(str(error)) from error

    return await asyncio.get_running_loop().run_in_executor(_THREADS, run)
