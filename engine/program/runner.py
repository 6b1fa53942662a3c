"""Runs a Pulumi program in this process with its own context, settings, event loop and threads.

The SDK keeps its settings in context variables. Any number of programs can run concurrently if each has its
own context and creates all of its objects inside it.
"""

import asyncio
import contextlib
import logging
import os
from collections.abc import Callable, Collection, Mapping
from concurrent import futures
from typing import Any, Final, TypeVar, TypeVarTuple, Unpack

from pulumi.runtime import run_in_stack, set_all_config
from pulumi.runtime.settings import ROOT, Settings, configure

from engine.deployment import journal
from engine.deployment.callbacks import Callbacks
from engine.deployment.operation_context import Run
from engine.deployment.worker_threads import Executor, Workers
from engine.errors import EngineError
from engine.program import sdk_shortcuts
from engine.program.resource_monitor import LogSink, Monitor
from kn_common.state_storage.stack_names import ORGANIZATION

Arguments = TypeVarTuple("Arguments")
Result = TypeVar("Result")

logger = logging.getLogger(__name__)

THREADS_PER_STEP: Final = 2
"""Executor threads for each parallel step: a step may wait for the step of its default provider."""


class _Loop(asyncio.SelectorEventLoop):
    """An event loop that uses the engine's executor by default.

    asyncio accepts only its own executor type as the default, so this class overrides `run_in_executor`.
    """

    def __init__(self, threads: Executor) -> None:
        super().__init__()
        self._threads = threads

    def run_in_executor(
        self,
        executor: futures.Executor | None,
        func: Callable[[Unpack[Arguments]], Result],
        *args: *Arguments,
    ) -> asyncio.Future[Result]:
        """Run the call on a thread, by default one of the engine's."""
        return super().run_in_executor(executor or self._threads, func, *args)


def execute(
    program: Callable[[], object],
    run: Run,
    monitor: Monitor,
    callbacks: Callbacks,
    workers: Workers,
    *,
    config: Mapping[str, str],
    secret_keys: Collection[str],
) -> None:
    """Run the program to completion against the monitor, in its own `contextvars` context.

    Raises the program's own exception, or CancelledError if the run was canceled. Returns or raises only
    after every running step is done.
    """
    _reject_running_loop()
    ROOT.set(None)
    configure(
        Settings(
            project=run.stack.project,
            stack=run.stack.name,
            monitor=monitor,
            engine=LogSink(run),
            dry_run=run.preview,
            organization=ORGANIZATION,
            root_directory=os.getcwd(),
            parallel=run.parallel,
        )
    )
    set_all_config(dict(config), list(secret_keys))
    executor = workers.executor(run.parallel * THREADS_PER_STEP)
    loop = _Loop(executor)
    loop.set_exception_handler(_log_unobserved)
    callbacks.open(monitor, loop, executor)
    main = loop.create_task(run_in_stack(program))  # type: ignore[arg-type]
    flush_task = loop.create_task(_flush_periodically(run, workers))

    def interrupt() -> None:
        with contextlib.suppress(RuntimeError):  # the program has finished and its loop is already closed
            loop.call_soon_threadsafe(main.cancel)

    try:
        with run.interrupted_by(interrupt):
            loop.run_until_complete(main)
    finally:
        _finish_steps(loop, executor, workers, callbacks)
        callbacks.close()
        flush_task.cancel()
        _cancel_tasks(loop)
        loop.close()


def _reject_running_loop() -> None:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return
    raise EngineError(
        "a program cannot be run on a thread that runs an event loop; call the engine from a worker thread, "
        "as with asyncio.to_thread"
    )


async def _flush_periodically(run: Run, workers: Workers) -> None:
    """Write the journal regularly while the program runs. Cancelling it waits for a write in progress."""
    while True:
        await asyncio.sleep(journal.FLUSH_SECONDS)
        with workers.executor(1) as writer:
            await asyncio.wrap_future(writer.submit(run.journal.flush))


def _finish_steps(
    loop: asyncio.AbstractEventLoop, executor: Executor, workers: Workers, callbacks: Callbacks
) -> None:
    """Wait for the steps that are still running.

    The program's loop keeps running if these steps may call hooks, or if they take long, so that finished
    steps are still written.
    """
    if not callbacks.used and executor.shutdown_within(journal.FLUSH_SECONDS):
        return
    with workers.executor(1) as shutdown_executor:
        loop.run_until_complete(asyncio.wrap_future(shutdown_executor.submit(executor.shutdown), loop=loop))


def _cancel_tasks(loop: asyncio.AbstractEventLoop) -> None:
    pending = asyncio.all_tasks(loop)
    for task in pending:
        task.cancel()
    if pending:
        loop.run_until_complete(asyncio.gather(*pending, return_exceptions=True))


def _log_unobserved(_: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    # An output that is never awaited keeps its exception, which was already reported through the program.
    logger.debug(
        "unhandled exception in the program's event loop: %s",
        context.get("exception") or context.get("message"),
    )


sdk_shortcuts.install(Monitor)
