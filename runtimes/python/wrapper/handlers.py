"""Loads the function's handler.

The rules are:
- HANDLER is `module.function`, and the module may be dotted. A value without a dot is only the function name.
- The module is searched for in the code folder, in `src/` and in the installed packages. If HANDLER has no
  module, or a conventional one (parser, main, handler, index) that does not exist, the first existing
  conventional module is used. Any other module must exist.
- If the named function does not exist, the first of handler, main, parse, lambda_handler and handle is used,
  with a warning. AWS Lambda's name, lambda_handler, stands for handler without one.
- The function takes the event's data, and optionally the context (`context.Context`). The context is passed
  if the second parameter is required, is named `context` or `ctx`, or is `*args`. The function may be async,
  but not a generator or a class. Missing or null data becomes an empty dict, so that `event.get(...)` works.
- An HTTP function's handler may be an application instead. See `applications.py`.
- `module:object` and `module:factory()` name an application, as for Python's servers. They have no fallbacks.

Importing the module must not exit the process. A script that exits during import is rejected with an
explanation, as is a module that cannot be imported.
"""

import importlib.util
import logging
import os
import sys
import traceback
from collections.abc import Callable
from types import FunctionType, ModuleType
from typing import TYPE_CHECKING, Any, NamedTuple

from .call_failures import hint_for_error
from .context import Context

if TYPE_CHECKING:
    import inspect

CONVENTIONAL_MODULES = ("parser", "main", "handler", "index")
FALLBACK_FUNCTIONS = ("handler", "main", "parse", "lambda_handler", "handle")

_SIGNATURE_HINT = "write `def handler(event):` or `def handler(event, context):` (async is supported)"
_HANDLER_FLAG_HINT = "set spec.runtime.handler (CLI: --handler) to `module.function`"
_COMPLEX_SIGNATURE_FLAGS = 0x04 | 0x08 | 0x20 | 0x200
"""Flags of a code object: `*args`, `**kwargs` and the two kinds of generators."""
_PROJECT = "_project"
"""Package name for a project folder that is itself a package. See `preload/_project.py`."""
_log = logging.getLogger("wrapper.handlers")


class HandlerError(Exception):
    """No handler was found. The message says what was searched for, what exists, and how to fix it."""


class Handler(NamedTuple):
    """A function's handler, ready to be called."""

    name: str
    """The resolved name, as `module.function`."""
    function: Callable[..., Any]
    takes_context: bool

    @property
    def is_application(self) -> bool:
        """Whether it is a web application, whose results the wrapper builds from its responses."""
        return False

    def __call__(self, data: Any, context: Context) -> Any:
        """Call the function with the arguments that it accepts. The result may be awaitable."""
        event = {} if data is ... else data
        return self.function(event, context) if self.takes_context else self.function(event)


ApplicationAdapter = Callable[[str, Callable[..., Any]], Handler | None]
"""Wraps a web application as a handler with the given name.

Returns None for other callables, unless the name has the form `module:object`.
"""


def load(configured: str, code: str, as_application: ApplicationAdapter | None = None) -> Handler:
    """Import the module from the code folder and find its function. Raises HandlerError."""
    if as_application and configured.endswith(("wsgi.application", "wsgi:application")):
        sys.argv.append(configured)  # Django settings often read sys.argv[1], which every server has.
    if as_application and ":" in configured:
        if application := as_application(configured, _load_object(configured, code)):
            return application
        raise HandlerError(
            f"{configured} is not a WSGI or ASGI application; name one, or a factory with `()`"
        )
    module_name, _, function_name = configured.rpartition(".")
    module_path, folder = _find_module(module_name, code)
    name, function = _find_function(_import(module_path, folder), function_name)
    full_name = f"{module_path}.{name}"
    if configured not in (full_name, full_name.replace(".lambda_handler", ".handler")):
        _log.warning(
            "the configured handler was not found; using a fallback",
            extra={"wanted": configured, "found": full_name},
        )
    if as_application and (application := as_application(full_name, function)):
        return application
    return Handler(full_name, function, _takes_context(function, full_name))


