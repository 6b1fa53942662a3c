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
from automation.source.python_modules import Function, Module, Modules, names_in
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
    for statement in module.statements:
        nodes = list(ast.walk(statement))
        names = [node for node in nodes if isinstance(node, ast.Name)]
        if isinstance(statement, Function | ast.ClassDef):
            local = {node.id for node in names if isinstance(node.ctx, ast.Store)}
            local |= {node.arg for node in nodes if isinstance(node, ast.arg)}
            lists = (node for node in nodes if isinstance(node, ast.arguments))
            defaults = (value for each in lists for value in (*each.defaults, *each.kw_defaults) if value)
            yield statement.name, (names_in(statement) - local).union(*map(names_in, defaults))
        elif names:
            # It assigns or changes the name that it starts with, as in `DECODERS["log"] = handler`.
            first = min(names, key=lambda node: (node.lineno, node.col_offset))
            if first.id in module.bindings and isinstance(first.ctx, ast.Load):
                yield first.id, names_in(statement)
    for name, values in module.bindings.items():
        for value in values:
            if isinstance(value, ast.expr):
                yield name, value.id if isinstance(value, ast.Name) else names_in(value)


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
