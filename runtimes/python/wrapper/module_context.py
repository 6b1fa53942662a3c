"""Gives each invocation the thread-local state that the function's module set at import.

Context variables, including decimal's rounding, are per thread. Invocations run in other threads, which start
without them. Changes made by an invocation are discarded when it finishes.
"""

import contextvars
import functools
import sys
from collections.abc import Callable
from typing import Any

_THREAD_LOCAL_SETTINGS = (
    ("numpy", "geterrobj", "seterrobj"),  # NumPy before 2.0. Later versions use a context variable.
    ("torch", "is_grad_enabled", "set_grad_enabled"),
)
"""Thread-local settings of packages that do not use context variables: module, getter, setter."""
_DECIMAL = "decimal_context"
_DEFAULT_DECIMAL_CONTEXT = (
    "Context(prec=28, rounding=ROUND_HALF_EVEN, Emin=-999999, Emax=999999, capitals=1, clamp=0, flags=[], "
    "traps=[InvalidOperation, DivisionByZero, Overflow])"
)


class ModuleContext:
    """A snapshot of the module's context. Create it in the thread that imported the module."""

    def __init__(self) -> None:
        self._context = contextvars.copy_context()
        self._restorers: list[Callable[[], Any]] = [
            functools.partial(getattr(module, write), getattr(module, read)())
            for name, read, write in _THREAD_LOCAL_SETTINGS
            if (module := sys.modules.get(name)) and hasattr(module, read)
        ]
        for variable, value in self._context.items():
            if variable.name == _DECIMAL:
                self._restorers.append(functools.partial(_copy_decimal, variable, _decimal_context(value)))

    def run(self, function: Callable[[], None]) -> None:
        """Run a function in a copy of the context."""
        context = self._context.copy()
        for restore in self._restorers:
            context.run(restore)
        context.run(function)


def _copy_decimal(variable: "contextvars.ContextVar[Any]", value: Any) -> None:
    variable.set(value.copy())  # `getcontext().prec = 4` mutates the value in place.


def _decimal_context(value: Any) -> Any:
    """Return the decimal context to copy for invocations.

    An unmodified context is replaced with `DefaultContext`, which modules change for all threads.
    """
    unused = value.copy()
    unused.clear_flags()
    return sys.modules["decimal"].DefaultContext if repr(unused) == _DEFAULT_DECIMAL_CONTEXT else value
