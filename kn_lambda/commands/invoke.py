"""`invoke` and `send`: invoke a function, or send an event of any type."""

import json
import shlex
import uuid
from argparse import Namespace
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any, Final

from automation.api_types.plans import ReplyJson
from kn_lambda.api.connection import connect_service
from kn_lambda.api.responses import Response, error_from_response
from kn_lambda.api.targets import announce_targets
from kn_lambda.api.transport import CLOUDEVENT_MEDIA_TYPE, build_event
from kn_lambda.config.settings import Settings
from kn_lambda.deployments.dry_runs import UNCHANGED_NOTE, print_dry_run
from kn_lambda.deployments.plans import show_plan
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_names import folder_of, ids_of, require_tenant
from kn_lambda.terminal.event_data import build_payload, read_data
from kn_lambda.terminal.flags import parse_duration
from kn_lambda.terminal.function_labels import label_functions
from kn_lambda.terminal.output import Output
from kn_lambda.views.run_formatting import RUN_CHARACTERS

_PLATFORM_TYPE_PREFIXES: Final = ("io.knative.lambda.", "network.notifi.lambda.")
"""Prefixes of the platform's event types, whose subject is a function. Other types are custom."""


def invoke(args: Namespace, output: Output) -> int:
    """Invoke a function and print only its response to standard output.

    With `-o json`, a failed invocation prints its `error`.
    """
    if args.schedule is not None:
        return _run_schedule(args, output)
    data = read_data(args.data, is_text=args.text, is_bytes=args.bytes)
    if isinstance(data, bytes) and not args.bytes:
        output.info(f"the data is not text; sending {len(data)} bytes as binary")
    if args.job:
        return _start_job(args, data, output)
    with connect_service(args) as service:
        name = service.qualify_name(args.name)
        kind = "async" if vars(args)["async"] else "sync"
        cloud_event = build_event(
            f"io.knative.lambda.invoke.{kind}",
            build_payload(data),
            id=args.id,
            subject=name,
            dryrun=args.plan,
        )
        response = service.send(cloud_event, accept=(400, 404, 409, 422, 500, 504))
    reply = response.json()
    if args.plan and response.status < 400:
        print_dry_run(output, reply["message"], name)
        return Exit.DONE
    if response.status == 202:
        _print_accepted(response, name, output)
        return Exit.DONE
    if response.status >= 400 and "functionName" not in reply:
        message = error_from_response(response, "/functions").message
        output.result({"error": {"code": reply.get("error_type", ""), "message": message}}, "")
        hint = f"describe {name}" if response.status == 409 else "ls"
        status = Exit.UNKNOWN if response.status == 404 else Exit.FAILED
        raise CommandError(message, status, hint)
    if error := reply.get("error"):
        if (result := reply.get("result", {}).get("body")) is None:
            output.result(reply)
        else:
            output.response(result)
        raise CommandError(
            f"{name}: {error['code']}: {error['message']}",
            Exit.FAILED,
            # A returned error status is not recorded as a failed run.
            f"runs show {_short_run_id(name, cloud_event)}" if response.status >= 400 else f"logs {name}",
        )
    output.response(reply["result"].get("body"), [name])
    return Exit.DONE


def _print_accepted(response: Response, name: str, output: Output) -> None:
    reply = response.json()
    output.result(reply, label_functions(reply["message"]), [name])
    if correlation := response.headers.get("x-correlation-id"):
        output.info(f"  next: kn-lambda logs --correlation {correlation}")


def _run_schedule(args: Namespace, output: Output) -> int:
    """Invoke a function as its schedule does: asynchronously, or as a Job if the schedule starts one."""
    from automation.errors import InvalidEvent
    from automation.events.schedule_events import build_schedule_event

    if args.data or args.job:
        raise CommandError(
            "--schedule uses the schedule's own payload and settings; remove the data and --job",
            Exit.USAGE_ERROR,
            "invoke --help",
        )
    with connect_service(args) as service:
        name = service.qualify_name(args.name)
        configuration = service.get_function(name).get("configuration", {})
        event_id = args.id or str(uuid.uuid4())
        try:
            cloud_event = build_schedule_event(
                name, configuration, args.schedule, event_id, datetime.now(UTC)
            )
        except InvalidEvent as error:
            raise CommandError(error.message, Exit.USAGE_ERROR) from error
        response = service.send(cloud_event | ({"dryrun": True} if args.plan else {}))
    if args.plan:
        print_dry_run(output, response.json()["message"], name)
    else:
        _print_accepted(response, name, output)
    return Exit.DONE


