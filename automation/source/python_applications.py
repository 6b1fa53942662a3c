"""Finds WSGI and ASGI applications, their factories, and event handlers in Python modules."""

import ast
import functools
import posixpath
import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from automation.source.entry_points import (
    CONTEXT_PARAMETERS,
    EVENT_PARAMETERS,
    STEMS,
    AmbiguousEntryPoint,
    EventHandler,
    Likelihood,
)
from automation.source.handler_files import is_support_file
from automation.source.python_modules import (
    Function,
    Import,
    Module,
    Modules,
    dotted_name,
    names_in,
    parameters,
    required_count,
    submodule,
)

HANDLER_NAMES: Final = ("handler", "main", "parse", "lambda_handler", "handle")
"""Functions that the wrapper falls back to if the configured one is missing, in order."""

_CONSTRUCTOR: Final = re.compile(
    r"(?:.*\.)?(?:FastAPI|Flask|APIFlask|Starlette|Quart|Litestar|Bottle|FlaskApp|get_[aw]sgi_application)"
    r"|falcon\.(?:asgi\.)?(?:App|API)"
)
_APPLICATION_NAME: Final = re.compile(r"app|application|[aw]sgi(?:_app(?:lication)?)?")
_MIDDLEWARE: Final = re.compile(r".*(?:Middleware|[AW]SGIApp|WhiteNoise|ProxyFix|WsgiToAsgi)")
_FACTORY_NAMES: Final = ("create_app", "make_app")
_REGISTRATION: Final = re.compile(
    r"(?:.*\.)?(?:route|get|post|put|patch|delete|head|options|api_route|websocket|middleware|command"
    r"|errorhandler|exception_handler|error|on_event|before_request|after_request|template_filter)"
)
"""Decorators that register a function with a framework."""
_HANDLER_REGISTRATION: Final = re.compile(r"(?:.*\.)?(?:signal|addHandler)")
"""Functions that take the handler of a signal or of a logger."""
_NOT_A_FUNCTION: Final = re.compile(r"^logging\.|(?:Stream|File)Handler$|Blueprint$|^open$")
_NOT_AN_EVENT: Final = frozenset(("self", "cls", "signum", "sig", "argv", "environ", "scope"))
_OTHER_FOLDERS: Final = re.compile(r"(?:^|/)(?:\.|(?:tests?|docs?|examples?|scripts|tools|node_modules)/)")
_MAX_DEPTH: Final = 6
_MAX_STEPS: Final = 2_000_000
"""Limit on the nodes and parts that a search visits. Applications that contain each other multiply them."""


class Found(NamedTuple):
    """A name whose value is an application, or a function that returns one."""

    path: str
    name: str
    inner: frozenset[tuple[str, str]] = frozenset()
    """The files and names of the applications and factories that it is made from."""
    is_plain: bool = True
    """Whether it is a framework's own object or has a standard signature, and is not wrapped."""
    is_factory: bool = False
    origin: tuple[str, str] | None = None
    """Where it is defined, if the name is only imported or assigned."""

    @property
    def parts(self) -> frozenset[tuple[str, str]]:
        """Itself, and everything that it is made from."""
        return self.inner | {(self.path, self.name)}


