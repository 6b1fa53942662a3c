"""`python -m monitor.caller`: invokes the function in the same pod once.

It runs in a Job's pod and reads the event from the CALL variable. The response is sent to the Broker, as for
any asynchronous invocation. It is also logged as one line, which the platform reads.
After a retryable failure, only the control plane knows whether the run has ended, so it reports that.

The exit status is 0 if the invocation succeeded, 1 if it failed, and 2 if the function did not respond.
"""

import http.client
import json
import logging
import os
import sys
import uuid
from collections.abc import Mapping

from kn_common.job_variables import CALL, CALL_REVISION
from monitor import event_sender, logs
from monitor.events import Message
from monitor.stop import Stop

RESPONSE_LOG_MESSAGE = "the function answered"
MAX_BODY_BYTES = 256 * 1024
"""Maximum size of the logged response. The Broker receives the complete response."""

_NAMESPACE = uuid.uuid5(uuid.NAMESPACE_DNS, "runs.notifi.network")
_STRUCTURED = "application/cloudevents+json"
_PORT = 8080
_MARGIN_SECONDS = 30.0
_log = logging.getLogger("monitor.caller")


def main(environ: Mapping[str, str]) -> int:
    """Invoke the function, and return the exit status."""
    stop = Stop()
    stop.install()
    logs.configure(None)
    try:
        status, headers, body = invoke(environ)
    except (OSError, http.client.HTTPException) as error:
        _log.error("the function did not respond", extra={"error": f"{type(error).__name__}: {error}"})
        return 2
    text = body[:MAX_BODY_BYTES].decode("utf-8", "replace")
    _log.info(RESPONSE_LOG_MESSAGE, extra={"status": status, "body": text, "cut": len(body) > MAX_BODY_BYTES})
    if (url := environ.get("BROKER_URL", "")) and "ce-type" in headers and status < 500:
        # The function chose the event, so a rejection is final. Retries would last until the Job's deadline.
        event_sender.deliver(url, Message(_attributes(headers, environ), body), stop, retries_rejected=False)
    return 0 if status < 400 else 1


def invoke(environ: Mapping[str, str]) -> tuple[int, dict[str, str], bytes]:
    """Send the event to this pod's function. Return the response's status, headers and body."""
    host, port = environ.get("HOST") or "127.0.0.1", int(environ.get("PORT") or _PORT)
    timeout = float(environ["TIMEOUT_SECONDS"]) + _MARGIN_SECONDS
    connection = http.client.HTTPConnection(host, port, timeout=timeout)
    try:
        connection.request("POST", "/", environ[CALL].encode(), {"Content-Type": _STRUCTURED})
        response = connection.getresponse()
        return (
            response.status,
            {name.lower(): value for name, value in response.getheaders()},
            response.read(),
        )
    finally:
        connection.close()


def _attributes(headers: Mapping[str, str], environ: Mapping[str, str]) -> dict[str, str]:
    """Return the response's CloudEvent headers, with a deterministic ID for deduplication."""
    event = json.loads(environ[CALL])
    event_headers = {
        name: value for name, value in headers.items() if name.startswith("ce-") or name == "content-type"
    }
    if revision := environ.get(CALL_REVISION):
        event_headers["ce-revision"] = revision
    return event_headers | {
        "ce-id": str(
            uuid.uuid5(_NAMESPACE, f"{event['source']} {event['id']} {event_headers.get('ce-type')}")
        )
    }


if __name__ == "__main__":
    sys.exit(main(os.environ))
