"""Turns commands into the events that the CLI sends, through the control plane's parser."""

import hashlib
from collections import defaultdict

from automation.events import model as events
from automation.events.parser import parse
from components import naming
from components.naming import stages
from tests.lifecycle.model import CANARY_STEPS, TIMED_STEPS

WAIT_SECONDS = 3000
"""The pause of a timed canary, and the watch for errors. Only the command `wait` takes this long."""
PREBUILT_IMAGES = "registry.test/knative-lambda-tenants-local/tp1/prebuilt-"
"""The start of a prebuilt image's name. Its code follows."""
FUNCTIONS = {
    "": events.FunctionId("tp1", "p1"),
    "other": events.FunctionId("tp1", "p2"),
    "staging": events.FunctionId("tp1..staging", "p1"),
    "preview": events.FunctionId("tp1..pr-1", "p1"),
}
"""The function of each `Command.target`."""

_TYPES = {
    **dict.fromkeys(("deploy", "configure"), "service.update"),
    **dict.fromkeys(("promote", "promote-trial"), "function.promote"),
    **dict.fromkeys(("rollback", "discard", "restore"), "function.rollback"),
    **dict.fromkeys(("restart", "rotate"), "function.deploy"),
    "cancel": "build.cancel",
    **dict.fromkeys(("retry", "rebuild"), "build.retry"),
    "delete": "service.delete",
}
_HANDLERS = "".join(f"def {name}(event):\n    return 1\n" for name in ("handler", "other", "third"))
_RESET_PATHS = {"max": "scaling.maxReplicas", "handler": "runtime.handler", "runtime": "runtime.version"}
_PREVIEW_SECONDS = 3 * 24 * 3600


def create_event(command, described, id, time):
    """Return a command's event. `described` is the function's description, in which a user looks up IDs."""
    function = FUNCTIONS[command.target]
    attributes = {"id": id, "source": "cli", "subject": str(function), "specversion": "1.0", "time": time}
    attributes["type"] = f"io.knative.lambda.command.{_TYPES[command.name]}"
    data = {"metadata": {"namespace": function.third_party_id, "name": function.parser_id}}
    data |= _create_data(command, described)
    if command.name == "deploy" and command.has("--release"):
        data["release"] = {"id": f"rel-{id}"}
    return parse(attributes, data, correlation_id=id, traceparent=None)


def create_build_result(function, job_name, succeeded, id):
    """Return the event with which a build's monitor reports its result."""
    meta = events.EventMeta(id=id, source="build", type="result", correlation_id=id, is_verified_result=True)
    result = {"meta": meta, "function": function, "job_name": job_name}
    return events.BuildComplete(**result, image_uri="") if succeeded else events.BuildFailed(**result)


def _create_data(command, described):
    match command.name:
        case "deploy" | "configure":
            return _create_deployment(command)
        case "restart" | "rotate":
            return {"restart": True}
        case "rebuild":
            return {"serving": True}
        case "promote":
            return {"percent": int(command.argument or 100)}
        case "promote-trial":
            return {"trial": described["trial"]["id"] if described["trial"] else "0" * 8}
        case "rollback" if command.has("--release"):
            return {"release": next(filter(None, (each["release"] for each in described["revisions"])))}
        case "rollback" if command.argument:
            return {"revision": command.argument}
        case "discard":
            return {"revision": str(described["revision"])}
        case "restore":
            return {"revision": str(described["deleted_revision"])}
    return {}


def _create_deployment(command):
    function = FUNCTIONS[command.target]
    unset = [_RESET_PATHS.get(name, f"env.{name}") for name in sorted(command.unset)]
    layers = {"flags": _create_spec(command.flags, function), "unset": unset}
    spec = _create_spec(command.file | command.flags, function)
    if command.has("--try"):
        spec["try"] = True
    if command.has("--canary"):
        spec["canary"] = layers["flags"]["canary"] = list(CANARY_STEPS)
    if command.name == "deploy":
        layers["file"] = _create_spec(command.file, function)
        spec["source"] = _create_source(command)
        if not command.is_prebuilt:
            spec["runtime"] = {"language": "python", **spec.get("runtime", {})}
    expiry = {"ttl_seconds": _PREVIEW_SECONDS} if command.target == "preview" else {}
    return {"spec": spec, "layers": layers, **expiry}


def _create_source(command):
    code = command.argument
    if command.is_prebuilt:
        digest = f"sha256:{hashlib.sha256(code.encode()).hexdigest()}"
        return {"type": "image", "image": {"repository": PREBUILT_IMAGES + code, "digest": digest}}
    source = {"type": "inline", "inline": {"code": f"# code: {code}\n{_HANDLERS}"}}
    if not command.has("--from-stage"):
        return source
    stage = {"name": command.source or stages.PRODUCTION, "revision": command.source_revision}
    return {"type": "stage", "stage": {**stage, "code": source}}


def _create_spec(settings, function):
    """Return the `spec` of function.yaml for settings in the terms of commands."""
    spec, variables = defaultdict(dict), []
    for name, value in settings.items():
        match name:
            case "max":
                spec["scaling"] = {"maxReplicas": int(value)}
            case "cron":
                spec["schedules"] = [{"name": "hourly", "schedule": "0 * * * *"}]
            case "test":
                spec["try"] = True
            case "jobs":
                spec["jobs"] = {"timeoutSeconds": int(value)}
            case "rollout":
                spec["rollout"] = {"steps": list(TIMED_STEPS), "pauseSeconds": WAIT_SECONDS}
            case "runtime":
                spec["runtime"] |= {"language": "python", "version": value}
            case "handler":
                spec["runtime"] |= {"handler": f"parser.{value}"}
            case "secret":
                variables.append(_refer_to_secret("SECRET", function))
            case "http":
                spec["http"] = {} if value == "internal" else {"public": True}
                spec["http"] |= {"tokenFrom": "TOKEN"} if value == "token" else {}
                # Each value has the variable, so that the values differ in nothing but their access.
                variables.append(_refer_to_secret("TOKEN", function))
            case _:
                variables.append({"name": name, "value": value})
    return {**spec, **({"env": variables} if variables else {})}


def _refer_to_secret(key, function):
    secret = naming.function_secret(function.third_party_id, function.parser_id)
    return {"name": key, "valueFrom": {"secretKeyRef": {"name": secret, "key": key}}}