class Project:
    """The applications and handlers of a project."""

    def __init__(self, modules: Modules) -> None:
        self.modules = modules
        self._found: dict[tuple[str, str], Found | None] = {}
        self._depth = self._steps = 0
        self._is_middleware = functools.cache(self._contains_server_callable)

    def _count(self, steps: int) -> None:
        self._steps += steps
        if self._steps > _MAX_STEPS:
            raise AmbiguousEntryPoint(
                "the Python modules are too complex to search for an entry point; move generated code out of "
                "the entry file, and set spec.runtime.handler to `module.function` or `module:object`"
            )

    def _walk(self, node: ast.AST) -> list[ast.AST]:
        nodes = list(ast.walk(node))
        self._count(len(nodes))
        return nodes

    def lookup(self, path: str, name: str) -> Found | None:
        """Return the application or factory that a module has under a name."""
        module = self.modules.get(path)
        if module and (path, name) not in self._found and self._depth < _MAX_DEPTH:
            self._found[path, name] = None  # Imports may be circular.
            self._depth += 1
            for value in module.bindings.get(name, ()):
                earlier = self._found[path, name]
                if found := self._classify(module, name, value):
                    inner = found.inner | (earlier.inner if earlier else frozenset())
                    self._count(len(inner))
                    self._found[path, name] = found._replace(inner=inner - {(path, name)})
            self._depth -= 1
        return self._found.get((path, name))

    def applications(self, paths: list[str]) -> list[Found]:
        """Return the outermost applications in these files, or else the factories."""
        found = [item for path in paths for item in self._applications_in(path)]
        instances = [item for item in found if not item.is_factory]
        included = {part for item in instances for part in item.inner | self._mounted(item)}
        outermost = [item for item in instances or found if (item.path, item.name) not in included]
        # Several modules may import the same object.
        unique = {item.origin or (item.path, item.name): item for item in reversed(outermost or instances)}
        result = list(reversed(unique.values()))
        paths = [item.path for item in result]
        # Django generates both files.
        return [item for item in result if not _has_wsgi_sibling(item.path, paths)]

    def _applications_in(self, path: str) -> Iterator[Found]:
        module = self.modules.get(path)
        may_reexport = _stem(path) in STEMS[:-1]
        for name, values in module.bindings.items() if module else ():
            is_imported = all(isinstance(value, Import) for value in values)
            if is_imported and not (may_reexport and _APPLICATION_NAME.fullmatch(name)):
                continue
            found = self.lookup(path, name)
            if found and not (found.is_factory and needs_arguments(values[-1])):
                yield found

    def _mounted(self, found: Found) -> set[tuple[str, str]]:
        """Return the applications that statements such as `app.mount("/v1", api)` add to one."""
        module = self.modules.get(found.path)
        mounted: set[tuple[str, str]] = set()
        self._count(len(module.statements) if module else 0)
        for statement in module.statements if module else ():
            if isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Call):
                owner = dotted_name(statement.value.func)
            elif isinstance(statement, ast.Assign) and isinstance(statement.targets[0], ast.Attribute):
                owner = dotted_name(statement.targets[0])
            else:
                continue
            if module and owner.startswith(f"{found.name}."):
                mounted |= self._parts_in(module, statement.value)
        return mounted - {(found.path, found.name)}

    def _classify(self, module: Module, name: str, value: ast.AST | Import) -> Found | None:
        path = module.path
        if isinstance(value, Import | ast.Name | ast.Attribute):
            if isinstance(value, ast.Attribute) and value.attr == "server" and self._is_dash(module, value):
                return Found(path, name)
            source = self._resolve(module, value)
            origin = source and (source.origin or (source.path, source.name))
            return source and source._replace(path=path, name=name, inner=source.parts, origin=origin)
        if isinstance(value, Function):
            if _has_server_signature(value):
                return Found(path, name)
            inner = self._returned_application(module, value)
            is_factory = inner is not None or name in _FACTORY_NAMES
            return Found(path, name, inner or frozenset(), False, True) if is_factory else None
        if not isinstance(value, ast.Call):
            return None
        callee, inner = dotted_name(value.func), frozenset(self._parts_in(module, value))
        if self._is_constructor(module, callee):
            return Found(path, name, inner)
        factory = self._resolve(module, value.func)
        is_conventional = _APPLICATION_NAME.fullmatch(name) is not None
        if (factory and factory.is_factory) or (is_conventional and callee.endswith("_app")):
            return Found(path, name, inner, is_plain=not any(map(self._is_instance, inner)))
        has_application = any(map(self._is_instance, inner)) or any(
            isinstance(node, ast.Call) and self._is_constructor(module, dotted_name(node.func))
            for node in self._walk(value)
        )
        is_wrapper = is_conventional or _MIDDLEWARE.fullmatch(callee) or self._is_middleware(module, callee)
        return Found(path, name, inner, is_plain=False) if has_application and is_wrapper else None

    def _is_instance(self, part: tuple[str, str]) -> bool:
        found = self._found.get(part)
        return found is not None and not found.is_factory

    def _resolve(self, module: Module, value: ast.AST | Import) -> Found | None:
        """Return the application or factory that an import, a name or a module's attribute refers to."""
        if isinstance(value, Import):
            return self.lookup(self.modules.locate(value.module, module.path), value.name)
        owner, _, name = dotted_name(value).rpartition(".")
        self._count(owner.count("."))
        if not owner:
            return self.lookup(module.path, name) if isinstance(value, ast.Name) else None
        item = module.bindings.get(owner, [None])[-1]
        if not isinstance(item, Import):
            return None
        return self.lookup(self.modules.locate(submodule(item), module.path), name)

    def _parts_in(self, module: Module, node: ast.AST) -> set[tuple[str, str]]:
        references = (child for child in self._walk(node) if isinstance(child, ast.Name | ast.Attribute))
        found = {item for reference in references if (item := self._resolve(module, reference))}
        self._count(sum(len(item.inner) for item in found))
        return {part for item in found for part in item.parts}

    def _is_constructor(self, module: Module, callee: str) -> bool:
        """Return whether a name is a framework's application class, or a subclass in this module."""
        definition = module.bindings.get(callee, [None])[-1]
        if isinstance(definition, ast.ClassDef):
            self._count(len(definition.bases))
            return any(_CONSTRUCTOR.fullmatch(dotted_name(base)) for base in definition.bases)
        return (
            _CONSTRUCTOR.fullmatch(submodule(definition) if isinstance(definition, Import) else callee)
            is not None
        )

    def _contains_server_callable(self, module: Module, callee: str) -> bool:
        """Return whether a function or class of the project contains a WSGI or ASGI callable."""
        definition = module.bindings.get(callee, [None])[-1]
        if isinstance(definition, Import):
            source = self.modules.get(self.modules.locate(definition.module, module.path))
            definition = source.bindings.get(definition.name, [None])[-1] if source else None
        return isinstance(definition, Function | ast.ClassDef) and any(
            isinstance(node, Function) and _has_server_signature(node) for node in self._walk(definition)
        )

    def _is_dash(self, module: Module, value: ast.Attribute) -> bool:
        owner = module.bindings.get(dotted_name(value.value), [None])[-1]
        return isinstance(owner, ast.Call) and dotted_name(owner.func).rpartition(".")[2] == "Dash"

    def _returned_application(self, module: Module, function: Function) -> frozenset[tuple[str, str]] | None:
        """Return the parts of the application that a function creates and returns, or None."""
        created: set[str] = set()

        def is_application(value: ast.AST | None) -> bool:
            if isinstance(value, ast.Call):
                self._walk(value)  # Several names may have this value.
                callee = dotted_name(value.func)
                is_wrapper = _MIDDLEWARE.fullmatch(callee) or self._is_middleware(module, callee)
                return self._is_constructor(module, callee) or bool(is_wrapper and names_in(value) & created)
            return isinstance(value, ast.Name) and value.id in created

        for name, values in Module(module.path, function.body).bindings.items():
            if any(isinstance(value, ast.AST) and is_application(value) for value in values):
                created.add(name)
        returns = (node for node in ast.walk(function) if isinstance(node, ast.Return))
        if not any(is_application(node.value) for node in returns):
            return None
        return frozenset(self._parts_in(module, function))

    def event_handler(self, path: str, *, follows_stars: bool = True) -> EventHandler:
        """Return the function that is most likely an event handler, and not part of a web application."""
        module = self.modules.get(path)
        if module is None:
            return EventHandler(path, "handler", Likelihood.CERTAIN)
        used = {node.id for node in module.walk() if isinstance(node, ast.Name) and _is_read(node)}
        used -= {name for statement in module.main_block for name in names_in(statement)}
        handlers = [
            EventHandler(path, name, self._likelihood(module, name, value, is_used=name in used))
            for name in HANDLER_NAMES
            for value in module.bindings.get(name, ())[-1:]
        ]
        if "__getattr__" in module.bindings or "globals" in used:
            handlers.append(EventHandler(path, "handler", Likelihood.POSSIBLE))
        stars = [item for item in module.bindings.get("*", ()) if follows_stars and isinstance(item, Import)]
        for source in dict.fromkeys(self.modules.locate(item.module, path) for item in stars):
            unknown = Likelihood.CERTAIN if _stem(path) == "parser" else Likelihood.UNLIKELY
            handlers.append(EventHandler(path, "handler", Likelihood.UNLIKELY if source else unknown))
            if source:
                handlers.append(self.event_handler(source, follows_stars=False)._replace(entry=path))
        return max(handlers, key=lambda handler: handler.likelihood, default=EventHandler(path))

    def _likelihood(self, module: Module, name: str, value: ast.AST | Import, *, is_used: bool) -> Likelihood:
        is_reserved = name.endswith("handler")
        if self.lookup(module.path, name) or isinstance(value, ast.ClassDef | ast.Constant):
            return Likelihood.NONE
        if isinstance(value, Function):
            return _function_likelihood(module, value, is_used=is_used)
        if isinstance(value, ast.Call) and _NOT_A_FUNCTION.search(dotted_name(value.func)):
            return Likelihood.NONE
        if is_used:  # A module uses a helper itself, and only exposes a handler.
            return Likelihood.POSSIBLE if is_reserved else Likelihood.UNLIKELY
        is_library = isinstance(value, Import) and not self.modules.locate(value.module, module.path)
        if is_reserved:
            return Likelihood.CERTAIN
        return Likelihood.UNLIKELY if is_library else Likelihood.POSSIBLE

    def calls_application(self, handler: EventHandler, application: Found) -> bool:
        """Return whether a handler passes its events to an application, as an adapter does."""
        module = self.modules.get(handler.entry)
        if module is None:
            return False
        values = [value for value in module.bindings.get(handler.name, ()) if isinstance(value, ast.AST)]
        names = {name for value in set(values) for name in names_in(value)}
        values += [
            item for name in names for item in module.bindings.get(name, ()) if isinstance(item, ast.AST)
        ]
        return any(self._parts_in(module, value) & application.parts for value in values)


