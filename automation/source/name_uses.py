"""Finds out whether one function of a file uses another, directly or through its other top-level names.

In Go, a package counts as one file. A name that a definition declares anywhere inside itself is local to all
of it. No code is run.
"""

import ast
import re
from collections.abc import Iterator
from typing import Final

from automation.source import nodejs_syntax
from automation.source.code import CHUNK_BYTES, Code
from automation.source.go_handlers import go_package_files
from automation.source.handler_files import GO_STRINGS_AND_COMMENTS, TYPESCRIPT
from automation.source.python_modules import Function, Module, Modules, bound_names, names_in
from kn_common import python_syntax

Definitions = Iterator[tuple[str, str | set[str]]]
"""Top-level names, each with the name that it is an alias of, or the names that its definition reads."""

_GO_DECLARATION: Final = re.compile(r"(?m)^(?=(?:func|var|type|const)\b)")
_GO_NAME: Final = re.compile(r"\.?\b\w++(?![ \t]*:)")
"""Matches a name, or a method with its dot, but not the key of a field."""


def uses(code: Code, modules: Modules, path: str, user: str, used: str) -> bool:
    """Return whether the function `user` uses `used`. An alias does not use the function that it names."""
    paths = go_package_files(code, path) if path.endswith(".go") else [path]
    if (definitions := _list_definitions(code, modules, paths)) is None:
        mention = re.compile(rf"(?<!def )(?<!func )(?<!function )\b{used}\b(?!\s*[=:])".encode())
        return any(mention.search(content) for _, content in code.scan(paths))
    reads, aliases = dict[str, set[str]](), dict[str, set[str]]()
    for name, value in definitions:
        reads.setdefault(name, set()).update([value] if isinstance(value, str) else value)
        if value != name:
            aliases[name] = {value} if isinstance(value, str) else set()
    names = _trace(used, aliases)
    return names.isdisjoint(_trace(user, aliases)) and not names.isdisjoint(_trace(user, reads))


def _trace(start: str, links: dict[str, set[str]]) -> set[str]:
    reached, pending = {start}, [start]
    while pending:
        pending += (new := links.get(pending.pop(), set()) - reached)
        reached |= new
    return reached


def _list_definitions(code: Code, modules: Modules, paths: list[str]) -> Definitions | None:
    """Return None if the files are too large to parse, or their syntax is unknown."""
    path, size = paths[0], sum(code.members[each].size for each in paths)
    if path.endswith(".go"):
        return _define_go("\n".join(map(code.text, paths))) if size <= CHUNK_BYTES else None
    if path.endswith(".py"):
        module = modules.get(path)
        return _define_python(module) if module and python_syntax.try_parse(code.text(path)) else None
    if size > nodejs_syntax.MAX_OUTLINE_BYTES:
        return None
    return nodejs_syntax.list_definitions(code.head(path), is_typescript=path.endswith(TYPESCRIPT))


def _define_python(module: Module) -> Definitions:
    for number, statement in enumerate(module.statements):
        nodes = list(ast.walk(statement))
        if isinstance(statement, Function | ast.ClassDef):
            local = {each.id for each in nodes if isinstance(each, ast.Name) and type(each.ctx) is ast.Store}
            local |= {each.arg for each in nodes if isinstance(each, ast.arg)}
            own = statement.args if isinstance(statement, Function) else ast.Pass()  # It has the defaults.
            yield statement.name, names_in(statement) - local | names_in(own)
        elif targets := [name for name, value in bound_names(statement) if isinstance(value, ast.expr)]:
            value = getattr(statement, "value", None)
            yield targets[0], value.id if isinstance(value, ast.Name) else names_in(statement)
            yield from ((target, targets[0]) for target in targets[1:])
        else:
            # It may change an object, as `DECODERS["log"] = handler` or `DECODERS.append(handler)` does.
            yield (block := f"block {number}"), names_in(statement)
            objects = (node.value for node in nodes if isinstance(node, ast.Subscript | ast.Attribute))
            yield from ((each.id, {block}) for each in objects if isinstance(each, ast.Name))


def _define_go(text: str) -> Definitions:
    for number, source in enumerate(_GO_DECLARATION.split(GO_STRINGS_AND_COMMENTS.sub("", text))):
        names = set(_GO_NAME.findall(source)) - set(re.findall(r"\b(\w++)[ \t]*:=", source))
        if alias := re.fullmatch(r"var\s+(\w+)\s*=\s*(\w+)\s*", source):
            yield alias[1], alias[2]
        elif function := re.match(r"func\s*+(\([^)]*\))?\s*+(?!init\b)(\w+)", source):
            yield f".{function[2]}" if function[1] else function[2], names
        elif source.startswith(("var", "func")):
            # Each line of a group, or of `init`, may assign the variable that it starts with.
            yield (block := f"block {number}"), names
            yield from ((name, {block}) for name in re.findall(r"(?m)^(?:var)?[ \t]+(\w+)", source))
