"""Shortcuts that skip per-resource work in the Pulumi SDK that this engine does not need.

They halve the CPU time of an update of 300 resources. Each shortcut returns the same result as the SDK.
Before you pin another SDK release, check it for changes in the functions that are replaced here. Tests
compare each shortcut with the SDK's function.
"""

import asyncio
import functools
from collections.abc import Callable
from typing import Any, Final

from pulumi import Output
from pulumi.output import _OutputData
from pulumi.runtime import resource, rpc, settings, stack
from pulumi.runtime.known_types import is_unknown
from pulumi.runtime.proto import source_pb2

_LEAVES: Final = frozenset({str, int, float, bool, type(None)})
"""Types of plain values. Subclasses, such as enums, are not included."""


def install(monitor_type: type) -> None:
    """Install the shortcuts. `monitor_type` is the type of the engine's own monitors."""
    _omit_stack_traces(monitor_type)
    _patch_contains_unknowns()
    _patch_wait_for_rpcs(monitor_type)
    _patch_transfer_properties()
    _patch_create_urn()


def _omit_stack_traces(monitor_type: type) -> None:
    """Skip the stack trace that the SDK takes for every resource.

    It takes a sixth of a small update's time, and the engine does not record source positions. Programs that
    run against other monitors keep it.
    """
    original = getattr(resource, "_get_stack_trace", None)
    if original is None:
        return
    empty_trace = source_pb2.StackTrace()

    def get_stack_trace() -> source_pb2.StackTrace:
        return empty_trace if isinstance(settings.get_monitor(), monitor_type) else original()

    resource._get_stack_trace = get_stack_trace


def _patch_contains_unknowns() -> None:
    """Search for unknown values only in leaves that are not plain JSON."""
    if hasattr(rpc, "contains_unknowns"):
        rpc.contains_unknowns = contains_unknowns


def contains_unknowns(val: Any) -> bool:
    """Return whether the value contains one of the SDK's unknown values. Cycles are allowed."""
    if type(val) in _LEAVES:
        return False
    seen: set[int] = set()
    to_visit = [val]
    while to_visit:
        item = to_visit.pop()
        if id(item) in seen:
            continue
        seen.add(id(item))
        if isinstance(item, dict):
            # The SDK's output types are dicts, and a property named `values` hides the method.
            to_visit += [part for part in dict.values(item) if type(part) not in _LEAVES]
        elif isinstance(item, list):
            to_visit += [part for part in item if type(part) not in _LEAVES]
        elif is_unknown(item):
            return True
    return False


def _patch_wait_for_rpcs(monitor_type: type) -> None:
    """Make the SDK wait for all futures together, until all are done or one fails.

    By default, it checks the futures one after another.
    """
    original = stack.wait_for_rpcs

    async def wait_for_rpcs(await_all_outstanding_tasks: bool = True) -> None:
        if await_all_outstanding_tasks and isinstance(settings.get_monitor(), monitor_type):
            await _wait_for_pending()
        await original(await_all_outstanding_tasks)

    stack.wait_for_rpcs = wait_for_rpcs


async def _wait_for_pending() -> None:
    """Wait until no output or call of the program is pending, or until one fails."""
    calls = settings._get_rpc_manager().rpcs
    while True:
        with settings.SETTINGS.lock:
            all_futures = {*settings.SETTINGS.outputs, *calls}
        pending = {future for future in all_futures if not future.done()}
        if not pending or any(map(_failed, all_futures - pending)):
            return
        await asyncio.wait(pending, return_when=asyncio.FIRST_EXCEPTION)


def _failed(future: asyncio.Future[Any]) -> bool:
    return future.cancelled() or future.exception() is not None


def _patch_transfer_properties() -> None:
    """Create one future for each property of a resource, as the SDK does for `urn` and `id`."""

    def transfer_properties(res: Any, props: Any, custom: bool) -> dict[str, Callable[..., None]]:
        resolvers: dict[str, Callable[..., None]] = {}
        for name in props:
            if name == "urn" or (name == "id" and custom):
                continue
            future: asyncio.Future[_OutputData[Any]] = asyncio.Future()
            resolvers[name] = functools.partial(_resolve, res, future)
            res.__dict__[name] = Output._from_data(future)
        return resolvers

    rpc.transfer_properties = transfer_properties


def _resolve(
    res: Any,
    future: asyncio.Future[_OutputData[Any]],
    value: Any,
    is_known: bool,
    is_secret: bool,
    deps: set[Any] | None,
    failed: Exception | None,
) -> None:
    if failed is not None:
        future.set_exception(failed)
        return
    resources = {*(deps or ()), res}
    future.set_result(_OutputData(resources=resources, value=value, is_known=is_known, is_secret=is_secret))


def _patch_create_urn() -> None:
    """Build a URN directly from strings. The SDK makes one for every resource, in case there is no engine."""
    original = resource.create_urn

    def create_urn(
        name: Any, type_: Any, parent: Any = None, project: str | None = None, stack: str | None = None
    ) -> Output[str]:
        if not (isinstance(parent, str) and isinstance(name, str) and isinstance(type_, str)):
            return original(name, type_, parent, project, stack)
        return Output.from_input(f"{parent[0 : parent.rfind('::')]}${type_}::{name}")

    resource.create_urn = create_urn
