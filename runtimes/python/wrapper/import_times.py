"""Measures how long the function's code takes to import each package while an instance starts.

A package's time includes its dependencies. The project's own modules are not packages, because their time is
the work that they do at import. A project's own server runs in other processes, so `preload/sitecustomize.py`
loads this file there, and the times reach the wrapper through a temporary file.
"""

import contextlib
import itertools
import os
import sys
import time
from _thread import get_ident
from collections.abc import Callable, Iterator
from typing import Any

FILE_VARIABLE = "KNATIVE_LAMBDA_IMPORT_TIMES"

_WRAPPER = os.path.dirname(os.path.abspath(__file__))
_CODE = os.path.join(os.path.dirname(_WRAPPER), "code")
_PROJECT_FOLDERS = (_CODE + os.sep, os.path.realpath(_CODE) + os.sep)

Times = list[tuple[str, float]]
"""Package names and milliseconds. A name can occur several times."""

measured: Times = []
"""The imports of this instance's start."""


def start_timing(report: Callable[[Times], object]) -> Callable[[], None]:
    """Report the packages of each outermost import in this thread. Return the function that stops it.

    Python holds a module's lock while it finds and runs the module. Timing that context manager adds no stack
    frame to an import, so tracebacks and the locations of warnings stay the same.
    """
    bootstrap: Any = sys.modules.get("_frozen_importlib")
    original: Any = getattr(bootstrap, "_ModuleLockManager", None)
    if original is None:  # The class is private, so a later Python may lack it.
        return lambda: None
    thread, times, open_imports = get_ident(), Times(), list[tuple[int, float]]()

    class TimedLockManager:
        def __init__(self, name: str) -> None:
            self._name, self._manager = name, original(name)

        def __enter__(self) -> None:
            self._manager.__enter__()
            if get_ident() == thread:
                open_imports.append((len(times), time.perf_counter()))

        def __exit__(self, *error: object) -> None:
            self._manager.__exit__(*error)
            if get_ident() != thread:
                return
            first_nested, began_at = open_imports.pop()
            file = _file_of(self._name)
            if file.startswith(_WRAPPER + os.sep):
                del times[first_nested:]
            elif not file.startswith(_PROJECT_FOLDERS):
                times[first_nested:] = [(self._name, (time.perf_counter() - began_at) * 1000)]
            if times and not open_imports:
                report([(_package_of(name), ms) for name, ms in times])
                times.clear()

    bootstrap._ModuleLockManager = TimedLockManager
    return lambda: setattr(bootstrap, "_ModuleLockManager", original)


def report_to_file(path: str) -> None:
    """Append this process's imports to the file of `collect_from_children`, until that is deleted."""

    def append(times: Times) -> None:
        try:
            with open(os.open(path, os.O_WRONLY | os.O_APPEND), "wb") as file:
                file.write("".join(f"{name} {ms}\n" for name, ms in times).encode(errors="replace"))
        except OSError:
            stop()

    stop = start_timing(append)


@contextlib.contextmanager
def collect_from_children() -> Iterator[dict[str, str]]:
    """Yield the variables that make child processes report their imports. Add those to `measured`."""
    path = os.path.join(os.environ.get("TMPDIR") or "/tmp", f".knative-lambda-imports-{os.urandom(8).hex()}")  # noqa: S108
    with contextlib.suppress(OSError):  # Without a writable folder, the imports are unknown.
        open(path, "x").close()
    try:
        yield {FILE_VARIABLE: path}
    finally:
        with contextlib.suppress(OSError, ValueError), open(path, encoding="utf-8") as file:
            os.unlink(path)
            measured.extend((name, float(ms)) for name, ms in map(str.split, file))


def _package_of(module: str) -> str:
    """Return a module's outermost package that is not a namespace, such as `google.cloud.storage`."""
    return next(filter(_file_of, itertools.accumulate(module.split("."), "{}.{}".format)), module)


def _file_of(module: str) -> str:
    """Return a module's file, or "". Ordinary attribute access would load a lazy module."""
    try:
        return str(object.__getattribute__(sys.modules[module], "__file__") or "")
    except (KeyError, AttributeError):
        return ""
