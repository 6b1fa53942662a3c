"""Compares the engine's state entries with those that Pulumi recorded."""

import json
from typing import Any

from engine.results import StepRecord

Json = dict[str, Any]

_RUN_SPECIFIC_FIELDS = ("created", "modified", "provider", "sourcePosition", "stackTrace")
_SERVER_FIELDS = ("uid", "resourceVersion", "creationTimestamp", "generation", "managedFields")
_ASSIGNED = (
    "clusterIP",
    "clusterIPs",
    "nodePort",
    "batch.kubernetes.io/controller-uid",
    "controller-uid",
    "deployment.kubernetes.io/revision",
)
_UNITS = {"": 1.0, "m": 1e-3, "k": 1e3, "M": 1e6, "Ki": 2.0**10, "Mi": 2.0**20, "Gi": 2.0**30}


def golden_steps(steps: tuple[StepRecord, ...]) -> list[Json]:
    """Returns the steps in the format of the golden files.

    Omits unchanged resources, components, the stack and providers.
    """
    return [_golden_step(step) for step in steps if step.op != "same" and step.type.startswith("kubernetes:")]


def _golden_step(step: StepRecord) -> Json:
    row: Json = {"name": step.urn.split("::")[-1], "op": step.op}
    if step.keys:
        row["keys"] = list(step.keys)
    if step.detailed:
        row["detailed"] = {
            path: item.kind.value + " input" * item.input_diff for path, item in step.detailed.items()
        }
    return row


def comparable(entry: Json) -> Json:
    """Returns a state entry without the values that differ between runs.

    These are times, UIDs, versions, generated names and field managers, ciphertexts, and values that servers
    and controllers assign.
    """
    normalized = _scrub({key: value for key, value in entry.items() if key not in _RUN_SPECIFIC_FIELDS})
    outputs = normalized["outputs"]
    manager = outputs.pop("__fieldManager")
    outputs.pop("status", None)
    normalized["managed"] = sorted(
        (item["operation"], "its own" if item["manager"] == manager else item["manager"])
        for item in outputs["metadata"].get("managedFields", [])
        if item["manager"].startswith("pulumi")
    )
    for key in _SERVER_FIELDS:
        outputs["metadata"].pop(key, None)
    return _normalize_generated_name(normalized)


def differences(ours: Any, theirs: Any, path: str = "") -> list[str]:
    """Return the differences in meaning, without other spellings of quantities and zero values."""
    if isinstance(ours, dict) and isinstance(theirs, dict):
        keys = {**ours, **theirs}
        return [text for key in keys for text in differences(ours.get(key), theirs.get(key), f"{path}.{key}")]
    if isinstance(ours, list) and isinstance(theirs, list) and len(ours) == len(theirs):
        pairs = enumerate(zip(ours, theirs, strict=True))
        return [text for index, (a, b) in pairs for text in differences(a, b, f"{path}[{index}]")]
    if ours == theirs or (theirs is None and ours in ("", False)) or _same_quantity(ours, theirs):
        return []
    return [f"{path}: ours {ours!r}, theirs {theirs!r}"]


def _same_quantity(ours: Any, theirs: Any) -> bool:
    try:
        return abs(_amount(ours) - _amount(theirs)) < 1e-9
    except ValueError:
        return False


def _amount(text: Any) -> float:
    number = str(text).rstrip("mkKMGi")
    return float(number) * _UNITS.get(str(text)[len(number) :], float("nan"))


def _scrub(value: Any) -> Any:
    if isinstance(value, dict):
        if "ciphertext" in value:
            return "[secret]"
        return {key: _scrub(item) for key, item in value.items() if key not in _ASSIGNED}
    return [_scrub(item) for item in value] if isinstance(value, list) else value


def _normalize_generated_name(entry: Json) -> Json:
    name = entry["id"].split("/")[-1]
    if not name.startswith("configmap-autonamed-"):
        return entry
    plain: Json = json.loads(json.dumps(entry).replace(name, "configmap-autonamed-01234567"))
    return plain
