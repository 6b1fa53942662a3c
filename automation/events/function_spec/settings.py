"""Parses a spec's settings into a Configuration.

The sections `durable`, `http`, `calls`, `scaling`, `retries` and `connections` are parsed here. Larger
sections have their own modules.
"""

import re
from typing import Any, Final

from automation.events.configuration import Configuration, Durable, Public
from automation.events.field_readers import Fields, reject_unknown_fields, section
from automation.events.function_spec.env import variables
from automation.events.function_spec.resources import requests_and_limits
from automation.events.function_spec.rollout import failure_limit, rollout_policy
from automation.events.function_spec.scalars import PUBLIC, list_names, read_scalar, read_scalars
from automation.events.schedules import schedules
from automation.events.triggers import returned_event_types, subscriptions
from components.manifests.function import FunctionArgs
from components.manifests.invocation_history import MASKS_ALLOWED, HistorySettings, parse_masks

_is_connection_name: Final = re.compile(r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?").fullmatch


def parse_configuration(spec: Fields) -> Configuration:
    """Parse the configuration in a spec. Omitted sections get the environment's defaults."""
    env, secrets = variables(spec)
    scalars = read_scalars(spec, "")
    rollout = section(spec, "rollout")
    return Configuration(
        **scaling_settings(section(spec, "scaling")),
        **requests_and_limits(section(spec, "resources")),
        **scalars,
        **read_retries(spec),
        env=env,
        secrets=secrets,
        schedules=schedules(spec),
        on=subscriptions(spec),
        answers=returned_event_types(spec),
        calls=history_settings(spec),
        replay_test=spec.flag("try") if spec.has("try") else None,
        connections=_connections(spec),
        durable=durable_limits(spec),
        **http_settings(spec),
        rollout=rollout_policy(rollout) if spec.has("rollout") else None,
        failures=failure_limit(rollout) if rollout.has("failures") else None,
    )


def read_retries(spec: Fields) -> dict[str, Any]:
    """Return the configuration fields for retries."""
    return read_scalars(section(spec, "retries", *list_names("retries")), "retries")


def durable_limits(spec: Fields) -> Durable | None:
    """Return a durable function's run timeout and retention, or None if it is not durable."""
    if not spec.has("durable") or spec.value("durable") is False:
        return None
    return Durable(**read_scalars(section(spec, "durable", *list_names("durable")), "durable"))


def http_settings(spec: Fields) -> dict[str, Any]:
    """Return the configuration fields for HTTP and public access. `false` unsets them all."""
    value = spec.value("http")
    if value is None or value is False:
        return {}
    http = Fields({}, spec.problems) if value is True else section(spec, "http")
    reject_unknown_fields(http, "spec.http", *list_names("http"))
    authentication = read_scalars(http, "http")
    if read_scalar(http, PUBLIC):
        return {"http": True, "public": Public(**authentication)}
    if authentication:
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
    reject_unknown_fields(scaling, "spec.scaling", *list_names("scaling"))
    values = read_scalars(scaling, "scaling")
    min_scale, max_scale = values.get("min_scale", 0), values.get("max_scale", FunctionArgs.max_scale)
    if min_scale > max_scale:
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