def _start_job(args: Namespace, data: Any, output: Output) -> int:
    """Start a run as a Job, and print how to follow it."""
    if data is None or isinstance(data, bytes):
        raise CommandError(
            "the data of a Job must be JSON or text, and cannot be null",
            Exit.USAGE_ERROR,
            "to send null or binary data, use `invoke` without --job",
        )
    resources = {name: value for name in ("cpu", "memory") if (value := vars(args)[name])}
    job = {
        **({"timeoutSeconds": int(parse_duration(args.timeout))} if args.timeout else {}),
        **({"resources": resources} if resources else {}),
        **({"gpu": args.gpu} if args.gpu else {}),
    }
    with connect_service(args) as service:
        name = service.qualify_name(args.name)
        job_data = {**ids_of(name), "payload": {} if data is ... else data, "job": job}
        cloud_event = build_event(
            "network.notifi.lambda.job.start", job_data, id=args.id, subject=name, dryrun=args.plan
        )
        reply = service.send(cloud_event).json()
    if reply.get("status") == "planned":
        print_dry_run(output, reply["message"], name)
        return Exit.DONE
    if "run_id" not in reply:
        raise CommandError(reply["message"], Exit.FAILED, f"deploy {folder_of(name)}")
    run = reply["run_id"][:RUN_CHARACTERS]
    output.result(reply, label_functions(reply["message"]), [reply["run_id"]])
    output.info(f"  next: kn-lambda runs logs {run} --follow")
    return Exit.DONE


def _short_run_id(name: str, cloud_event: Mapping[str, Any]) -> str:
    """Return the ID of an invocation's run, in the short form that listings use."""
    from automation.events.model import FunctionId
    from automation.runs.record import run_id

    return run_id(FunctionId(*name.split("/")), cloud_event["source"], cloud_event["id"])[:RUN_CHARACTERS]


def send(args: Namespace, output: Output) -> int:
    """Send an event of any type."""
    data = read_data(args.data)
    if isinstance(data, bytes):
        raise CommandError(
            "the data of an event must be JSON or text", Exit.USAGE_ERROR, "to send binary data, use `invoke`"
        )
    with connect_service(args) as service:
        is_custom, subject = not args.type.startswith(_PLATFORM_TYPE_PREFIXES), args.subject
        if subject and not is_custom:
            subject = service.qualify_name(subject)
        tenant_attributes = {"thirdpartyid": _tenant_of_events(service.settings)} if is_custom else {}
        cloud_event = build_event(
            args.type, data, id=args.id, subject=subject, dryrun=args.plan, **tenant_attributes
        )
        cloud_event |= {"source": args.source} if args.source else {}
        if args.show_curl:
            token = ' -H "Authorization: Bearer $KN_LAMBDA_TOKEN"' if service.settings.token else ""
            body = shlex.quote(json.dumps(cloud_event, ensure_ascii=False))
            output.result(
                cloud_event,
                f"curl {service.url}/events{token} -H 'Content-Type: {CLOUDEVENT_MEDIA_TYPE}' -d {body}",
            )
            return Exit.DONE
        announce_targets(service, args, _find_event_targets(cloud_event, is_custom=is_custom))
        response = service.send(cloud_event)
    reply = response.json()
    if args.plan and response.status < 400:
        _print_planned_event(response.parse(ReplyJson), cloud_event["id"], output)
        return Exit.DONE
    # A function's response event is passed through unchanged. A prebuilt image can return any content.
    is_from_function = "functionName" in reply or ("ce-type" in response.headers and "message" not in reply)
    text = json.dumps(reply) if is_from_function else label_functions(reply["message"])
    output.result(reply, text, [cloud_event["id"]])
    if response.status >= 400:
        return Exit.FAILED
    if reply.get("status") == "acknowledged":
        name = subject if subject and not is_custom else "NAME"
        output.info(f"  to invoke a function: kn-lambda invoke {name}")
    elif reply.get("takers") and (correlation := response.headers.get("x-correlation-id")):
        output.info(f"  next: kn-lambda logs --correlation {correlation}")
    return Exit.WAITS if reply.get("status") == "parked" else Exit.DONE


def _find_event_targets(cloud_event: Mapping[str, Any], *, is_custom: bool) -> list[str]:
    """Return the tenant ID that an event names. A platform event may name it in its data."""
    if is_custom:
        return [cloud_event.get("thirdpartyid", "")]
    match cloud_event.get("data"):
        case {"third_party_id": str(tenant_id)} | {"metadata": {"namespace": str(tenant_id)}}:
            return [tenant_id]
    return [cloud_event["subject"]] if "subject" in cloud_event else []


def _tenant_of_events(settings: Settings) -> str:
    """Return the tenant ID of a custom event. It may be empty in production. Raises CommandError."""
    return require_tenant(settings) if settings.stage else settings.third_party


def _print_planned_event(reply: ReplyJson, event_id: str, output: Output) -> None:
    """Print the reply to a dry run.

    For an event that changes a function, print the plan. For other events, print the message.
    """
    if reply.get("plan_id"):
        show_plan(reply, output)
    else:
        output.result(reply, label_functions(reply["message"]), [event_id])
    if gates := reply.get("gates"):
        output.info(f"this change requires approval ({', '.join(gates)})")
    output.info(UNCHANGED_NOTE)
