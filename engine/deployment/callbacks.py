"""Callbacks: functions of the program that the engine calls, for transforms and hooks.

Pulumi's engine calls them through a gRPC server that the SDK starts. Here both sides are in one process: the
SDK gets a registry without a server, and a callback runs on the program's event loop, in the context in which
it was registered.
"""

import asyncio
import contextvars
import traceback
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any, Final, TypeVar

from google.protobuf.message import Message  # type: ignore[import-untyped]
from pulumi.runtime import _callbacks as sdk_callbacks
from pulumi.runtime.settings import SETTINGS

from engine.deployment.worker_threads import Executor
from engine.errors import EngineError

Response = TypeVar("Response", bound=Message)

_TARGET: Final = "in-process"
"""Callback address that is reported to the SDK. Nothing connects to it."""


class CallbackFailed(EngineError):
    """A callback raised an exception. The message has the exception and its source location."""


class Callbacks:
    """The callbacks of one program. Thread-safe, but the program's own thread must not call them."""

    def __init__(self) -> None:
        self._registry: _CallbackRegistry | None = None
        self._threads: Executor | None = None

    def open(self, monitor: object, loop: asyncio.AbstractEventLoop, threads: Executor) -> None:
        """Install the SDK's registry. Must run in the program's context, before the program.

        `threads` serve the program's requests.
        """
        self._registry = _CallbackRegistry(monitor, loop)
        self._threads = threads
        SETTINGS.callbacks = self._registry

    def close(self) -> None:
        """Uninstall the SDK's registry. Must run in the program's context, after the program."""
        # The first assignment in a context also sets the default of all contexts. The second one resets it.
        SETTINGS.callbacks = None
        SETTINGS.callbacks = None

    @property
    def used(self) -> bool:
        """Whether the program registered any callbacks."""
        return self._registry is not None and bool(self._registry.functions)

    def call(self, token: str, request: Message, response_type: type[Response]) -> Response:
        """Call a callback and wait for its response. Raises CallbackFailed if it raises."""
        registry, threads = self._registry, self._threads
        if registry is None or threads is None or token not in registry.functions:
            raise EngineError(f"the program has not registered a callback with the token {token!r}")
        try:
            # The callback may send requests itself, such as an invoke.
            with threads.blocking():
                result = registry.start(token, request.SerializeToString()).result()
        # The callback is user code and may raise anything.
        except Exception as error:
            raise CallbackFailed(_describe_error(error)) from error
        assert isinstance(result, response_type)
        return result


class _CallbackRegistry(sdk_callbacks._CallbackServicer):
    """The SDK's registry of callbacks, without the server."""

    def __init__(self, monitor: Any, loop: asyncio.AbstractEventLoop) -> None:
        # The base class would start the server. These are its other fields.
        self.functions = self._callbacks = _Functions()
        self._transforms = {}
        self._state_migrations = {}
        self._monitor = monitor
        self._loop = loop
        self._target = _TARGET

    def start(self, token: str, request: bytes) -> Future[Message]:
        """Start a callback on the program's loop, and return its future."""
        function, context = self.functions[token], self.functions.contexts[token]
        return context.copy().run(asyncio.run_coroutine_threadsafe, function(request), self._loop)


class _Functions(dict[str, Callable[[bytes], Any]]):
    """Callbacks by token, with the contexts in which they were registered and must run."""

    def __init__(self) -> None:
        super().__init__()
        self.contexts: dict[str, contextvars.Context] = {}

    def __setitem__(self, token: str, function: Callable[[bytes], Any]) -> None:
        self.contexts[token] = contextvars.copy_context()
        super().__setitem__(token, function)


def _describe_error(error: BaseException) -> str:
    """Return the exception and the innermost source location of the callback in its traceback."""
    text = f"{type(error).__name__}: {error}"
    frames = traceback.extract_tb(error.__traceback__)
    callers = [index for index, frame in enumerate(frames) if frame.filename == sdk_callbacks.__file__]
    if not callers or callers[-1] == len(frames) - 1:
        return text
    return f"{text} ({frames[-1].filename}, line {frames[-1].lineno})"
