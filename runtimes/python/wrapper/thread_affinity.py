"""Detects before the first invocation whether a handler needs the main thread.

Alarms, the loop of `asyncio.get_event_loop` and SQLite connections opened at import work only there. A
handler that fails in another thread may already have had side effects, so it cannot simply be invoked again.

The search follows the names that the handler uses through the whole project. In a package, only the functions
that the project uses directly are checked, such as a decorator that sets an alarm.
"""

import os
import sys
from collections import deque
from collections.abc import Iterator
from itertools import islice
from types import CodeType, FunctionType, ModuleType
from typing import Any

Names = frozenset[str]

_PROJECT = os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "code", "")
_ALARM, _LOOP = "SIGALRM", "get_event_loop"
_THREAD_AWARE_NAMES = frozenset({"main_thread", "current_thread", "new_event_loop"})
"""Code that uses one of these works in any thread."""
_IMPLICIT_METHODS = frozenset({"__init__", "__call__", "__enter__"})
"""Methods that are called implicitly."""
_WRAPPER_ATTRIBUTES = ("__wrapped__", "__func__", "__self__", "func", "fget", "connection")
"""Attributes in which standard library wrappers, such as `functools.partial`, store their target."""
_COROUTINE = 0x80
_MAX_VALUES = 2000
"""Limit of the breadth-first search, which takes a microsecond per value."""


def needs_main_thread(function: Any) -> bool:
    """Return whether a handler needs the main thread. Must be called from another thread."""
    if getattr(function, "__code__", _names.__code__).co_flags & _COROUTINE:
        return False  # A coroutine always runs in the thread of its event loop.
    queue: deque[tuple[Any, Names]] = deque([(function, frozenset())])
    seen: dict[tuple[int, Names], Any] = {}
    while queue and len(seen) < _MAX_VALUES:
        value, names = queue.popleft()
        if (id(value), names) in seen:
            continue
        seen[id(value), names] = value  # Keep a reference, so that its id is not reused.
        try:
            if _requires_main_thread(value):
                return True
            queue.extend(islice(_reachable(value, names), _MAX_VALUES))
        except Exception:  # noqa: S112 - a value of the project may raise whatever it is asked
            continue
    return False


def _requires_main_thread(value: Any) -> bool:
    """Return whether a value works only in the main thread."""
    if type(value) is FunctionType:
        names = _names(value.__code__)
        return not names.isdisjoint((_ALARM, _LOOP)) and names.isdisjoint(_THREAD_AWARE_NAMES)
    mangum = sys.modules.get("mangum")
    if mangum and isinstance(value, mangum.Mangum):  # It uses the loop too deep inside for the search.
        return True
    sqlite = sys.modules.get("sqlite3")
    if sqlite and issubclass(type(value), sqlite.Connection):
        try:
            value.cursor()
        except sqlite.ProgrammingError as error:
            return "created in a thread" in str(error)
    return False


def _names(code: CodeType) -> Names:
    """Return the names that a code object and its nested functions use."""
    names = set(code.co_names)
    if code.co_flags & _COROUTINE:
        names.discard(_LOOP)  # In a coroutine it returns the running loop.
    return frozenset(
        names.union(*(_names(constant) for constant in code.co_consts if type(constant) is CodeType))
    )


def _reachable(value: Any, names: Names) -> Iterator[tuple[Any, Names]]:
    """Yield the values reachable from `value` through these names.

    Each value is paired with the names used by the code that references it.
    """
    kind = type(value)
    if kind is FunctionType:
        names = _names(value.__code__)
        if value.__code__.co_filename.startswith(_PROJECT):
            yield from (
                (namespace[name], names)
                for namespace in (value.__globals__, sys.modules)
                for name in names & namespace.keys()
            )
        yield from ((cell.cell_contents, names) for cell in value.__closure__ or ())
    elif kind is ModuleType:
        yield from _members(value, value.__name__, names)
    elif kind in (dict, list, tuple):
        yield from ((item, names) for item in (value.values() if kind is dict else value))
    elif issubclass(kind, type):
        for base in value.__mro__:
            yield from _members(base, base.__module__, names | _IMPLICIT_METHODS)
    elif _is_standard(kind.__module__):
        yield from ((getattr(value, name), names) for name in _WRAPPER_ATTRIBUTES if hasattr(value, name))
    else:
        yield kind, names
        yield from ((item, names) for item in vars(value).values())


def _members(owner: Any, module: str, names: Names) -> Iterator[tuple[Any, Names]]:
    if not _is_standard(module):
        yield from ((member, names) for name, member in vars(owner).items() if name in names)


def _is_standard(module: str) -> bool:
    """Return whether a module is in the standard library, and not shadowed by the project."""
    file = getattr(sys.modules.get(module), "__file__", None) or ""
    return module.partition(".")[0] in sys.stdlib_module_names and not file.startswith(_PROJECT)
