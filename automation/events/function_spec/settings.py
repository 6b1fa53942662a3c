"""Parses a spec's settings into a Configuration.

The sections `durable`, `http`, `calls`, `scaling` and `connections` are parsed here. Larger sections have
their own modules.
"""

import re
from typing import Any, Final

from automation.events.configuration import Configuration, Durable, Public
from automation.events.field_readers import Fields, reject_unknown_fields, section, without_none
from automation.events.function_spec.env import VARIABLE_NAME, variables
from automation.events.function_spec.resources import requests_and_limits
from automation.events.function_spec.rollout import failure_limit, rollout_policy
from automation.events.schedules import schedules
from automation.events.triggers import returned_event_types, subscriptions
from components.manifests.function import MAX_TIMEOUT_SECONDS, FunctionArgs
from components.manifests.invocation_history import MASKS_ALLOWED, HistorySettings, parse_masks

_is_connection_name: Final = re.compile(r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?").fullmatch


def parse_configuration(spec: Fields) -> Configuration:
    """Parse the configuration in a spec. Omitted sections get the environment's defaults."""
    env, secrets = variables(spec)
    timeout = spec.integer("timeout_seconds", minimum=1, maximum=MAX_TIMEOUT_SECONDS)
    rollout = section(spec, "rollout")
    return Configuration(
        **scaling_settings(section(spec, "scaling")),
        **requests_and_limits(section(spec, "resources")),
        timeout_seconds=timeout,
        env=env,
        secrets=secrets,
        schedules=schedules(spec),
        on=subscriptions(spec),
        answers=returned_event_types(spec),
        calls=history_settings(spec),
        connections=_connections(spec),
        durable=durable_limits(spec),
        **http_settings(spec),
        rollout=rollout_policy(rollout) if spec.has("rollout") else None,
        failures=failure_limit(rollout) if rollout.has("failures") else None,
    )


def durable_limits(spec: Fields) -> Durable | None:
    """Return a durable function's run timeout and retention, or None if it is not durable."""
    if not spec.has("durable") or spec.value("durable") is False:
        return None
    durable = section(spec, "durable", "timeout_seconds", "retention_days")
    seconds = durable.integer("timeout_seconds", minimum=1, maximum=Durable.timeout_seconds)
    days = durable.integer("retention_days", minimum=1, maximum=90)
    return Durable(**without_none(timeout_seconds=seconds, retention_days=days))


def http_settings(spec: Fields) -> dict[str, Any]:
    """Return the configuration fields for HTTP and public access. `false` unsets them all."""
    value = spec.value("http")
    if value is None or value is False:
        return {}
    http = Fields({}, spec.problems) if value is True else section(spec, "http")
    reject_unknown_fields(http, "spec.http", "public", "token_from", "signature_from")
    authentication = {
        name: http.text(name, syntax=VARIABLE_NAME) or "" for name in ("token_from", "signature_from")
    }
    if http.flag("public"):
        return {"http": True, "public": Public(**authentication)}
    if any(authentication.values()):
        spec.add_problem(
            "spec.http",
            "token and signature authentication apply only to public functions; add `public: true`",
        )
    return {"http": True}


def history_settings(spec: Fields) -> HistorySettings | None:
    """Return the invocation history settings from `false` or an object. `true` unsets them."""
    value = spec.value("calls")
    if value is None or isinstance(value, bool):
        return HistorySettings(off=True) if value is False else None
    calls = section(spec, "calls", "mask", "requests")
    try:
        mask = parse_masks(calls.value("mask") if calls.has("mask") else [])
    except ValueError:
        calls.reject("spec.calls.mask", calls.value("mask"), f"a list of {MASKS_ALLOWED}")
        return None
    settings = HistorySettings(mask=mask, requests=calls.flag("requests"))
    return None if settings == HistorySettings() else settings


def scaling_settings(scaling: Fields) -> dict[str, Any]:
    """Return the configuration fields for autoscaling."""
    reject_unknown_fields(
        scaling,
        "spec.scaling",
        *("min_replicas", "min_scale", "max_replicas", "max_scale", "target_concurrency", "target"),
        *("container_concurrency", "scale_down_delay_seconds", "target_burst_capacity"),
    )
    values = {
        "min_scale": scaling.integer("min_replicas", "min_scale", minimum=0, maximum=100),
        "max_scale": scaling.integer("max_replicas", "max_scale", minimum=1, maximum=1000),
        "target_concurrency": scaling.integer("target_concurrency", "target", minimum=1, maximum=10_000),
        "container_concurrency": scaling.integer("container_concurrency", minimum=0, maximum=1000),
        "scale_down_delay_seconds": scaling.integer("scale_down_delay_seconds", minimum=0, maximum=3600),
        "target_burst_capacity": scaling.integer("target_burst_capacity", minimum=0, maximum=10_000),
    }
    min_scale, max_scale = values["min_scale"], values["max_scale"] or FunctionArgs.max_scale
    if min_scale is not None and min_scale > max_scale:
        scaling.add_problem(
            "spec.scaling.minReplicas", f"{min_scale} is greater than maxReplicas {max_scale}"
        )
    return values


def _connections(spec: Fields) -> tuple[str, ...]:
    names = spec.value("connections")
    if names is None:
        return ()
    items = names if isinstance(names, list) else [names]
    invalid = [item for item in items if not isinstance(item, str) or not _is_connection_name(item)]
    if invalid or items is not names:
        spec.reject("spec.connections", (invalid or items)[0], "a list of names, such as [orders-db]")
        return ()
    return tuple(sorted(set(items)))
