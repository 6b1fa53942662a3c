"""Normalizes objects for comparison, as Kubernetes' Go structs do.

For built-in kinds the API server converts a document to Go structs and back. This drops zero values of
`omitempty` fields that are not pointers (`hostNetwork: false`, `env: []`) and rewrites quantities (`1024Mi`
-> `1Gi`). Both sides of a comparison need this conversion. It is derived from the struct tags of Kubernetes
1.34. If a field name is a pointer in one struct and a value in another, its zero is kept. This may cause an
unnecessary apply, but never hides a change.
"""

import re
from base64 import b64decode, b64encode
from binascii import Error as Base64Error
from fractions import Fraction
from typing import Any

from engine.kubernetes.objects.kinds import is_builtin
from engine.values.model import contains_unknown

Json = dict[str, Any]

_OMITTED_SCALARS = frozenset(
    [
        "action",
        "allocationMode",
        "audience",
        "clusterIP",
        "concurrencyPolicy",
        "count",
        "description",
        "directory",
        "dnsPolicy",
        "effect",
        "externalName",
        "externalTrafficPolicy",
        "failureThreshold",
        "fieldPath",
        "globalDefault",
        "group",
        "healthCheckNodePort",
        "host",
        "hostIP",
        "hostIPC",
        "hostNetwork",
        "hostPID",
        "hostPort",
        "image",
        "imagePullPolicy",
        "initialDelaySeconds",
        "key",
        "loadBalancerIP",
        "medium",
        "message",
        "messageExpression",
        "minReadySeconds",
        "name",
        "nodePort",
        "note",
        "number",
        "operator",
        "paused",
        "periodSeconds",
        "persistentVolumeReclaimPolicy",
        "podCIDR",
        "podManagementPolicy",
        "policyName",
        "pool",
        "prefix",
        "priorityClassName",
        "publishNotReadyAddresses",
        "pullPolicy",
        "readOnly",
        "resource",
        "role",
        "schedulerName",
        "scheme",
        "secretName",
        "serviceAccount",
        "serviceAccountName",
        "sessionAffinity",
        "stdin",
        "stdinOnce",
        "subPath",
        "subPathExpr",
        "subdomain",
        "successThreshold",
        "terminationMessagePath",
        "terminationMessagePolicy",
        "tty",
        "type",
        "unschedulable",
        "user",
        "username",
        "value",
        "volumeName",
        "whenDeleted",
        "whenScaled",
        "workingDir",
    ]
)
"""Scalar fields whose zero values are omitted.

`name`, `readOnly` and `value` are pointers only in rare structs.
"""

_USER_KEYED_MAPS = frozenset(
    [
        "annotations",
        "binaryData",
        "capacity",
        "counters",
        "data",
        "default",
        "defaultRequest",
        "hard",
        "labels",
        "limits",
        "matchLabels",
        "max",
        "maxLimitRequestRatio",
        "min",
        "nodeSelector",
        "overhead",
        "parameters",
        "requests",
        "stringData",
        "volumeAttributes",
    ]
)
"""Maps with user-defined keys. Empty ones are omitted, and their keys are not field names."""

_PRESERVED_NUMBERS = frozenset(["value"])
"""Fields whose zero is kept if it is a number: the value of a PriorityClass, but not of a variable."""

_PRESERVED_AT_TOP_LEVEL = "rules"
"""A list that is kept if empty in (Cluster)Roles, but omitted below the top level (Ingress)."""

_PRESERVED_LISTS = frozenset(
    ["containers", "drivers", "nodeSelectorTerms", "rules", "topologyKeys", "verbs", "limits"]
)
"""Lists that are kept if empty."""

_QUANTITY_MAPS = frozenset(
    [
        "capacity",
        "counters",
        "default",
        "defaultRequest",
        "hard",
        "limits",
        "max",
        "maxLimitRequestRatio",
        "min",
        "overhead",
        "requests",
    ]
)
_QUANTITIES = frozenset(["averageValue", "capacity", "divisor", "maximumVolumeSize", "sizeLimit"])
"""Scalar fields that are quantities. `capacity` is one in CSIStorageCapacity and a map elsewhere."""

_POSSIBLE_QUANTITIES = _QUANTITIES | {"value"}
"""Fields that are quantities at least in some structs."""

_UNITS = {"": 1, "k": 10**3, "M": 10**6, "G": 10**9, "T": 10**12, "P": 10**15, "E": 10**18}
_UNITS |= {f"{prefix}i": 1024**power for power, prefix in enumerate("KMGTPE", 1)}
_FRACTIONS = {"m": Fraction(1, 10**3), "u": Fraction(1, 10**6), "n": Fraction(1, 10**9)}
_QUANTITY = re.compile(r"([+-]?(?:\d+\.?\d*|\.\d+))(?:[eE]([+-]?\d{1,2})|([numkMGTPE]|[KMGTPE]i)?)")

SCHEMA_KEYS = {
    f"x_kubernetes_{key.replace('-', '_')}": f"x-kubernetes-{key}"
    for key in (
        "embedded-resource",
        "int-or-string",
        "list-map-keys",
        "list-type",
        "map-type",
        "preserve-unknown-fields",
        "validations",
    )
}
"""Extension keys of CRD schemas, as in the SDK and as in Kubernetes."""


