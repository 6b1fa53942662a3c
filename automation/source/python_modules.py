"""Reads the top-level names of a project's Python modules from their syntax trees. No code is run."""

import ast
import posixpath
import re
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from automation.source.code import Code
from automation.source.handler_files import strip_python_literals
from kn_common import python_syntax

Function = ast.FunctionDef | ast.AsyncFunctionDef

_MAX_FILE_BYTES: Final = 256 * 1024
"""A syntax tree takes up to a few hundred times the memory of its source."""
_MAX_TOTAL_BYTES: Final = 1024 * 1024
_MAX_FILES: Final = 60
_STATEMENT_START: Final = re.compile(r"(?m)^(?=[\w@])(?!(?:else|elif|except|finally)\b)")
_DEFINITION: Final = re.compile(r"(?:async\s+)?def\s+\w+")


class Import(NamedTuple):
    """An imported name."""

    module: str
    """With the leading dots of a relative import."""
    name: str
    """Empty if the module itself is imported."""


class Module:
    """The names that a module defines when it is imported."""

    def __init__(self, path: str, statements: Sequence[ast.stmt]) -> None:
        self.path = path
        self.main_block: list[ast.stmt] = []
        """The statements under `if __name__ == "__main__"`."""
        self.statements = list(self._flatten(statements))
        self.bindings: dict[str, list[ast.AST | Import]] = {}
        """The definitions, assigned values and imports of each name, in order. `*` has the star imports."""
        for statement in self.statements:
            for name, value in bound_names(statement):
                self.bindings.setdefault(name, []).append(value)
        self._tree = statements

    def _flatten(self, statements: Sequence[ast.stmt]) -> Iterator[ast.stmt]:
        pending = list(reversed(statements))  # Each `elif` is nested in the last, too deeply for recursion.
        while pending:
            statement = pending.pop()
            if isinstance(statement, ast.If) and "__name__" in names_in(statement.test):
                is_main = isinstance(statement.test, ast.Compare) and isinstance(
                    statement.test.ops[0], ast.Eq
                )
                self.main_block += statement.body if is_main else statement.orelse
                pending += reversed(statement.orelse if is_main else statement.body)
            elif isinstance(statement, ast.If | ast.Try | ast.With):
                for block in reversed([statement, *getattr(statement, "handlers", ())]):
                    for part in ("finalbody", "orelse", "body"):
                        pending += reversed(getattr(block, part, ()))
            else:
                yield statement

    def uses(self, name: str) -> bool:
        """Return whether the module reads a name, other than in its main block."""
        return any(name in names_in(statement) for statement in self.statements)

    def walk(self) -> Iterator[ast.AST]:
        """Yield all nodes of the module."""
        return (node for statement in self._tree for node in ast.walk(statement))

    def imports(self) -> Iterator[Import]:
        """Yield all imports, including those inside functions."""
        for node in self.walk():
            if isinstance(node, ast.Import | ast.ImportFrom):
                yield from (value for _, value in bound_names(node) if isinstance(value, Import))


class Modules:
    """The modules of a project, parsed on demand within a size limit."""

    def __init__(self, code: Code) -> None:
        self.code = code
        self._parsed: dict[str, Module | None] = {}
        self._remaining_bytes = _MAX_TOTAL_BYTES

    def get(self, path: str) -> Module | None:
        """Return a module, or None if it does not exist or is too large to parse."""
        if path not in self._parsed and path in self.code:
            size = self.code.members[path].size
            if size > min(_MAX_FILE_BYTES, self._remaining_bytes) or len(self._parsed) >= _MAX_FILES:
                return None
            self._remaining_bytes -= size
            text = self.code.text(path) if size else ""
            self._parsed[path] = Module(path, _parse(text))
        return self._parsed.get(path)

    def locate(self, module: str, importer: str = "") -> str:
        """Return the file of a module, or "" if it is not in the project."""
        name = module.lstrip(".")
        level, folder = len(module) - len(name), posixpath.dirname(importer)
        roots = [posixpath.join(folder, *[".."] * (level - 1))] if level else ["", "src"]
        stems = (posixpath.join(root, *name.split(".")) for root in roots)
        files = (posixpath.normpath(f"./{stem}{end}") for stem in stems for end in ("/__init__.py", ".py"))
        return next((path for path in files if path in self.code), "")

    def imported_files(self, path: str) -> set[str]:
        """Return the project's files that a module imports directly."""
        module = self.get(path)
        imports = set(module.imports()) if module else set()
        names = {name for item in imports for name in (item.module, submodule(item))}
        return {self.locate(name, path) for name in names} - {""}


def submodule(item: Import) -> str:
    """Return the module that an imported name refers to, if it is a module."""
    separator = "" if item.module.endswith(".") or not item.name else "."
    return f"{item.module}{separator}{item.name}"


def names_in(node: ast.AST) -> set[str]:
    """Return the names that a node reads."""
    return {
        child.id
        for child in ast.walk(node)
        if isinstance(child, ast.Name) and isinstance(child.ctx, ast.Load)
    }


def dotted_name(node: ast.AST) -> str:
    """Return the text of a name or an attribute, such as `flask.Flask`. Other parts are empty."""
    attributes = []
    while isinstance(node, ast.Attribute):
        attributes.append(node.attr)
        node = node.value
    return ".".join([node.id if isinstance(node, ast.Name) else "", *reversed(attributes)])


def parameters(function: Function) -> list[str]:
    """Return the names of a function's positional parameters."""
    return [argument.arg for argument in (*function.args.posonlyargs, *function.args.args)]


def required_count(function: Function) -> int:
    """Return the number of positional parameters without a default."""
    return len(parameters(function)) - len(function.args.defaults)


def bound_names(statement: ast.stmt) -> Iterator[tuple[str, ast.AST | Import]]:
    """Yield the names that a statement binds, each with its definition, value or import."""
    if isinstance(statement, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
        yield statement.name, statement
    elif isinstance(statement, ast.Assign | ast.AnnAssign) and statement.value:
        for target in statement.targets if isinstance(statement, ast.Assign) else [statement.target]:
            if isinstance(target, ast.Name):
                yield target.id, statement.value
    elif isinstance(statement, ast.Import):
        yield from ((alias.asname or alias.name, Import(alias.name, "")) for alias in statement.names)
    elif isinstance(statement, ast.ImportFrom):
        module = "." * statement.level + (statement.module or "")
        yield from ((alias.asname or alias.name, Import(module, alias.name)) for alias in statement.names)


def _parse(text: str) -> list[ast.stmt]:
    """Return a module's statements. The function may use a newer Python than the control plane."""
    if (statements := _try_parse(text)) is not None:
        return statements
    statements, decorators = [], ""
    for source in _STATEMENT_START.split(strip_python_literals(text)):
        if source.startswith("@"):
            decorators += source
            continue
        # Without its body and its type parameters, a function is valid in every version.
        definition = _DEFINITION.match(source)
        first = re.search(r"\(\s*(\w*)", source)
        outline = f"{definition[0]}({first[1] if first else ''}): ..." if definition else ""
        statements += _try_parse(decorators + source) or _try_parse(decorators + outline) or []
        decorators = ""
    return statements


def _try_parse(text: str) -> list[ast.stmt] | None:
    module = python_syntax.try_parse(text)
    return module.body if module else None