def _load_object(configured: str, code: str) -> Any:
    """Return the value of `module:object`, or the result of `module:factory()`."""
    module_name, _, expression = configured.partition(":")
    found, folder = _find_module(module_name, code)
    if found != module_name:
        raise HandlerError(f"no module {module_name} in the code folder; {_HANDLER_FLAG_HINT}")
    value: Any = _import(module_name, folder)
    for name in expression.removesuffix("()").split("."):
        if not hasattr(value, name):
            raise HandlerError(f"{module_name} does not define {expression}; {_HANDLER_FLAG_HINT}")
        value = getattr(value, name)
    try:
        return value() if expression.endswith("()") else value
    except Exception as error:  # Report anything that the function's code raises.
        raise HandlerError(f"{configured} failed: {_import_problem(error)}") from error


def _find_module(configured: str, code: str) -> tuple[str, str | None]:
    """Return a module's name and its folder. The folder is None for an installed module."""
    conventional = not configured or configured in CONVENTIONAL_MODULES
    candidates = [configured] if configured else []
    if conventional:
        candidates += CONVENTIONAL_MODULES
    for folder in (code, os.path.join(code, "src")):
        if module_name := next((name for name in candidates if _module_file(name, folder)), None):
            return module_name, folder
    if not conventional and _is_installed(configured):
        return configured, None
    names = os.listdir(code) if os.path.isdir(code) else []
    present = sorted(name.removesuffix(".py") for name in names if name.endswith(".py"))
    raise HandlerError(
        f"no module {' or '.join(dict.fromkeys(candidates))} in the code folder; found "
        f"{', '.join(present) or 'no Python file'}; name the file parser.py or {_HANDLER_FLAG_HINT}"
    )


def _module_file(name: str, folder: str) -> str | None:
    stem = os.path.join(folder, *name.split("."))
    return next(filter(os.path.isfile, (f"{stem}.py", os.path.join(stem, "__init__.py"))), None)


def _is_installed(name: str) -> bool:
    package = name.partition(".")[0]
    return package not in sys.stdlib_module_names and importlib.util.find_spec(package) is not None


def _import(name: str, folder: str | None) -> ModuleType:
    first = name.partition(".")[0]
    try:
        if folder and _imports_beyond_top_level(name, folder):
            os.environ["KNATIVE_LAMBDA_PACKAGE_FOLDER"] = folder
            return importlib.import_module(f"{_PROJECT}.{name}")
        if folder and (sys.path[0] == folder or first in sys.stdlib_module_names):
            _import_file(first, _module_file(first, folder))
        return importlib.import_module(name)
    except SystemExit as error:
        raise HandlerError(
            f"{name} called sys.exit({error.code!r}) during import; it appears to be a script: "
            f"{_SIGNATURE_HINT}"
        ) from error
    except Exception as error:  # Report anything that the function's code raises.
        raise HandlerError(f"{name} cannot be imported: {_import_problem(error)}") from error


def _imports_beyond_top_level(name: str, folder: str) -> bool:
    """Return whether a module's relative imports go above its top-level package."""
    with open(_module_file(name, folder) or os.devnull, "rb") as file:
        imports = [line[5:] for line in file if line.startswith(b"from .")]
    return any(len(line) - len(line.lstrip(b".")) > name.count(".") for line in imports)


def _import_file(name: str, path: str | None) -> None:
    """Import by path, so that an already loaded standard module cannot shadow the function's."""
    spec = path and importlib.util.spec_from_file_location(name, path)
    if spec and spec.loader:
        module = importlib.util.module_from_spec(spec)
        sys.modules[name] = module
        spec.loader.exec_module(module)


