"""Finds the TypeScript constructs that stripping types does not translate as a compiler does."""

import re
from typing import TYPE_CHECKING, Final

from automation.source.nodejs_syntax import parse_script, walk_tree

if TYPE_CHECKING:
    from tree_sitter import Node

_NON_ERASABLE: Final = (
    *("type_assertion", "enum_declaration", "decorator", "accessor"),
    *("import_alias", "internal_module", "module"),
)
_MODIFIERS: Final = ("accessibility_modifier", "override_modifier", "readonly")
_TYPES: Final = ("type_annotation", "type_query", "nested_type_identifier", "ambient_declaration")
_ASSIGNMENT: Final = re.compile(r"this\.([\w$]++)\s*+=(?!=|.{0,500}this\.\1\b)", re.DOTALL)
"""Matches a statement that sets a property without reading it."""


class Constructs:
    """The facts about one file that decide whether it must be compiled."""

    def __init__(self, source: bytes) -> None:
        self._source, root = source, parse_script(source, is_typescript=True)
        self.has_errors, self.is_erasable = root.has_error, True
        self.has_fields = self.has_unassigned_fields = self.has_using = False
        self.values: set[str] = set()
        """The identifiers that occur outside of types, imports and export lists."""
        self.imports: list[tuple[str, set[str]]] = []
        """Each imported module, with the bindings that are not marked as types."""
        self.exports: set[str] = set()
        """The default export, and the names in export lists that are neither marked as types nor renamed."""
        self._types, self._exported = set[str](), set[str]()
        skipped_until = 0
        for node in walk_tree(root):
            if node.start_byte >= skipped_until:
                self._visit(node)
                if node.type in (*_TYPES, "type_alias_declaration", "import_statement", "export_clause"):
                    skipped_until = node.end_byte
        # Without its declaration, the export of a type refers to nothing.
        self.is_erasable &= not (self._types & self._exported) - self.values

    def _visit(self, node: "Node") -> None:
        is_property = node.type.endswith("_parameter") and _list_children(node, *_MODIFIERS)
        is_assigned_export = node.type == "export_statement" and _list_children(node, "=")
        requires = node.type == "import_statement" and _list_children(node, "import_require_clause")
        if node.type in _NON_ERASABLE or is_property or is_assigned_export or requires:
            self.is_erasable = False
        elif node.type == "using":
            self.has_using = True
        elif node.type in ("interface_declaration", "type_alias_declaration"):
            self._types.add(self._read(node, "name"))
        elif node.type == "identifier" and node.parent and node.parent.type == "export_statement":
            self._exported.add(self._read(node))
            self.exports.add(self._read(node))
        elif node.type in ("identifier", "shorthand_property_identifier"):
            self.values.add(self._read(node))
        elif node.type.endswith("class_declaration"):
            self.values.add(self._read(node, "name"))
        elif node.type == "import_statement" and _list_children(node, "import_clause"):
            self.imports.append((self._read(node, "source")[1:-1], self._list_names(node, "alias")))
        elif node.type == "export_clause":
            self._exported |= self._list_names(node, "name")
            self.exports |= self._list_names(node, "name") & self._list_names(node, "alias")
        elif node.type == "class_body":
            self._visit_class(node)

    def _visit_class(self, body: "Node") -> None:
        """Compare the properties that a class's fields define with those that its code assigns, in order."""
        declared, assigned, statements = [], [], []
        for member in body.children:
            name = self._read(member, "name")
            if member.type == "public_field_definition":
                if not (name.startswith("#") or _list_children(member, "declare", "abstract")):
                    declared.append(name)
                    assigned += [name] if member.child_by_field_name("value") else []
            elif name == "constructor" and (block := member.child_by_field_name("body")):
                statements = _list_children(block, "expression_statement")
        assigned += [match[1] for each in statements if (match := _ASSIGNMENT.match(self._read(each)))]
        self.has_fields |= bool(declared)
        self.has_unassigned_fields |= list(dict.fromkeys(assigned))[: len(declared)] != declared

    def _list_names(self, statement: "Node", field: str) -> set[str]:
        names = set()
        for node in walk_tree(statement):
            if node.type.endswith("_specifier") and not _list_children(node, "type"):
                names.add(self._read(node, field) or self._read(node, "name"))
            elif node.type in ("import_clause", "namespace_import"):
                names.update(map(self._read, _list_children(node, "identifier")))
        return names

    def _read(self, node: "Node", field: str = "") -> str:
        part = node.child_by_field_name(field) if field else node
        return self._source[part.start_byte : part.end_byte].decode("utf-8", "replace") if part else ""


def _list_children(node: "Node", *types: str) -> list["Node"]:
    return [child for child in node.children if child.type in types]
