"""Finding the parser's function.

The rule, in full:

1. HANDLER is `module.function`; the module may be dotted. Without a dot it names the function alone.
2. The module is looked up in the code folder, in `src/` and among what is installed. When HANDLER names none,
   or one of the conventional names (parser, main, handler, index) that is not there, the first of those that
   exists is taken. Any other has to exist.
3. The function is the one named, else the first of handler, main, parse, lambda_handler, handle that the
   module has (with a warning).
4. It takes one argument, the event's data, or two, the data and the context (`context.Context`). The second
   is passed when it is required, when its name is `context` or `ctx`, or to `*args`. The function may be
   async; it is no generator and no class. No data and null are an empty dict, so that `event.get(...)` works.
5. In a web function it may be an application instead, see `applications.py`.

Importing the module must not end the process: a plain script, which does its work when imported, is refused
with an explanation, as is a module that cannot be imported.
"""

import importlib.util
import logging
import os
import sys
import traceback
from collections.abc import Callable
from types import FunctionType, ModuleType
from typing import TYPE_CHECKING, Any, NamedTuple

from .call_failures import place_to_write
from .context import Context

if TYPE_CHECKING:
    import inspect

CONVENTIONAL_MODULES = ("parser", "main", "handler", "index")
FALLBACK_FUNCTIONS = ("handler", "main", "parse", "lambda_handler", "handle")

_SHAPES = "write `def handler(event):` or `def handler(event, context):` (async is supported)"
_BY_NAME = "deploy with `--handler module.function` (spec.runtime.handler)"
_UNUSUAL = 0x04 | 0x08 | 0x20 | 0x200
"""Flags of a code object: `*args`, `**kwargs` and the two kinds of generators."""
_PROJECT = "_project"
"""Name of the project's folder where that is a package: its own name is not known here."""
_log = logging.getLogger("wrapper.handlers")


class HandlerError(Exception):
    """There is no function to call; the text has what was searched for, what exists and the remedy."""


class Handler(NamedTuple):
    """A parser's function, ready to be called."""

    name: str
    """`module.function` as it was found."""
    function: Callable[..., Any]
    takes_context: bool

    def __call__(self, data: Any, context: Context) -> Any:
        """Call the function with as many arguments as it takes; the result may be awaitable."""
        event = {} if data is None else data
        return self.function(event, context) if self.takes_context else self.function(event)


Fit = Callable[[str, Callable[..., Any]], Handler | None]
"""Returns a web application of this name as a handler; None if it is no application."""


def load(wanted: str, code: str, as_application: Fit | None = None) -> Handler:
    """Import the module from the code folder and find its function. Raises HandlerError."""
    module_name, _, function_name = wanted.rpartition(".")
    found, folder = _find_module(module_name, code)
    name, function = _find_function(_import(found, folder), function_name)
    full = f"{found}.{name}"
    if full != wanted:
        _log.warning(
            "the configured handler was not found; using a fallback", extra={"wanted": wanted, "found": full}
        )
    if as_application and (application := as_application(full, function)):
        return application
    return Handler(full, function, _takes_context(function, full))


def _find_module(wanted: str, code: str) -> tuple[str, str | None]:
    """Return a module's name and the folder that it lies in, None if it is an installed one."""
    conventional = not wanted or wanted in CONVENTIONAL_MODULES
    candidates = [wanted] if wanted else []
    if conventional:
        candidates += CONVENTIONAL_MODULES
    for folder in (code, os.path.join(code, "src")):
        if found := next((name for name in candidates if _file_of(name, folder)), None):
            return found, folder
    if not conventional and _is_installed(wanted):
        return wanted, None
    names = os.listdir(code) if os.path.isdir(code) else []
    present = sorted(name.removesuffix(".py") for name in names if name.endswith(".py"))
    raise HandlerError(
        f"no module {' or '.join(dict.fromkeys(candidates))} in the code folder; found "
        f"{', '.join(present) or 'no Python file'}; name the file parser.py or {_BY_NAME}"
    )


def _file_of(name: str, folder: str) -> str | None:
    stem = os.path.join(folder, *name.split("."))
    return next(filter(os.path.isfile, (f"{stem}.py", os.path.join(stem, "__init__.py"))), None)


def _is_installed(name: str) -> bool:
    package = name.partition(".")[0]
    return package not in sys.stdlib_module_names and importlib.util.find_spec(package) is not None


