"""`run -- COMMAND`: an empty platform that lasts as long as one command, such as a backend's tests."""

import asyncio
import contextlib
import os
import shutil
import signal
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

from rich.console import Console

from kn_lambda.child_processes import with_parent_death_signal
from kn_lambda.config.local_platforms import LOCAL
from kn_lambda.config.settings import LOCAL_TENANT, TENANT_VARIABLE
from kn_lambda.redaction import TOKEN_VARIABLE
from local import stack_configuration
from local.api_tokens import tokens_file
from local.commands import print_failure, start_session
from local.emulator.addresses import Addresses
from local.processes import Session, StartFailed
from local.restarts import Backoff, supervise
from local.settings import tracing_environment
from local.signals import catch_signals, run_until

GRACE_SECONDS: Final = 10
"""Time that an interrupted command has to clean up, while the platform still runs."""
_NOT_FOUND: Final = 127
_SIGNALED: Final = 128
"""Shells report the exit status of a signal as this number plus the signal's."""


async def run(console: Console, command: Sequence[str], traces: str, overrides: Mapping[str, str]) -> int:
    """Start a platform, run the command, delete the platform, and return the command's exit status."""
    configuration = stack_configuration.load(overrides)
    if not shutil.which(command[0]):
        print_failure(
            console, "failed", f"cannot run {command[0]!r}; name an executable file, or one on the PATH"
        )
        return _NOT_FOUND
    interruption = catch_signals(signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
    with tempfile.TemporaryDirectory(prefix="kn-lambda-") as folder:
        session = Session(
            data=Path(folder, "run").resolve(),
            cache=Path(folder, "cache").resolve(),
            dead_letter_api=True,
            service_environment=tracing_environment(traces),
            configuration=configuration,
        )
        try:
            if not (addresses := await run_until(interruption, _start(session, console))):
                return _SIGNALED + interruption.result()
            status = asyncio.create_task(_run_command(command, _command_environment(addresses), interruption))
            restarts = (supervise(session, name, session.notify, Backoff()) for name in session.process_names)
            await run_until(status, asyncio.gather(*restarts, return_exceptions=True))
            return await status
        except StartFailed as error:
            print_failure(console, "failed", error)
            return 1
        finally:
            # An interrupted start leaves a thread that needs the emulator, and writes to the folder.
            await asyncio.get_running_loop().shutdown_default_executor()
            await session.stop()


async def _start(session: Session, console: Console) -> Addresses:
    addresses = await start_session(session, console, fresh=False)
    await session.wait_for_dead_letter_api()
    return addresses


def _command_environment(addresses: Addresses) -> dict[str, str]:
    return {
        TENANT_VARIABLE: LOCAL_TENANT,
        **os.environ,
        "KN_LAMBDA_CONTEXT": LOCAL,  # The user's current context would add its tenant and stage.
        "KN_LAMBDA_SERVER": addresses.service,
        TOKEN_VARIABLE: tokens_file(addresses).read_text().strip(),
    }


async def _run_command(
    command: Sequence[str], variables: Mapping[str, str], interruption: asyncio.Future[signal.Signals]
) -> int:
    """Return the command's exit status. A signal is passed on, and ends it within the grace period.

    In the foreground, the command stays in this process group, so that it can read from the terminal, which
    also sends it Ctrl-C. Elsewhere it gets its own group, so that signals reach its children too.
    """
    is_foreground = _is_in_foreground()
    process = await asyncio.create_subprocess_exec(
        *with_parent_death_signal(command, signal.SIGTERM),
        env=variables,
        process_group=None if is_foreground else 0,
    )

    def send(number: signal.Signals) -> None:
        targets = {-process.pid}
        if is_foreground:
            targets = set(_find_descendants(variables[TOKEN_VARIABLE]))
            if process.returncode is None:
                targets.add(process.pid)
        for pid in targets:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.kill(pid, number)

    if await run_until(interruption, process.wait()) is None:
        if not (is_foreground and interruption.result() == signal.SIGINT):
            send(interruption.result())
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(process.wait(), GRACE_SECONDS)
    send(signal.SIGKILL)
    status = await process.wait()
    return status if status >= 0 else _SIGNALED - status


def _find_descendants(token: str) -> Iterator[int]:
    """Yield the command's processes in this process group. It finds none without `/proc`.

    The group may also have the rest of a pipeline or a script, and an orphan has lost its parent. Only the
    command's processes have inherited the platform's token.
    """
    variable = f"{TOKEN_VARIABLE}={token}".encode()
    for folder in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if os.getpgid(int(folder.name)) == os.getpgrp() and variable in (folder / "environ").read_bytes():
                yield int(folder.name)


def _is_in_foreground() -> bool:
    try:
        with open(os.ctermid(), "rb", buffering=0) as terminal:
            return os.tcgetpgrp(terminal.fileno()) == os.getpgrp()
    except OSError:
        return False