def normalize(document: Json) -> Json:
    """Return an object (inputs or live, without secrets) in normal form, with quantities as exact fractions.

    Only for comparison: the result cannot be sent to the server.
    """
    api_version, kind = document.get("apiVersion", ""), document.get("kind", "")
    if kind == "CustomResourceDefinition":
        return _normalize_crd(document)
    if (api_version, kind) == ("v1", "Secret"):
        return encode_secret_data(document)
    if isinstance(api_version, str) and is_builtin(api_version):
        return dict(_normalize_fields(document))
    return dict(_without_nulls(document))


def quantity(value: Any) -> Any:
    """Return the exact value of a quantity such as `500m`, `0.5Gi` or 1.

    Other values are returned unchanged.
    """
    if isinstance(value, bool) or not isinstance(value, str | int | float):
        return value
    match = _QUANTITY.fullmatch(str(value))
    if not match:
        return value
    number, exponent, suffix = match.groups()
    factor = _FRACTIONS.get(suffix or "") or _UNITS.get(suffix or "")
    if exponent:
        factor = Fraction(10) ** int(exponent)
    return value if factor is None else Fraction(number) * factor


def encode_secret_data(document: Json) -> Json:
    """Return a Secret with `stringData` merged into `data` as base64, as the API server stores it.

    A Secret with unknown values is returned unchanged.
    """
    if contains_unknown([document.get("data"), document.get("stringData")]):
        return document
    plain = document.get("stringData") or {}
    data = {key: _normalize_base64(value) for key, value in (document.get("data") or {}).items()}
    data |= {key: b64encode(str(value).encode()).decode() for key, value in plain.items()}
    rest = {key: value for key, value in document.items() if key not in ("data", "stringData")}
    return {**rest, "data": data} if data else rest


def with_dashed_schema_keys(value: Any) -> Any:
    """Return a CRD with the extension keys of its schemas in Kubernetes' spelling."""
    return _rename_keys(value, SCHEMA_KEYS)


def with_underscored_schema_keys(value: Any) -> Any:
    """Return a CRD with the extension keys of its schemas in the SDK's spelling."""
    return _rename_keys(value, {dashed: underscored for underscored, dashed in SCHEMA_KEYS.items()})


def floats_to_ints(value: Any) -> Any:
    """Return the value with integral floats as ints, at any depth. The server rejects `replicas: 1.0`."""
    if isinstance(value, float) and value.is_integer():
        return int(value)
    if isinstance(value, dict):
        return {key: item if type(item) is str else floats_to_ints(item) for key, item in value.items()}
    if isinstance(value, list):
        return [item if type(item) is str else floats_to_ints(item) for item in value]
    return value


def _normalize_base64(value: Any) -> Any:
    """Return base64 text without white space. The server rejects invalid base64."""
    if not isinstance(value, str):
        return value
    try:
        return b64encode(b64decode("".join(value.split()), validate=True)).decode()
    except Base64Error:
        return value


def _normalize_fields(value: Any, name: str = "", parent: str = "") -> Any:
    if isinstance(value, dict):
        if name in _USER_KEYED_MAPS:
            return (
                {key: _normalize_quantity(item) for key, item in value.items()}
                if name in _QUANTITY_MAPS
                else value
            )
        fields = {}
        for key, item in value.items():
            # Most values are non-empty strings, which stay unchanged. Skipping them halves the time.
            if type(item) is not str or not item or key in _POSSIBLE_QUANTITIES:
                item = _normalize_fields(_null_to_empty_list(key, item), key, name)
                if _is_omitted(key, item, name):
                    continue
            fields[key] = item
        return fields
    if isinstance(value, list):
        return [_normalize_fields(item) for item in value]
    if name in _QUANTITIES or (name, parent) == ("value", "target"):
        return quantity(value)
    return value


def _normalize_quantity(value: Any) -> Any:
    """Return a quantity in exact form, given as a scalar or as the `value` of an object."""
    if isinstance(value, dict) and "value" in value:
        return {**value, "value": quantity(value["value"])}
    return quantity(value)


def _null_to_empty_list(name: str, value: Any) -> Any:
    """Return an empty list for null if the API server writes null for this empty list."""
    return [] if value is None and name in _PRESERVED_LISTS else value


def _is_omitted(name: str, value: Any, parent: str) -> bool:
    """Return whether Go omits the field from its JSON."""
    if value is None:
        return True
    if isinstance(value, list):
        return not value and (
            name not in _PRESERVED_LISTS or (name == _PRESERVED_AT_TOP_LEVEL and parent != "")
        )
    if isinstance(value, dict):
        return not value and name in _USER_KEYED_MAPS
    kinds = str if name in _PRESERVED_NUMBERS else str | int | float
    return name in _OMITTED_SCALARS and isinstance(value, kinds) and not value


def _without_nulls(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _without_nulls(item) for key, item in value.items() if item is not None}
    if isinstance(value, list):
        return [_without_nulls(item) for item in value]
    return value


def _normalize_crd(document: Json) -> Json:
    result: Json = _without_nulls(
        with_dashed_schema_keys({key: item for key, item in document.items() if key != "status"})
    )
    spec = result.get("spec")
    if isinstance(spec, dict) and spec.get("preserveUnknownFields") is False:
        result["spec"] = {key: item for key, item in spec.items() if key != "preserveUnknownFields"}
    return result


def _rename_keys(value: Any, names: dict[str, str]) -> Any:
    if isinstance(value, dict):
        return {names.get(key, key): _rename_keys(item, names) for key, item in value.items()}
    if isinstance(value, list):
        return [_rename_keys(item, names) for item in value]
    return value
