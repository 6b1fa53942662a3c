"""Writes `builtin.json` from the OpenAPI v3 description of a real API server.

Run by a developer when the Kubernetes version moves, with a kubectl that can reach such a server:

    python -m local.emulator.apiserver.schemas.extract

Only names, types, list keys, required fields and defaults are kept; `__init__.py` has the notation.
"""

import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

from local.emulator.apiserver.kinds import KINDS, Kind

TARGET = Path(__file__).with_name("builtin.json")
PREFIXES = ("io.k8s.apimachinery.pkg.apis.", "io.k8s.api.")
SPECIAL = {
    "io.k8s.apimachinery.pkg.api.resource.Quantity": "quantity",
    "io.k8s.apimachinery.pkg.util.intstr.IntOrString": "int-or-string",
    "io.k8s.apimachinery.pkg.apis.meta.v1.Time": "time",
    "io.k8s.apimachinery.pkg.apis.meta.v1.MicroTime": "time",
    "io.k8s.apimachinery.pkg.apis.meta.v1.FieldsV1": "any",
    "io.k8s.apimachinery.pkg.runtime.RawExtension": "any",
}


def main() -> None:
    """Read every needed group and version, and write the file again."""
    schemas: dict[str, Any] = {}
    built_in = [kind for kind in KINDS.values() if not kind.custom]
    for root in sorted({kind.root for kind in built_in}):
        schemas |= fetch(root)["components"]["schemas"]
    names = {f"{kind.api_version} {kind.kind}": schema_name(schemas, kind) for kind in built_in}
    types: dict[str, dict[str, str]] = {}
    for name in names.values():
        collect(schemas, name, types)
    document = {
        "kinds": {kind: short(name) for kind, name in names.items()},
        "types": dict(sorted(types.items())),
    }
    TARGET.write_text(json.dumps(document, indent=1) + "\n")
    sys.stdout.write(f"{TARGET}: {len(types)} types\n")


def fetch(root: str) -> dict[str, Any]:
    """Return the OpenAPI v3 document of one group and version, such as `/apis/batch/v1`."""
    process = subprocess.run(
        ["kubectl", "get", "--raw", f"/openapi/v3{root}"], capture_output=True, check=True
    )
    document: dict[str, Any] = json.loads(process.stdout)
    return document


def schema_name(schemas: dict[str, Any], kind: Kind) -> str:
    """Return the name of the schema of a kind."""
    identity = {"group": kind.group, "version": kind.version, "kind": kind.kind}
    matches = [
        name
        for name, schema in schemas.items()
        if schema.get("x-kubernetes-group-version-kind") == [identity]
    ]
    return matches[0]


def collect(schemas: dict[str, Any], name: str, types: dict[str, dict[str, str]]) -> None:
    """Add a type and all types that it refers to."""
    if short(name) in types:
        return
    schema = schemas[name]
    fields = types[short(name)] = {}
    if schema.get("x-kubernetes-map-type") == "atomic":
        fields[""] = "atomic"
    for key, field in schema.get("properties", {}).items():
        required = key in schema.get("required", ())
        fields[key] = notation(schemas, field, types) + suffix(field, required=required)


def notation(schemas: dict[str, Any], field: dict[str, Any], types: dict[str, dict[str, str]]) -> str:
    """Return the type of a field in the files' notation, and collect the types that it refers to."""
    reference = field.get("$ref") or (field.get("allOf") or [{}])[0].get("$ref", "")
    if reference:
        name = reference.rpartition("/")[2]
        if name in SPECIAL:
            return SPECIAL[name]
        if "properties" not in schemas[name]:
            return "any"
        collect(schemas, name, types)
        return ("{atomic}" if field.get("x-kubernetes-map-type") == "atomic" else "") + short(name)
    if field.get("type") == "array":
        return f"[{list_type(field)}]" + notation(schemas, field["items"], types)
    if "additionalProperties" in field:
        atomic = "atomic" if field.get("x-kubernetes-map-type") == "atomic" else ""
        return f"{{{atomic}}}" + notation(schemas, field["additionalProperties"], types)
    return scalar(field)


def list_type(field: dict[str, Any]) -> str:
    """Return a list's merge rules: for server-side apply, then (after `;`) for strategic merge patch."""
    kind = field.get("x-kubernetes-list-type", "atomic")
    text = {
        "atomic": "",
        "set": "set",
        "map": "map " + ",".join(field.get("x-kubernetes-list-map-keys", ())),
    }[kind]
    if "merge" in field.get("x-kubernetes-patch-strategy", ""):
        text += ";" + field.get("x-kubernetes-patch-merge-key", "")
    return text


def scalar(field: dict[str, Any]) -> str:
    """Return the name of a scalar type."""
    if field.get("format") == "byte":
        return "bytes"
    return str(field.get("type", "any")).replace("object", "any")


def suffix(field: dict[str, Any], *, required: bool) -> str:
    """Return the marks after a type: `!` required, `+` present even when empty, `=x` a default."""
    default = field.get("default")
    text = "+" if default == {} else ""
    if isinstance(default, str | int | bool) and default not in ("", 0, False):
        text += f"={default}"
    return text + ("!" if required else "")


def short(name: str) -> str:
    """Return a schema's name without the common prefix."""
    return re.sub("|".join(map(re.escape, PREFIXES)), "", name, count=1)


if __name__ == "__main__":
    main()
