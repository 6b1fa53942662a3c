"""Generates service/openapi.yaml from service/openapi.in.yaml and the types that it names."""

import json
import pkgutil
from pathlib import Path
from typing import Any

import yaml

from tests.docs.generate.json_schemas import derive_schema

PAGE: Path = Path(__file__).parents[3] / "service" / "openapi.yaml"
SOURCE: Path = PAGE.with_name("openapi.in.yaml")

_HEADER = "# Do not edit. `make docs` generates this file from openapi.in.yaml and automation/api_types.\n"
_MAX_INLINE_CHARACTERS = 200


class _Dumper(yaml.SafeDumper):
    """Writes short values on one line, and no aliases, which some generators limit or cannot merge."""

    def ignore_aliases(self, data: Any) -> bool:
        return True

    def represent_data(self, data: Any) -> yaml.Node:
        node = super().represent_data(data)
        if isinstance(node, yaml.CollectionNode):
            node.flow_style = len(json.dumps(data)) <= _MAX_INLINE_CHARACTERS
        elif isinstance(node, yaml.ScalarNode) and "\n" in node.value:
            node.style = "|"
        return node


def render() -> str:
    """Return the whole document in YAML."""
    document = yaml.load(SOURCE.read_text(), getattr(yaml, "CSafeLoader", yaml.SafeLoader))
    schemas = document["components"]["schemas"]
    names = {
        pkgutil.resolve_name(f"automation.api_types.{path}"): name
        for name, path in schemas.items()
        if isinstance(path, str)
    }
    schemas |= {name: derive_schema(annotation, names) for annotation, name in names.items()}
    for item in document["paths"].values():
        for operation in item.values():
            if "responses" in operation:  # The shared errors were merged in before the success.
                operation["responses"] = dict(sorted(operation["responses"].items()))
    return _HEADER + yaml.dump(document, Dumper=_Dumper, sort_keys=False, allow_unicode=True, width=1000)
