"""The shared context of one operation: its stack, state and diagnostics, and whether it must stop."""

import contextlib
import threading
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import ParamSpec, TypeVar

from engine.deployment.journal import Journal
from engine.options import DEFAULTS, Options
from engine.reporting.events import Events, EventSink
from engine.reporting.masking import MASK, config_secret_strings, masking
from kn_common.state_storage.stack_names import StackRef

Arguments = ParamSpec("Arguments")
Result = TypeVar("Result")


class Stopped(Exception):
    """The operation begins no further steps. The reason is in the run's diagnostics."""


class StepFailed(Stopped):
    """One step failed. The options decide whether the operation continues without it."""


class Run:
    """One operation on one stack. Thread-safe."""

    def __init__(
        self,
        stack: StackRef,
        journal: Journal,
        events: Events,
        *,
        preview: bool,
        parallel: int,
        options: Options = DEFAULTS,
    ) -> None:
        self.stack = stack
        self.journal = journal
        self.events = events
        self.preview = preview
        self.parallel = parallel
        self.options = options
        self.canceled = False
        """Whether the operation was canceled."""
        self.diagnostics: list[str] = []
        self.cause: BaseException | None = None
        """The first exception that failed the run, if any."""
        self._limit = threading.BoundedSemaphore(parallel)
        self._stopped = False
        self._interrupts: list[Callable[[], None]] = []

    @property
    def failed(self) -> bool:
        """Whether there were errors."""
        return bool(self.diagnostics)

    @property
    def stopped(self) -> bool:
        """Whether no new step may begin."""
        return self._stopped

    def check(self) -> None:
        """Raise Stopped if no new step may begin."""
        cancellation = self.options.cancellation
        if cancellation is not None and cancellation.cancelled:
            self.cancel()
        if self._stopped:
            raise Stopped

    def fail(
        self, message: str, *, urn: str = "", cause: BaseException | None = None, stop: bool = True
    ) -> None:
        """Record an error for the user. If `stop` is set, no new steps start."""
        self._stopped = self._stopped or stop
        message = self.events.mask_secrets(message)
        text = f"{urn}: {message}" if urn else message
        if text in self.diagnostics:
            return  # several requests can fail for one reason
        self.diagnostics.append(text)
        self.cause = self.cause or cause
        self.events.diagnostic(message, severity="error", urn=urn)

    def halt(self) -> None:
        """Start no new steps. The reason must already be in the diagnostics."""
        self._stopped = True

    def cancel(self) -> None:
        """Cancel the operation: start no new steps, and interrupt waits."""
        if self.canceled:
            return
        self.canceled = True
        self.fail(f"{'preview' if self.preview else 'update'} canceled")
        for interrupt in tuple(self._interrupts):
            interrupt()

    @contextlib.contextmanager
    def interrupted_by(self, interrupt: Callable[[], None]) -> Iterator[None]:
        """Call `interrupt` if the operation is canceled inside the block. It must not block."""
        self._interrupts.append(interrupt)
        try:
            if self.canceled:
                interrupt()
            yield
        finally:
            self._interrupts.remove(interrupt)

    def call(
        self,
        function: Callable[Arguments, Result],
        *args: Arguments.args,
        **kwargs: Arguments.kwargs,
    ) -> Result:
        """Call a provider, within the run's limit of parallel calls.

        Secrets in the arguments are masked in its errors.
        """
        with self._limit, masking((args, kwargs)):
            return function(*args, **kwargs)

    @contextlib.contextmanager
    def release_call_slot(self) -> Iterator[None]:
        """Let another provider call run while the current one waits."""
        self._limit.release()
        try:
            yield
        finally:
            self._limit.acquire()


@dataclass(frozen=True, kw_only=True)
class Request:
    """The arguments of an operation.

    Keys of the configuration are `namespace:name`. `message` is recorded in the history.
    """

    config: Mapping[str, str] = field(default_factory=dict)
    secret_config: Mapping[str, str] = field(default_factory=dict)
    message: str = ""
    on_event: EventSink | None = None
    options: Options = DEFAULTS

    @property
    def silent(self) -> "Request":
        """The request without an event sink."""
        return replace(self, on_event=None)

    @property
    def all_config(self) -> dict[str, str]:
        """Plain and secret values."""
        return {**self.config, **self.secret_config}

    @property
    def hidden(self) -> frozenset[str]:
        """The strings to mask: secret configuration values, including those inside JSON values."""
        return config_secret_strings(self.secret_config.values())

    @property
    def masked_config(self) -> dict[str, str]:
        """The configuration with secrets masked, for events."""
        return {**self.config, **dict.fromkeys(self.secret_config, MASK)}
