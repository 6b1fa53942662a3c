"""`send`: an event of any type."""

import json
import shlex
from argparse import Namespace
from typing import Final

from kn_lambda.client import EVENT, event, service_of
from kn_lambda.errors import CommandError, Exit
from kn_lambda.event_data import data_of
from kn_lambda.function_names import named
from kn_lambda.output import Output, shown

_PLATFORMS: Final = ("io.knative.lambda.", "network.notifi.lambda.")
"""Beginnings of the platform's types, whose subject is a function. Functions take events of other types."""


def send(given: Namespace, output: Output) -> int:
    """Send an event of any type."""
    data = data_of(given.data)
    if isinstance(data, bytes):
        raise CommandError("the data of an event is JSON or a text", Exit.MISUSED, "`invoke` takes bytes")
    with service_of(given) as service:
        is_foreign, subject = not given.type.startswith(_PLATFORMS), given.subject
        if subject and not is_foreign:
            subject = "/".join(named(subject, service.settings))
        whose = {"thirdpartyid": service.settings.third_party} if is_foreign else {}
        sent = event(given.type, data, id=given.id, subject=subject, **whose)
        sent |= {"source": given.source} if given.source else {}
        if given.show_curl:
            token = ' -H "Authorization: Bearer $KN_LAMBDA_TOKEN"' if service.settings.token else ""
            body = shlex.quote(json.dumps(sent, ensure_ascii=False))
            output.result(sent, f"curl {service.url}/events{token} -H 'Content-Type: {EVENT}' -d {body}")
            return Exit.DONE
        answer = service.send(sent)
    told = answer.json()
    output.result(told, shown(told.get("message") or json.dumps(told)), [sent["id"]])
    if answer.status >= 400:
        return Exit.FAILED
    if told.get("status") == "acknowledged":
        output.say("  to call a function: kn-lambda invoke NAME")
    elif told.get("takers") and (correlation := answer.headers.get("x-correlation-id")):
        output.say(f"  next: kn-lambda logs --correlation {shown(correlation)}")
    return Exit.WAITS if told.get("status") == "parked" else Exit.DONE
