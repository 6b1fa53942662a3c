"""Summarises the syntax tree of a JavaScript or TypeScript file. No code is run.

The parser is tree-sitter, which also returns a tree for a file with syntax errors. A tenant chooses the
input, so the parser's time and memory are limited. The tree is walked once and without recursion.
"""

import functools
import itertools
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from tree_sitter import Language, Node

_READ_BYTES: Final = 1024
"""The parser reads this much at a time. Other threads can run only between its reads."""
MAX_OUTLINE_BYTES: Final = 128 * 1024
"""A tree can be hundreds of times larger than its source. Of a longer file, only both ends are read."""
_CPU_SECONDS, _CPU_SECONDS_PER_BYTE = 0.02, 8e-6
"""The parser's budget. Valid code needs a tenth of it, but error recovery can take quadratic time."""
_MAX_EXPORTS: Final = 200
_MAX_LINKS: Final = 8
"""Limit on the parts of a dotted name, and on the variables or wrappers that are followed to a value."""
_MAX_NAME_BYTES: Final = 200
_FUNCTIONS: Final = frozenset(
    ("arrow_function", "function_expression", "function_declaration", "method_definition")
)
_WRAPPERS: Final = frozenset(
    ("parenthesized_expression", "as_expression", "satisfies_expression", "non_null_expression")
)
_NAMES: Final = frozenset(
    (
        "identifier",
        "property_identifier",
        "shorthand_property_identifier",
        "shorthand_property_identifier_pattern",
    )
)
_EXPORTS: Final = ("exports", "module.exports")
_DECLARING_FIELDS: Final = {
    "variable_declarator": "name",
    "for_in_statement": "left",
    "arrow_function": "parameter",
    "required_parameter": "pattern",
}


@dataclass(frozen=True, kw_only=True)
class Value:
    """What is known about an exported value or a variable."""

    variable: str = ""
    """The variable that the expression consists of, if any."""
    parameters: tuple[str, ...] | None = None
    """The parameter names of a function. A pattern's name is empty. None for other values."""
    required: int = 0
    """The number of parameters that precede the first default or rest parameter."""
    is_imported: bool = False
    """Whether it is a variable that the file does not define."""
    callee: str = ""
    """The dotted name that is called or instantiated. `require("express")()` gives `express`."""
    arguments: frozenset[str] = frozenset()
    """The variables that this call gets, directly or in an object."""


@dataclass
class Outline:
    """The facts about a file that detection needs. Shared between callers, so do not change it."""

    has_errors: bool = False
    """Whether the parser skipped code, so that other facts may be missing."""
    specifiers: set[str] = field(default_factory=set)
    """The modules that it imports."""
    exports: dict[str, Value] = field(default_factory=dict)
    has_unknown_exports: bool = False
    """Whether it may export other names than those in `exports`, or other values."""
    has_spread_exports: bool = False
    """Whether its exports are an object with `...`, as in most configuration files."""
    variables: list[tuple[str, str]] = field(default_factory=list)
    """Each variable that is set to the result of a call, with that call's `Value.callee`."""
    calls: set[str] = field(default_factory=set)
    """The dotted names that it calls."""
    listens: bool = False
    listens_unconditionally: bool = False
    """Whether it starts a server outside of any `if` that tests an environment variable."""
    names: set[str] = field(default_factory=set)
    """All identifiers and property names."""
    used_variables: set[str] = field(default_factory=set)
    """The identifiers that occur more than once."""
    members: set[str] = field(default_factory=set)
    """The dotted names that it reads."""


