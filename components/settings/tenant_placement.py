"""Parses the stack key `tenantPlacement`, and resolves the placement of a tenant's pods."""

import enum
import functools
import json
import re
from collections.abc import Mapping
from typing import Any, Final

from components.manifests.placement import ARCHITECTURE_LABEL, Placement
from components.naming import is_label_value
from components.settings.tenant_tables import EVERY_TENANT, check_fields, parse_table


class Workload(enum.StrEnum):
    """The kinds of pods that run a tenant's code."""

    FUNCTIONS = "functions"
    JOBS = "jobs"
    """Function Jobs and replay tests."""
    BUILDS = "builds"


_EXAMPLE: Final = '{"*": {"runtimeClassName": "gvisor"}, "acme": {"nodeSelector": {"pool": "acme"}}}'
_POD_FIELDS: Final = ("runtimeClassName", "nodeSelector", "tolerations")
_TOLERATION_FIELDS: Final = ("key", "operator", "value", "effect", "tolerationSeconds")
_EFFECTS: Final = ("NoSchedule", "PreferNoSchedule", "NoExecute")
_DNS_LABEL: Final = r"[a-z0-9](?:[a-z0-9-]*[a-z0-9])?"
_SUBDOMAIN: Final = re.compile(rf"(?=.{{1,253}}\Z){_DNS_LABEL}(?:\.{_DNS_LABEL})*")
_ALL_WORKLOADS: Final = ""
_SECTIONS: Final = {
    Workload.FUNCTIONS: (_ALL_WORKLOADS, Workload.FUNCTIONS),
    # Jobs run the functions' code. A sandbox that is set only for functions must also contain them.
    Workload.JOBS: (_ALL_WORKLOADS, Workload.FUNCTIONS, Workload.JOBS),
    Workload.BUILDS: (_ALL_WORKLOADS, Workload.BUILDS),
}
"""The sections of an entry that apply to a workload. Later ones override earlier ones."""

_Sections = Mapping[str, Mapping[str, Any]]
"""The arguments of Placement that each section of an entry sets."""


@functools.lru_cache(maxsize=8)
def parse(text: str) -> Mapping[str, _Sections]:
    """Return the entries by tenant. Raises ValueError."""
    return parse_table(text, _parse_entry, _EXAMPLE)


def resolve(text: str, tenant: str, workload: Workload) -> Placement:
    """Return the placement of a tenant's pods. Each field has the most specific value that is set."""
    table = parse(text)
    fields: dict[str, Any] = {}
    for name in (EVERY_TENANT, tenant):
        for section in _SECTIONS[workload]:
            fields |= table.get(name, {}).get(section, {})
    return Placement(**fields)


def _parse_entry(entry: Mapping[str, Any]) -> _Sections:
    check_fields(entry, (*_POD_FIELDS, *Workload))
    sections = {_ALL_WORKLOADS: _parse_pod_fields(entry)}
    for workload in Workload:
        try:
            sections[workload] = _parse_pod_fields(check_fields(entry.get(workload, {}), _POD_FIELDS))
        except ValueError as error:
            raise ValueError(f"{workload}: {error}") from error
    return sections


def _parse_pod_fields(section: Mapping[str, Any]) -> dict[str, Any]:
    parsers = {
        "runtimeClassName": ("runtime_class", _parse_runtime_class),
        "nodeSelector": ("node_selector", _parse_node_selector),
        "tolerations": ("tolerations", _parse_tolerations),
    }
    fields = {}
    for name, (argument, parse_value) in parsers.items():
        if name in section:
            try:
                fields[argument] = parse_value(section[name])
            except ValueError as error:
                raise ValueError(f"{name} is {json.dumps(section[name])}: {error}") from error
    return fields


def _parse_runtime_class(name: Any) -> str:
    if not isinstance(name, str) or (name and not _SUBDOMAIN.fullmatch(name)):
        raise ValueError('expected the name of a RuntimeClass, such as "gvisor", or "" for none')
    return name


def _parse_node_selector(labels: Any) -> tuple[tuple[str, str], ...]:
    if not isinstance(labels, dict) or not all(_is_key(key) and _is_value(labels[key]) for key in labels):
        raise ValueError('expected node labels with string values, such as {"pool": "tenants"}')
    if ARCHITECTURE_LABEL in labels:
        raise ValueError(
            f"a function must run on the architecture of its image; remove {ARCHITECTURE_LABEL}, and set "
            "functionArchitecture"
        )
    return tuple(sorted(labels.items()))


def _parse_tolerations(tolerations: Any) -> tuple[tuple[tuple[str, str | int], ...], ...]:
    if not isinstance(tolerations, list):
        raise ValueError('expected a list such as [{"key": "tenants", "operator": "Exists"}]')
    for toleration in tolerations:
        _check_toleration(check_fields(toleration, _TOLERATION_FIELDS))
    return tuple(tuple(sorted(toleration.items())) for toleration in tolerations)


def _check_toleration(toleration: Mapping[str, Any]) -> None:
    """Apply the API server's rules, so that an error appears in `up` instead of in every deployment."""
    operator, value = toleration.get("operator", "Equal"), toleration.get("value", "")
    if operator not in ("Equal", "Exists"):
        raise ValueError("expected Equal or Exists as the operator")
    if ("key" in toleration or operator == "Equal") and not _is_key(toleration.get("key")):
        raise ValueError("expected the key of a taint; only the operator Exists allows omitting it")
    if not _is_value(value) or (value and operator == "Exists"):
        raise ValueError("expected the value of a taint as a string, or no value with the operator Exists")
    if "effect" in toleration and toleration["effect"] not in _EFFECTS:
        raise ValueError(f"expected one of {', '.join(_EFFECTS)} as the effect")
    if "tolerationSeconds" in toleration and (
        type(toleration["tolerationSeconds"]) is not int or toleration.get("effect") != "NoExecute"
    ):
        raise ValueError("tolerationSeconds must be an integer, and requires the effect NoExecute")


def _is_key(key: Any) -> bool:
    """Return whether a value is the key of a label or a taint: `[prefix/]name`."""
    if not isinstance(key, str):
        return False
    prefix, slash, name = key.rpartition("/")
    return is_label_value(name) and (not slash or _SUBDOMAIN.fullmatch(prefix) is not None)


def _is_value(value: Any) -> bool:
    return isinstance(value, str) and (not value or is_label_value(value))