def _import_problem(error: Exception) -> str:
    text = "".join(traceback.format_exception_only(type(error), error)).strip()
    frames = traceback.extract_tb(error.__traceback__)
    # A SyntaxError includes its own location.
    has_file = frames and not frames[-1].filename.startswith("<frozen")
    location = f" ({os.path.basename(frames[-1].filename)}, line {frames[-1].lineno})" if has_file else ""
    if isinstance(error, ModuleNotFoundError):
        return f"{text}{location}; is it in requirements.txt?"
    if isinstance(error, ImportError) and "relative import" in text and (line := frames[-1].line):
        names = line.removeprefix("from").lstrip(" .")
        absolute = names if names.startswith("import ") else f"from {names}"
        return f"{text}{location}; use an absolute import: `{absolute}`"
    return f"{text}{location}{hint_for_error(error, text)}"


def _find_function(module: ModuleType, configured: str) -> tuple[str, Callable[..., Any]]:
    names = dict.fromkeys((configured, *FALLBACK_FUNCTIONS) if configured else FALLBACK_FUNCTIONS)
    for name in names:
        function = getattr(module, name, None)
        if callable(function) and not isinstance(function, type):
            return name, function
    defined = sorted(
        name
        for name, value in vars(module).items()
        if isinstance(value, FunctionType) and value.__module__ == module.__name__
    )
    if defined:
        raise HandlerError(
            f"{module.__name__} has none of the functions {', '.join(names)}; found {', '.join(defined)}; "
            f"rename one of them, or {_HANDLER_FLAG_HINT}"
        )
    raise HandlerError(f"{module.__name__} defines no function; it appears to be a script: {_SIGNATURE_HINT}")


def read_signature(function: Callable[..., Any]) -> "inspect.Signature":
    """Return a signature without its annotations, which may be valid only for type checkers.

    Since Python 3.14, `inspect` evaluates them. Even as strings, some fail, such as `"A" | None`.
    """
    import inspect

    get_annotations = inspect.get_annotations
    inspect.get_annotations = lambda *_, **__: {}
    try:
        return inspect.signature(function)
    finally:
        inspect.get_annotations = get_annotations


def _takes_context(function: Callable[..., Any], name: str) -> bool:
    if isinstance(function, FunctionType) and not vars(function) and not function.__defaults__:
        code = function.__code__
        if (
            not code.co_flags & _COMPLEX_SIGNATURE_FLAGS
            and not code.co_kwonlyargcount
            and code.co_argcount in (1, 2)
        ):
            return code.co_argcount == 2
    import inspect  # Imported lazily: it takes a sixth of the startup time, and most handlers do not need it.

    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise HandlerError(
            f"{name} is a generator; return the whole result instead of yielding it: {_SIGNATURE_HINT}"
        )
    try:
        parameters = list(read_signature(function).parameters.values())
    except (ValueError, TypeError) as error:
        raise HandlerError(
            f"cannot inspect the signature of {name}; wrap it in a function: {_SIGNATURE_HINT}"
        ) from error
    required = [
        item.name for item in parameters if item.kind is item.KEYWORD_ONLY and item.default is item.empty
    ]
    if required:
        raise HandlerError(
            f"{name} requires the keyword argument {required[0]}, which is not passed: {_SIGNATURE_HINT}"
        )
    return _accepts_context(
        [item for item in parameters if item.kind not in (item.KEYWORD_ONLY, item.VAR_KEYWORD)], name
    )


def _accepts_context(parameters: "list[inspect.Parameter]", name: str) -> bool:
    variadic = any(item.kind is item.VAR_POSITIONAL for item in parameters)
    positional = [item for item in parameters if item.kind is not item.VAR_POSITIONAL]
    required_count = sum(item.default is item.empty for item in positional)
    if required_count > 2 or not (positional or variadic):
        raise HandlerError(
            f"{name} takes {required_count} arguments; it must accept (event) or (event, context): "
            f"{_SIGNATURE_HINT}"
        )
    if len(positional) < 2:
        return variadic
    return required_count == 2 or positional[1].name in ("context", "ctx")