@functools.lru_cache(maxsize=4)
def read_outline(source: bytes, *, is_typescript: bool) -> Outline:
    """Return the outline of a file."""
    half = MAX_OUTLINE_BYTES // 2
    parts = [source]
    if len(source) > MAX_OUTLINE_BYTES:
        start = source.find(b"\n", -half, -half // 2) + 1 or len(source) - half
        parts = [source[:half], source[start:].rjust(len(source))]  # The padding keeps the offsets.
    trees = [parse_script(part, is_typescript=is_typescript) for part in parts]
    outline = _Reader(source).read(trees)
    outline.has_errors = any(tree.has_error for tree in trees)
    outline.has_unknown_exports |= len(parts) > 1
    return outline


def list_definitions(source: bytes, *, is_typescript: bool) -> Iterator[tuple[str, str | set[str]]] | None:
    """Return a file's top-level names and exports as `name_uses.Definitions`, or None if they are unclear."""
    root, reader = parse_script(source, is_typescript=is_typescript), _DefinitionReader(source)
    reader.read([root])
    return None if root.has_error or reader.has_nested_exports else reader.list_definitions(root)


def parse_script(source: bytes, *, is_typescript: bool) -> "Node":
    """Return the root of the syntax tree. The input ends where the parser exceeds its budget."""
    from tree_sitter import Parser

    parser = Parser(_load_grammar(is_typescript))
    deadline = time.thread_time() + _CPU_SECONDS + _CPU_SECONDS_PER_BYTE * min(len(source), MAX_OUTLINE_BYTES)
    # py-tree-sitter 0.25 never frees the objects that `read` returns, so all reads share one.
    buffer = bytearray(_READ_BYTES)

    def read(offset: int, _: object) -> bytearray | None:
        if offset >= len(source) or time.thread_time() > deadline:
            return None
        buffer[:] = source[offset : offset + _READ_BYTES].ljust(_READ_BYTES)
        return buffer

    return parser.parse(read).root_node


@functools.cache
def _load_grammar(is_typescript: bool) -> "Language":
    import tree_sitter_javascript
    import tree_sitter_typescript
    from tree_sitter import Language

    return Language(
        tree_sitter_typescript.language_typescript() if is_typescript else tree_sitter_javascript.language()
    )


def walk_tree(root: "Node") -> Iterator["Node"]:
    """Yield the nodes in source order."""
    cursor = root.walk()
    while cursor.node:
        yield cursor.node
        if cursor.goto_first_child():
            continue
        while not cursor.goto_next_sibling():
            if not cursor.goto_parent():
                return


def _children(node: "Node | None") -> list["Node"]:
    return [child for child in node.named_children if child.type != "comment"] if node else []


def _unwrap(node: "Node | None") -> "Node | None":
    """Return an expression without parentheses, type assertions and assignments around it."""
    for _ in range(_MAX_LINKS):
        if node and node.type in _WRAPPERS:
            node = next(iter(_children(node)), None)
        elif node and node.type == "assignment_expression":
            node = node.child_by_field_name("right")
        else:
            break
    return node


class _Reader:
    """Builds the outline of one file."""

    def __init__(self, source: bytes) -> None:
        self._source, self._outline = source, Outline()
        self._definitions: dict[str, Node] = {}
        self._exports: dict[str, Node | None] = {}
        self._explained: set[int] = set()
        """IDs of the `exports` expressions whose use is understood."""
        self._condition_end = self._statement_end = self._guard_end = 0
        """Offsets where the current `if` condition, its statement, and an `if` on a variable end."""

    def read(self, trees: list["Node"]) -> Outline:
        visitors = {
            "assignment_expression": self._visit_assignment,
            "call_expression": self._visit_call,
            "export_statement": self._visit_export,
            "function_declaration": self._visit_function,
            "if_statement": self._visit_if,
            "import_statement": self._visit_import,
            "import_require_clause": self._visit_import,
            "member_expression": self._visit_member,
            "subscript_expression": self._visit_member,
            "variable_declarator": self._visit_declarator,
            **dict.fromkeys((*_NAMES, "type_identifier"), self._visit_name),
        }
        for node in itertools.chain.from_iterable(map(walk_tree, trees)):
            if visit := visitors.get(node.type):
                visit(node)
        self._expand_default_object()
        self._outline.exports = {name: self._describe(node) for name, node in self._exports.items()}
        return self._outline

    def _text(self, node: "Node | None") -> str:
        if node is None or node.end_byte - node.start_byte > _MAX_NAME_BYTES:
            return ""
        return self._source[node.start_byte : node.end_byte].decode("utf-8", "replace")

    def _string(self, node: "Node | None") -> str:
        """Return the content of a string literal, or "" for any other node."""
        return self._text(node)[1:-1] if node and node.type == "string" else ""

    def _key(self, node: "Node | None") -> str:
        return self._string(node) or self._text(node)

    def _dotted_name(self, node: "Node | None") -> str:
        """Return a name such as `http.createServer`. An unnamed first part is empty."""
        parts: list[str] = []
        while (node := _unwrap(node)) and len(parts) < _MAX_LINKS:
            if node.type == "member_expression":
                parts.append(self._text(node.child_by_field_name("property")))
            elif node.type == "subscript_expression":
                parts.append(self._string(node.child_by_field_name("index")))
            else:
                is_name = node.type in ("identifier", "this", "meta_property")
                parts.append(
                    self._text(node) if is_name else self._required_module(node).removeprefix("node:")
                )
                break
            node = node.child_by_field_name("object")
        return ".".join(reversed(parts))

    def _required_module(self, node: "Node") -> str:
        """Return the module of `require("…")` or `import("…")`, or "" for any other node."""
        if node.type != "call_expression":
            return ""
        is_import = self._text(node.child_by_field_name("function")) in ("require", "import")
        arguments = _children(node.child_by_field_name("arguments")) if is_import else []
        return self._string(arguments[0]) if arguments else ""

    def _visit_name(self, node: "Node") -> None:
        name, outline = self._text(node), self._outline
        if name in outline.names and node.type != "property_identifier":
            outline.used_variables.add(name)
        outline.names.add(name)
        if name == "exports" and node.type == "identifier" and node.id not in self._explained:
            outline.has_unknown_exports = True

    def _visit_member(self, node: "Node") -> None:
        name = self._dotted_name(node)
        self._outline.members.add(name)
        if name == "process.env" and node.start_byte < self._condition_end:
            self._guard_end = max(self._guard_end, self._statement_end)
        owner, _, member = name.rpartition(".")
        if owner in _EXPORTS and member and (exports := node.child_by_field_name("object")):
            self._explained.add(exports.id)
        elif name == "module.exports" and node.id not in self._explained:
            self._outline.has_unknown_exports = True

    def _visit_if(self, node: "Node") -> None:
        if condition := node.child_by_field_name("condition"):
            self._condition_end, self._statement_end = condition.end_byte, node.end_byte

    def _visit_call(self, node: "Node") -> None:
        outline, callee = self._outline, self._dotted_name(node.child_by_field_name("function"))
        outline.calls.add(callee)
        outline.specifiers |= {self._required_module(node)} - {""}
        if callee.startswith("__export"):  # generated by TypeScript and bundlers
            outline.has_unknown_exports = True
        if callee == "Object.defineProperty":
            arguments = _children(node.child_by_field_name("arguments"))
            if len(arguments) > 1 and self._string(arguments[1]) == "__esModule":
                self._explained.add(arguments[0].id)
        if callee == "serve" or callee.endswith(".listen"):
            arguments = _children(node.child_by_field_name("arguments"))
            # Message channels also have `listen`, which takes the name of a topic.
            topic = self._string(arguments[0]) if arguments else ""
            if not topic or topic.isdigit():
                outline.listens = True
                outline.listens_unconditionally |= node.start_byte >= self._guard_end

    def _visit_import(self, node: "Node") -> None:
        self._outline.specifiers |= {self._string(node.child_by_field_name("source"))} - {""}

    def _visit_function(self, node: "Node") -> None:
        self._definitions.setdefault(self._text(node.child_by_field_name("name")), node)

    def _visit_declarator(self, node: "Node") -> None:
        self._define(node.child_by_field_name("name"), node.child_by_field_name("value"))

    def _define(self, variable: "Node | None", value: "Node | None") -> None:
        value = _unwrap(value)
        if variable and variable.type == "identifier" and value:
            name = self._text(variable)
            self._definitions.setdefault(name, value)
            if callee := self._callee(value):
                self._outline.variables.append((name, callee))

    def _visit_assignment(self, node: "Node") -> None:
        left, right = node.child_by_field_name("left"), node.child_by_field_name("right")
        target = self._dotted_name(left)
        owner, _, name = target.rpartition(".")
        if left and target in _EXPORTS:
            self._explained.add(left.id)
            if target == "module.exports":
                self._export("default", right)
        elif name and (owner in _EXPORTS or target == "this.handler"):
            self._export(name, right)
        else:
            self._define(left, right)

    def _visit_export(self, node: "Node") -> None:
        self._visit_import(node)
        tokens = {child.type for child in node.children}
        declaration = node.child_by_field_name("declaration")
        if tokens & {"default", "="}:
            self._export("default", declaration or next(reversed(_children(node)), None))
        elif "*" in tokens:
            self._outline.has_unknown_exports = True
        elif declaration and declaration.type in ("lexical_declaration", "variable_declaration"):
            for declarator in _children(declaration):
                self._export_declarator(declarator)
        elif declaration and declaration.type == "function_declaration":
            self._export(self._text(declaration.child_by_field_name("name")), declaration)
        elif "type" not in tokens:
            clauses = (child for child in _children(node) if child.type == "export_clause")
            for specifier in (item for clause in clauses for item in _children(clause)):
                local = specifier.child_by_field_name("name")
                self._export(self._key(specifier.child_by_field_name("alias") or local), local)

    def _export_declarator(self, declarator: "Node") -> None:
        name = declarator.child_by_field_name("name")
        if name and name.type == "identifier":
            self._export(self._text(name), declarator.child_by_field_name("value"))
            return
        for item in _children(name):
            self._export(self._text(item.child_by_field_name("value") or item), None)

    def _export(self, name: str, value: "Node | None") -> None:
        if name and len(self._exports) < _MAX_EXPORTS:
            self._exports[name] = _unwrap(value)
        else:
            self._outline.has_unknown_exports = True

    def _expand_default_object(self) -> None:
        """Replace a default export that is an object literal with its members, as the wrapper does."""
        value = self._resolve(self._exports.get("default"))
        if value is None or value.type != "object":
            return
        del self._exports["default"]
        for member in _children(value):
            if member.type == "pair":
                self._export(
                    self._key(member.child_by_field_name("key")), member.child_by_field_name("value")
                )
            elif member.type == "method_definition":
                self._export(self._key(member.child_by_field_name("name")), member)
            elif member.type in _NAMES:
                self._export(self._text(member), member)
            else:
                self._outline.has_spread_exports = True

    def _resolve(self, node: "Node | None") -> "Node | None":
        """Return the definition of a variable, or any other node unchanged."""
        for _ in range(_MAX_LINKS):
            if node is None or node.type not in _NAMES or self._text(node) not in self._definitions:
                break
            node = self._definitions[self._text(node)]
        return node

    def _callee(self, node: "Node") -> str:
        name = {"call_expression": "function", "new_expression": "constructor"}.get(node.type)
        return self._dotted_name(node.child_by_field_name(name)) if name else ""

    def _describe(self, expression: "Node | None") -> Value:
        variable = self._text(expression) if expression and expression.type in _NAMES else ""
        node = self._resolve(expression)
        if node is None or node.type in _NAMES:
            return Value(variable=variable, is_imported=True)
        if node.type in _FUNCTIONS:
            return self._describe_function(node, variable)
        arguments = _children(node.child_by_field_name("arguments"))
        members = [member for item in arguments if item.type == "object" for member in _children(item)]
        values = (*arguments, *(member.child_by_field_name("value") or member for member in members))
        names = frozenset(self._text(value) for value in values if value.type in _NAMES)
        return Value(variable=variable, callee=self._callee(node), arguments=names)

    def _describe_function(self, node: "Node", variable: str) -> Value:
        only = node.child_by_field_name("parameter")
        names, required = list[str](), None
        for parameter in [only] if only else _children(node.child_by_field_name("parameters")):
            # JavaScript has the name in `left` if there is a default. TypeScript always has it in `pattern`.
            inner = parameter.child_by_field_name("pattern") or parameter.child_by_field_name("left")
            pattern = inner or parameter
            if pattern.type == "this":
                continue
            has_default = parameter.type == "assignment_pattern" or parameter.child_by_field_name("value")
            if required is None and (has_default or pattern.type == "rest_pattern"):
                required = len(names)
            names.append(self._text(pattern) if pattern.type == "identifier" else "")
        return Value(
            variable=variable, parameters=tuple(names), required=len(names) if required is None else required
        )


class _DefinitionReader(_Reader):
    """Finds the names that each definition reads. An export and a variable with its name count as one."""

    @property
    def has_nested_exports(self) -> bool:
        """Whether its exports contain each other so often that reading each would take too long."""
        size = sum(node.end_byte - node.start_byte for node in self._exports.values() if node)
        return size > _MAX_LINKS * len(self._source)

    def list_definitions(self, root: "Node") -> Iterator[tuple[str, str | set[str]]]:
        for name, value in (*self._list_top_level(root), *self._exports.items()):
            if value:
                nodes = list(walk_tree(value))
                local = {self._text(each) for node in nodes for each in _list_declared(node)}
                free = (node for node in nodes if node.type not in _NAMES or self._text(node) not in local)
                yield name, self._read_name(value) or set(map(self._read_name, free)) - {""}

    def _read_name(self, node: "Node") -> str:
        """Return the variable or the export that an expression consists of, if any."""
        if node.type == "member_expression":
            owner, _, name = self._dotted_name(node).rpartition(".")
            return name if owner in (*_EXPORTS, "this") else ""
        return self._text(node) if node.type in _NAMES and node.type != "property_identifier" else ""

    def _list_top_level(self, root: "Node") -> Iterator[tuple[str, "Node | None"]]:
        for statement in _children(root):
            node = statement.child_by_field_name("declaration") or statement
            if name := node.child_by_field_name("name"):
                yield self._text(name), node
            elif node.type in ("lexical_declaration", "variable_declaration"):
                for item in _children(node):
                    value = _unwrap(item.child_by_field_name("value"))
                    yield self._text(item.child_by_field_name("name")), value
            elif node.type == "expression_statement":
                # It assigns or changes the variable that it starts with, as in `decoders.log = handler`.
                first = next((self._text(each) for each in walk_tree(node) if each.type in _NAMES), "")
                if first in self._definitions:
                    yield first, node


def _list_declared(node: "Node") -> list["Node"]:
    if node.type == "formal_parameters":
        return _children(node)
    field_name = _DECLARING_FIELDS.get(node.type)
    return node.children_by_field_name(field_name) if field_name else []