def candidate_files(paths: list[str]) -> tuple[list[str], list[str]]:
    """Return the files with conventional names in conventional folders, and the other top-level files."""
    conventional, others = [], []
    for path in sorted(paths):
        folder, stem = posixpath.dirname(path.removeprefix("src/")), _stem(path)
        if not path.endswith(".py") or "/" in folder or _OTHER_FOLDERS.search(path):
            continue
        if stem in STEMS or (folder and stem == "__init__"):
            conventional.append(path)
        elif not folder and not is_support_file(path):
            others.append(path)
    order = (*STEMS, "__init__")
    return sorted(conventional, key=lambda path: (path.count("/"), order.index(_stem(path)))), others


def needs_arguments(definition: ast.AST | Import) -> bool:
    """Return whether a function has required parameters."""
    return isinstance(definition, Function) and required_count(definition) > 0


def list_event_functions(modules: Modules, module: Module) -> dict[str, bool]:
    """Return the names that the wrapper could call, in its order, and whether each is imported."""
    stars = (item.module for item in module.bindings.get("*", ()) if isinstance(item, Import))
    sources = [modules.get(modules.locate(name, module.path)) for name in dict.fromkeys(stars)]
    found = {}
    for name in HANDLER_NAMES:
        owner = next((each for each in (module, *sources) if each and name in each.bindings), None)
        if owner and _takes_event(modules, owner, name):
            value = owner.bindings[name][-1]
            found[name] = owner is not module or (isinstance(value, Import) and value.name == name)
    # `lambda_handler = handler` is one function. The name that counts in any file remains.
    for name in list(found):
        alias = module.bindings.get(name, [None])[-1]
        if isinstance(alias, ast.Name) and alias.id != name and found.keys() >= {name, alias.id}:
            del found[alias.id if name.endswith("handler") else name]
    return found


