"""API discovery documents: groups, versions, resources and OpenAPI.

The OpenAPI documents of version 3 have names, types and list keys but no descriptions, which is enough for
`kubectl explain`, `apply` and field validation.
"""

import functools

from local.emulator.apiserver import schemas
from local.emulator.apiserver.kinds import ACCESS_REVIEW, KINDS, POD, SERVICEACCOUNT, Kind
from local.emulator.apiserver.requests import PATCH_TYPES
from local.emulator.objects import Json

VERSION = {"major": "1", "minor": "34", "gitVersion": "v1.34.2+knative-lambda-local", "platform": "local"}
VERSION |= dict.fromkeys(["gitCommit", "gitTreeState", "buildDate", "goVersion", "compiler"], "")
OPENAPI_V2 = {
    "swagger": "2.0",
    "info": {"title": "Kubernetes", "version": VERSION["gitVersion"]},
    "paths": {},
}
"""A document without schemas. Pulumi's Kubernetes plugin treats a cluster that serves none as unreachable."""
OPENAPI_V2_PROTOBUF = b"\x0a\x032.0"
"""The encoding that client-go requests: an `openapi.v2.Document` with only its first field, `swagger`."""
_VERBS = ["create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"]


@functools.cache
def documents() -> dict[str, Json]:
    """Return all documents by their paths."""
    served: dict[str, list[Kind]] = {}
    for kind in (*KINDS.values(), ACCESS_REVIEW):
        served.setdefault(kind.root, []).append(kind)
    by_path: dict[str, Json] = {}
    groups: dict[str, Json] = {}
    for root, kinds in served.items():
        name, version = kinds[0].group, {"groupVersion": kinds[0].api_version, "version": kinds[0].version}
        groups.setdefault(name, {"name": name, "versions": [], "preferredVersion": version})["versions"] += [
            version
        ]
        resources = [resource for kind in kinds for resource in _resources(kind)]
        by_path[root] = _v1("APIResourceList", groupVersion=version["groupVersion"], resources=resources)
    del groups[""], served[ACCESS_REVIEW.root]
    openapi_paths = {root: f"/openapi/v3{root}" for root in served}
    return by_path | {
        "/api": _v1("APIVersions", versions=["v1"], serverAddressByClientCIDRs=[]),
        "/apis": _v1("APIGroupList", groups=list(groups.values())),
        **{f"/apis/{name}": _v1("APIGroup", **group) for name, group in groups.items()},
        "/openapi/v3": {
            "paths": {root[1:]: {"serverRelativeURL": path} for root, path in openapi_paths.items()}
        },
        **{path: _openapi(served[root]) for root, path in openapi_paths.items()},
    }


def _v1(kind: str, **fields: object) -> Json:
    return {"kind": kind, "apiVersion": "v1", **fields}


def _resources(kind: Kind) -> list[Json]:
    """Return the entries of a kind and its subresources."""
    entry = {
        "name": kind.plural,
        "singularName": kind.singular,
        "namespaced": kind.namespaced,
        "kind": kind.kind,
    }
    verbs = {"status": ["get", "patch", "update"]} if kind.status else {}
    verbs |= {POD: {"log": ["get"]}, SERVICEACCOUNT: {"token": ["create"]}}.get(kind, {})
    names = {"shortNames": kind.short_names.split(), "categories": kind.categories.split()}
    return [
        entry | names | {"verbs": ["create"] if kind is ACCESS_REVIEW else _VERBS},
        *(
            entry | {"name": f"{kind.plural}/{name}", "singularName": "", "verbs": verbs[name]}
            for name in verbs
        ),
    ]


def _openapi(kinds: list[Kind]) -> Json:
    """Return the OpenAPI document of a group version.

    kubectl detects the server's features from the `patch` operation of each path.
    """
    paths, structs = {}, dict(schemas.structs())
    parameters = [
        {"name": name, "in": "query", "schema": {"type": "string"}}
        for name in ("dryRun", "fieldManager", "fieldValidation")
    ]
    for kind in kinds:
        identity = {"group": kind.group, "version": kind.version, "kind": kind.kind}
        # Custom resources may share a schema, but kubectl finds a kind through the schema that names it.
        structs[kind.kind] = schemas.root(kind) | {"x-kubernetes-group-version-kind": [identity]}
        media = [
            name
            for name, patch_type in PATCH_TYPES.items()
            if not (kind.custom and patch_type == "strategic")
        ]
        patch = {
            "x-kubernetes-group-version-kind": identity,
            "parameters": parameters,
            "requestBody": {"content": {name: {"schema": {"type": "object"}} for name in media}},
        }
        scope = "/namespaces/{namespace}" if kind.namespaced else ""
        paths[f"{kind.root}{scope}/{kind.plural}/{{name}}"] = {"patch": patch}
    info = {"title": "Kubernetes", "version": VERSION["gitVersion"]}
    return {"openapi": "3.0.0", "info": info, "paths": paths, "components": {"schemas": structs}}
