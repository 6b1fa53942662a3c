"""What a function's configuration says, in words. Pure; the input is the REST API's."""

from collections.abc import Iterator, Mapping
from typing import Any

from automation.events.configuration import callers, kept_of_calls
from components.manifests.function import OWN_SERVER, WEB
from components.manifests.kept_calls import Keeping


def is_web(revision: Mapping[str, Any]) -> bool:
    """Return whether a revision answers requests of the web."""
    return bool(revision["handler"].startswith(WEB) or {"http", "public"} & revision["configuration"].keys())


def kind_of(revision: Mapping[str, Any]) -> str:
    """Return what a revision does at its address."""
    if revision["handler"] == "Dockerfile":
        return "a server of its own"
    if revision["handler"] == WEB + OWN_SERVER:
        return "a server, by its Procfile or script `start`: it answers requests, and gets events as POST /"
    if revision["handler"].startswith(WEB):
        return "a web application: it answers requests, and gets events as POST /"
    if "durable" in revision["configuration"]:
        return "a durable handler for events: it refuses requests"
    if is_web(revision):
        return "a handler for requests and events"
    return "a handler: JSON by POST / is an event; GET, forms and other paths are requests of the web"


def settings_of(found: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield what a configuration sets, with a label; what it leaves out is the environment's default."""
    least, most = found.get("min_scale"), found.get("max_scale")
    if least is not None or most is not None:
        yield "Instances", f"at least {least or 0}" + (f", at most {most}" if most is not None else "")
    if limit := found.get("container_concurrency"):
        yield "Calls at a time", f"{limit} in each instance"
    sizes = [
        found.get("cpu_limit") or found.get("cpu_request"),
        found.get("memory_limit") or found.get("memory_request"),
    ]
    if any(sizes):
        said = [f"{sizes[0]} cores" if sizes[0] else "", f"{sizes[1]} of memory" if sizes[1] else ""]
        yield "Each instance", ", ".join(filter(None, said))
    if timeout := found.get("timeout_seconds"):
        yield "A call may take", f"{timeout} s"
    if connections := found.get("connections"):
        yield "Connections", ", ".join(connections)
    if calls := found.get("calls"):
        yield (
            "Calls",
            kept_of_calls(Keeping(off=calls["off"], mask=calls["mask"], requests=calls["requests"])),
        )
    if "public" in found:
        yield "Public", callers(found["public"])
    for one in found.get("schedules", ()):
        yield f"Schedule {one['name']}", f"{one['schedule']} ({one['time_zone'] or 'UTC'})"
    for name, text in found.get("env", {}).items():
        if name != "HANDLER_EVENT":
            yield name, str(text)
    for one in found.get("secrets", ()):
        yield one["name"], f"from the Secret {one['secret']}, entry {one['key']}"
    if rollout := found.get("rollout"):
        steps = ", ".join(f"{step} %" for step in (*rollout["steps"], 100))
        pause = f"every {rollout['pause_seconds']} s" if rollout["pause_seconds"] else "when somebody says so"
        yield (
            "New revisions get",
            f"{steps} of the calls, {pause}" if rollout["steps"] else "all calls at once",
        )