def _import(name: str, folder: str | None) -> ModuleType:
    first = name.partition(".")[0]
    try:
        if folder and _leads_out(name, folder):
            _make_package(folder)
            return importlib.import_module(f"{_PROJECT}.{name}")
        if folder and (sys.path[0] == folder or first in sys.stdlib_module_names):
            _import_file(first, _file_of(first, folder))
        return importlib.import_module(name)
    except SystemExit as error:
        raise HandlerError(
            f"{name} called sys.exit({error.code!r}) during import; it appears to be a script: {_SHAPES}"
        ) from error
    except Exception as error:  # the parser's own code: whatever it raises is reported
        raise HandlerError(f"{name} cannot be imported: {_import_problem(error)}") from error


def _leads_out(name: str, folder: str) -> bool:
    """Return whether a module imports by more dots than it has packages: its folder is a package, too."""
    with open(_file_of(name, folder) or os.devnull, "rb") as file:
        imports = [line[5:] for line in file if line.startswith(b"from .")]
    return any(len(line) - len(line.lstrip(b".")) > name.count(".") for line in imports)


def _make_package(folder: str) -> None:
    sys.modules[_PROJECT] = package = ModuleType(_PROJECT)
    package.__path__ = [folder]
    if own := _file_of("", folder):
        _import_file(_PROJECT, own)


def _import_file(name: str, path: str | None) -> None:
    """Import by file, so that no module of the standard library that is loaded hides the parser's own."""
    spec = path and importlib.util.spec_from_file_location(name, path)
    if spec and spec.loader:
        module = importlib.util.module_from_spec(spec)
        sys.modules[name] = module
        spec.loader.exec_module(module)


def _import_problem(error: Exception) -> str:
    text = "".join(traceback.format_exception_only(type(error), error)).strip()
    frames = traceback.extract_tb(error.__traceback__)
    has_file = frames and not frames[-1].filename.startswith("<frozen")  # a SyntaxError names its own
    place = f" ({os.path.basename(frames[-1].filename)}, line {frames[-1].lineno})" if has_file else ""
    if isinstance(error, ModuleNotFoundError):
        return f"{text}{place}; is it in requirements.txt?"
    if isinstance(error, ImportError) and "relative import" in text and (line := frames[-1].line):
        names = line.removeprefix("from").lstrip(" .")
        absolute = names if names.startswith("import ") else f"from {names}"
        return f"{text}{place}; use an absolute import: `{absolute}`"
    return f"{text}{place}{place_to_write(error, text)}"


def _find_function(module: ModuleType, wanted: str) -> tuple[str, Callable[..., Any]]:
    names = dict.fromkeys((wanted, *FALLBACK_FUNCTIONS) if wanted else FALLBACK_FUNCTIONS)
    for name in names:
        function = getattr(module, name, None)
        if callable(function) and not isinstance(function, type):
            return name, function
    own = sorted(
        name
        for name, value in vars(module).items()
        if isinstance(value, FunctionType) and value.__module__ == module.__name__
    )
    if own:
        raise HandlerError(
            f"{module.__name__} has none of the functions {', '.join(names)}; found {', '.join(own)}; "
            f"rename one of them, or {_BY_NAME}"
        )
    raise HandlerError(f"{module.__name__} defines no function; it appears to be a script: {_SHAPES}")


def _takes_context(function: Callable[..., Any], name: str) -> bool:
    if isinstance(function, FunctionType) and not vars(function) and not function.__defaults__:
        code = function.__code__
        if not code.co_flags & _UNUSUAL and not code.co_kwonlyargcount and code.co_argcount in (1, 2):
            return code.co_argcount == 2
    import inspect  # takes a sixth of the start; usual handlers do not need it

    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise HandlerError(
            f"{name} is a generator; return the whole result instead of yielding it: {_SHAPES}"
        )
    try:
        parameters = list(inspect.signature(function).parameters.values())
    except (ValueError, TypeError) as error:
        raise HandlerError(
            f"cannot inspect the signature of {name}; wrap it in a function: {_SHAPES}"
        ) from error
    required = [
        item.name for item in parameters if item.kind is item.KEYWORD_ONLY and item.default is item.empty
    ]
    if required:
        raise HandlerError(
            f"{name} requires the keyword argument {required[0]}, which is not passed: {_SHAPES}"
        )
    return _wants_second(
        [item for item in parameters if item.kind not in (item.KEYWORD_ONLY, item.VAR_KEYWORD)], name
    )


def _wants_second(parameters: "list[inspect.Parameter]", name: str) -> bool:
    variadic = any(item.kind is item.VAR_POSITIONAL for item in parameters)
    positional = [item for item in parameters if item.kind is not item.VAR_POSITIONAL]
    needed = sum(item.default is item.empty for item in positional)
    if needed > 2 or not (positional or variadic):
        raise HandlerError(
            f"{name} takes {needed} arguments; it must accept (event) or (event, context): {_SHAPES}"
        )
    if len(positional) < 2:
        return variadic
    return needed == 2 or positional[1].name in ("context", "ctx")
