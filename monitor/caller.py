"""`python -m monitor.caller`: calls the function beside it once, for as long as that takes.

It runs in the pod of a run's Job and gets the event from CALL. The answer goes to the Broker, as that of any
other call that nobody waits for, and to the log as one line, where the platform finds it. The exit status is
that of the call: 0 if it went well, 1 if it failed, 2 if the function gave no answer.
"""

import http.client
import json
import logging
import os
import sys
import uuid
from collections.abc import Mapping

from monitor import event_sender, logs
from monitor.events import Message
from monitor.stop import Stop

ANSWERED = "the function answered"
MAX_BODY_BYTES = 256 * 1024
"""Longest answer in the log; of a longer one only the beginning, as the Broker gets it whole."""

_NAMESPACE = uuid.uuid5(uuid.NAMESPACE_DNS, "runs.notifi.network")
_STRUCTURED = "application/cloudevents+json"
_PORT = 8080
_MARGIN_SECONDS = 30.0
_log = logging.getLogger("monitor.caller")


def main(environ: Mapping[str, str]) -> int:
    """Call the function, and return the exit status."""
    stop = Stop()
    stop.install()
    logs.configure(None)
    try:
        status, headers, body = call(environ)
    except (OSError, http.client.HTTPException) as error:
        _log.error("the function did not respond", extra={"error": f"{type(error).__name__}: {error}"})
        return 2
    text = body[:MAX_BODY_BYTES].decode("utf-8", "replace")
    _log.info(ANSWERED, extra={"status": status, "body": text, "cut": len(body) > MAX_BODY_BYTES})
    if url := environ.get("BROKER_URL", ""):
        event_sender.deliver(url, Message(_attributes(headers, environ), body), stop)
    return 0 if status < 400 else 1


def call(environ: Mapping[str, str]) -> tuple[int, dict[str, str], bytes]:
    """Send the event to the function of this pod; return status, headers and body of its answer."""
    host, port = environ.get("HOST") or "127.0.0.1", int(environ.get("PORT") or _PORT)
    timeout = float(environ["TIMEOUT_SECONDS"]) + _MARGIN_SECONDS
    connection = http.client.HTTPConnection(host, port, timeout=timeout)
    try:
        connection.request("POST", "/", environ["CALL"].encode(), {"Content-Type": _STRUCTURED})
        response = connection.getresponse()
        return (
            response.status,
            {name.lower(): value for name, value in response.getheaders()},
            response.read(),
        )
    finally:
        connection.close()


def _attributes(headers: Mapping[str, str], environ: Mapping[str, str]) -> dict[str, str]:
    """Return the answer's headers as those of an event; its id is the same if it is sent twice."""
    event = json.loads(environ["CALL"])
    own = {name: value for name, value in headers.items() if name.startswith("ce-") or name == "content-type"}
    return own | {
        "ce-id": str(uuid.uuid5(_NAMESPACE, f"{event['source']} {event['id']} {own.get('ce-type')}"))
    }


if __name__ == "__main__":
    sys.exit(main(os.environ))
