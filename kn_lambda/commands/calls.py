"""`invoke` and `send`: a call of a function with its response, and an event of any type."""

import json
import shlex
from argparse import Namespace
from collections.abc import Mapping
from typing import Any, Final

from kn_lambda.client import EVENT, event, service_of
from kn_lambda.dry_runs import UNCHANGED_NOTE, print_dry_run
from kn_lambda.errors import CommandError, Exit
from kn_lambda.event_data import data_of, payload_of
from kn_lambda.flags import seconds
from kn_lambda.function_names import folder_of, ids_of
from kn_lambda.output import Output, shown, shown_lines
from kn_lambda.plans import show_plan
from kn_lambda.responses import refusal
from kn_lambda.run_texts import RUN_CHARACTERS

_PLATFORMS: Final = ("io.knative.lambda.", "network.notifi.lambda.")
"""Beginnings of the platform's types, whose subject is a function. Functions take events of other types."""


def invoke(given: Namespace, output: Output) -> int:
    """Call a function. Standard output gets only its response, or with `-o json` its `error`."""
    data = data_of(given.data, is_text=given.text, is_bytes=given.bytes)
    if isinstance(data, bytes) and not given.bytes:
        output.say(f"the data is not text; sending {len(data)} bytes as binary")
    if given.job:
        return _start_job(given, data, output)
    with service_of(given) as service:
        name = service.named(given.name)
        kind = "async" if vars(given)["async"] else "sync"
        sent = event(
            f"io.knative.lambda.invoke.{kind}", payload_of(data), id=given.id, subject=name, dryrun=given.plan
        )
        answer = service.send(sent, accept=(400, 404, 409, 422, 500, 504))
    told = answer.json()
    if given.plan and answer.status < 400:
        print_dry_run(output, told["message"], name)
        return Exit.DONE
    if answer.status == 202:
        output.result(told, shown(told["message"]), [name])
        if correlation := answer.headers.get("x-correlation-id"):
            output.say(f"  next: kn-lambda logs --correlation {shown(correlation)}")
        return Exit.DONE
    if answer.status >= 400 and "functionName" not in told:
        message = refusal(answer, "/functions").message
        output.result({"error": {"code": told.get("error_type", ""), "message": message}}, "")
        hint = f"describe {name}" if answer.status == 409 else "ls"
        status = Exit.UNKNOWN if answer.status == 404 else Exit.FAILED
        raise CommandError(message, status, hint)
    if error := told.get("error"):
        result = told.get("result", {}).get("body")
        output.result(result if result is not None else told, "" if result is None else _text(result))
        raise CommandError(
            f"{name}: {error['code']}: {error['message']}", Exit.FAILED, f"runs show {_run(name, sent)}"
        )
    result = told["result"].get("body")
    output.result(result, _text(result), [name])
    return Exit.DONE


def _start_job(given: Namespace, data: Any, output: Output) -> int:
    """Start a run as a Job, and tell how to follow it."""
    if isinstance(data, bytes):
        raise CommandError(
            "the data of a Job must be JSON or text",
            Exit.MISUSED,
            "to send binary data, use `invoke` without --job",
        )
    resources = {name: value for name in ("cpu", "memory") if (value := vars(given)[name])}
    job = {
        **({"timeoutSeconds": int(seconds(given.timeout))} if given.timeout else {}),
        **({"resources": resources} if resources else {}),
        **({"gpu": given.gpu} if given.gpu else {}),
    }
    with service_of(given) as service:
        name = service.named(given.name)
        said = {**ids_of(name), "payload": {} if data is None else data, "job": job}
        sent = event("network.notifi.lambda.job.start", said, id=given.id, subject=name, dryrun=given.plan)
        told = service.send(sent).json()
    if told.get("status") == "planned":
        print_dry_run(output, told["message"], name)
        return Exit.DONE
    if "run_id" not in told:
        raise CommandError(told["message"], Exit.FAILED, f"deploy {folder_of(name)}")
    run = told["run_id"][:RUN_CHARACTERS]
    output.result(told, shown(told["message"]), [told["run_id"]])
    output.say(f"  next: kn-lambda runs logs {run} --follow")
    return Exit.DONE


def _run(name: str, sent: Mapping[str, Any]) -> str:
    """Return the beginning of the id of a call's run, as lists print it."""
    from automation.events.model import FunctionId
    from automation.runs.record import run_id

    return run_id(FunctionId(*name.split("/")), sent["source"], sent["id"])[:RUN_CHARACTERS]


def _text(result: Any) -> str:
    return shown_lines(result) if isinstance(result, str) else json.dumps(result, ensure_ascii=False)


def send(given: Namespace, output: Output) -> int:
    """Send an event of any type."""
    data = data_of(given.data)
    if isinstance(data, bytes):
        raise CommandError(
            "the data of an event must be JSON or text", Exit.MISUSED, "to send binary data, use `invoke`"
        )
    with service_of(given) as service:
        is_foreign, subject = not given.type.startswith(_PLATFORMS), given.subject
        if subject and not is_foreign:
            subject = service.named(subject)
        whose = {"thirdpartyid": service.settings.third_party} if is_foreign else {}
        sent = event(given.type, data, id=given.id, subject=subject, dryrun=given.plan, **whose)
        sent |= {"source": given.source} if given.source else {}
        if given.show_curl:
            token = ' -H "Authorization: Bearer $KN_LAMBDA_TOKEN"' if service.settings.token else ""
            body = shlex.quote(json.dumps(sent, ensure_ascii=False))
            output.result(sent, f"curl {service.url}/events{token} -H 'Content-Type: {EVENT}' -d {body}")
            return Exit.DONE
        answer = service.send(sent)
    told = answer.json()
    if given.plan and answer.status < 400:
        _print_planned_event(told, sent["id"], output)
        return Exit.DONE
    # A function's own event comes as it is, and that of an image that others built may hold anything.
    is_own = "functionName" in told or ("ce-type" in answer.headers and "message" not in told)
    text = json.dumps(told) if is_own else told["message"]
    output.result(told, shown(text), [sent["id"]])
    if answer.status >= 400:
        return Exit.FAILED
    if told.get("status") == "acknowledged":
        known = subject if subject and not is_foreign else "NAME"
        output.say(f"  to invoke a function: kn-lambda invoke {known}")
    elif told.get("takers") and (correlation := answer.headers.get("x-correlation-id")):
        output.say(f"  next: kn-lambda logs --correlation {shown(correlation)}")
    return Exit.WAITS if told.get("status") == "parked" else Exit.DONE


def _print_planned_event(reply: Mapping[str, Any], event_id: str, output: Output) -> None:
    """Print the reply to a dry run: the plan of an event that changes a function, otherwise its message."""
    if reply.get("plan_id"):
        show_plan(reply, output)
    else:
        output.result(reply, shown(reply["message"]), [event_id])
    if gates := reply.get("gates"):
        output.say(f"this change requires approval ({', '.join(gates)})")
    output.say(UNCHANGED_NOTE)
