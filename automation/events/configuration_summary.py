"""Describes a configuration for users. Most functions take the JSON that the REST API returns."""

import json
from collections.abc import Iterator, Mapping
from typing import Any

from automation.api_types.common import ConfigurationJson
from automation.api_types.functions import RevisionJson
from automation.source.protocols import HTTP, LAMBDA
from components import naming
from components.manifests.function import OWN_SERVER, WEB
from components.manifests.invocation_history import HistorySettings


def is_web(revision: RevisionJson) -> bool:
    """Return whether a revision serves HTTP requests."""
    is_server = revision["handler"].startswith(WEB) or revision.get("protocol") == HTTP
    return is_server or bool({"http", "public"} & revision["configuration"].keys())


def describe_handler(revision: RevisionJson) -> str:
    """Describe how a revision handles requests."""
    if revision.get("protocol") == LAMBDA:
        return "an AWS Lambda runtime built from a Dockerfile"
    if revision.get("protocol") == HTTP:
        return "a server built from a Dockerfile: it serves HTTP requests and receives events as POST /"
    if revision["handler"] == "Dockerfile":
        return "a custom server built from a Dockerfile"
    if revision["handler"] == WEB + OWN_SERVER:
        return "a server started by its start command: it serves HTTP requests and receives events as POST /"
    if revision["handler"].startswith(WEB):
        return "a web application: it serves HTTP requests and receives events as POST /"
    if "durable" in revision["configuration"]:
        return "a durable event handler: it rejects HTTP requests"
    if is_web(revision):
        return "a handler for HTTP requests and events"
    return "a handler: JSON sent to POST / is an event; GET, forms and other paths are HTTP requests"


def describe_secret(secret: str, key: str, own_secret: str) -> str:
    """Describe a key of a Secret. The Secret is named only if `secret set` does not manage it."""
    if naming.is_shared_secret(secret):
        return f"the shared secret {key}"
    return f"the secret {key}" if secret == own_secret else f"key {key} of Secret {secret}"


def describe_settings(
    configuration: ConfigurationJson, own_secret: str = "", *, is_deployed: bool = False
) -> Iterator[tuple[str, str]]:
    """Yield a label and a value for each explicit setting. Others use the environment's default."""
    min_scale, max_scale = configuration.get("min_scale"), configuration.get("max_scale")
    if min_scale is not None or max_scale is not None:
        yield (
            "Replicas",
            f"minimum {min_scale or 0}" + (f", maximum {max_scale}" if max_scale is not None else ""),
        )
    if (keep_warm := configuration.get("keep_warm_seconds")) is not None:
        yield "Keep warm", f"{keep_warm} s"
    if limit := configuration.get("container_concurrency", configuration.get("default_concurrency")):
        yield "Concurrency limit", f"{limit} per replica"
    sizes = [
        configuration.get("cpu_limit") or configuration.get("cpu_request"),
        configuration.get("memory_limit") or configuration.get("memory_request"),
    ]
    if any(sizes):
        resources = [f"{sizes[0]} CPU" if sizes[0] else "", f"{sizes[1]} of memory" if sizes[1] else ""]
        yield "Resources per replica", ", ".join(filter(None, resources))
    if timeout := configuration.get("timeout_seconds"):
        yield "Timeout", f"{timeout} s"
    if attempts := configuration.get("retry_attempts"):
        yield "Attempts", str(attempts)
    if errors := configuration.get("retry_errors"):
        yield "Retried errors", errors
    if configuration.get("ordered"):
        yield "Delivery", "in order; a failed event blocks later ones"
    if configuration.get("replay_test"):
        yield "Replay test", "before each change that could alter a response"
    if connections := configuration.get("connections"):
        yield "Connections", ", ".join(connections)
    if calls := configuration.get("calls"):
        history = HistorySettings(off=calls["off"], mask=calls["mask"], requests=calls["requests"])
        yield "Invocation history", describe_history_settings(history)
    if "public" in configuration:
        yield "Public", describe_authentication(configuration["public"])
    for entry in configuration.get("schedules", ()):
        yield f"Schedule {entry['name']}", f"{entry['schedule']} ({entry['time_zone'] or 'UTC'})"
    # A function that was stored without the variable gets `mixed`. Only that format needs a mention.
    implied = {"HANDLER_EVENT": "mixed"} if is_deployed else {}
    for name, text in {**implied, **configuration.get("env", {})}.items():
        if (name, text) != ("HANDLER_EVENT", "data"):
            yield name, str(text)
    for entry in configuration.get("secrets", ()):
        yield entry["name"], f"from {describe_secret(entry['secret'], entry['key'], own_secret)}"
    if rollout := configuration.get("rollout"):
        steps = ", ".join(f"{step}%" for step in (*rollout["steps"], 100))
        pause = (
            f"advancing every {rollout['pause_seconds']} s"
            if rollout["pause_seconds"]
            else "promoted manually"
        )
        shares = f"{steps} of traffic, {pause}" if rollout["steps"] else "all traffic at once"
        yield "Rollout", shares


def describe_history_settings(history: HistorySettings) -> str:
    """Describe which of a function's invocations are recorded."""
    if history.off:
        return "only failed invocations are recorded"
    requests = ", including outgoing HTTP requests" if history.requests else ""
    return f"recent invocations are recorded{requests}" + (
        f", masking {', '.join(history.mask)}" if history.mask else ""
    )


def describe_authentication(public: Mapping[str, str]) -> str:
    """Describe who may invoke a function from the internet, from the fields of its Public."""
    methods = {"token_from": "a token from", "signature_from": "a signature made with a key from"}
    needed = [f"{method} {public[name]}" for name, method in methods.items() if public.get(name)]
    return f"for callers with {' or '.join(needed)}" if needed else "without authentication"


def describe_subscription(entry: Mapping[str, Any]) -> str:
    """Describe an entry of `on`, such as `order.paid from shop`."""
    conditions = {
        name: " or ".join([value] if isinstance(value, str) else value)
        for name, value in entry.items()
        if name != "filters"
    }
    text = conditions.get("type", "any event")
    text += f" from {conditions['source']}" if "source" in conditions else ""
    text += f" with subject {conditions['subject']}" if "subject" in conditions else ""
    filters = [json.dumps(condition) for condition in entry.get("filters", ())]
    return text + (f" matching {' and '.join(filters)}" if filters else "")