def _takes_event(modules: Modules, module: Module, name: str) -> bool:
    """Return whether a name may be a function that takes an event, and has no other purpose."""
    value = module.bindings[name][-1]
    if isinstance(value, Import):
        is_module = not value.name or modules.locate(submodule(value), module.path)
        is_passed_on = modules.locate(value.module, module.path) and not module.uses(name)
        return bool(not is_module and (name.endswith("handler") or is_passed_on))
    calls = [node for node in module.walk() if isinstance(node, ast.Call)]
    receivers = {dotted_name(call.func) for call in calls if name in map(dotted_name, call.args)}
    if any(map(_HANDLER_REGISTRATION.fullmatch, receivers)):
        return False
    if isinstance(value, Function):
        fits = required_count(value) <= 2 or bool(value.decorator_list)
        return bool(parameters(value) or value.args.vararg) and fits and not _is_registered(value)
    if isinstance(value, ast.Call):
        return not _NOT_A_FUNCTION.search(dotted_name(value.func))
    return not isinstance(value, ast.ClassDef | ast.Constant | ast.Dict | ast.List)


def _is_registered(function: Function) -> bool:
    decorators = (item.func if isinstance(item, ast.Call) else item for item in function.decorator_list)
    return any(_REGISTRATION.fullmatch(dotted_name(item)) for item in decorators)


def _function_likelihood(module: Module, function: Function, *, is_used: bool) -> Likelihood:
    names, is_reserved = parameters(function), function.name.endswith("handler")
    if not (names or function.args.vararg):
        return Likelihood.NONE
    if _is_registered(function) or required_count(function) > 2 or _NOT_AN_EVENT.intersection(names[:1]):
        return Likelihood.UNLIKELY
    if names[:1] == ["event"] or CONTEXT_PARAMETERS.intersection(names[1:2]):
        return Likelihood.CERTAIN
    if is_reserved and (_stem(module.path) == "parser" or EVENT_PARAMETERS.issuperset(names[:1])):
        return Likelihood.CERTAIN
    return Likelihood.UNLIKELY if is_used else Likelihood.POSSIBLE


def _has_server_signature(function: Function) -> bool:
    names = [name for name in parameters(function) if name != "self"]
    return names[1:] == ["start_response"] or names[:2] == ["scope", "receive"]


def _has_wsgi_sibling(path: str, paths: list[str]) -> bool:
    return _stem(path) == "asgi" and posixpath.join(posixpath.dirname(path), "wsgi.py") in paths


def _is_read(node: ast.Name) -> bool:
    return isinstance(node.ctx, ast.Load)


def _stem(path: str) -> str:
    return posixpath.basename(path).removesuffix(".py")
