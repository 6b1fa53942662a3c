"""Describes an environment for the report of a failed test, because its namespace is deleted afterwards."""

from collections import Counter
from collections.abc import Iterator

from tests.cluster.server import RequestRejected
from tests.node.environment import Environment

MAX_LINES = 30
MAX_LINE_CHARACTERS = 1000
_ROUTINE_LOG_PREFIXES = ('{"level": "debug"', '{"level": "info"')


def describe(environment: Environment) -> Iterator[tuple[str, str]]:
    """Yield the title and the text of each section of the report."""
    sections = {
        "Rejected events": _list_rejected_events,
        "Kubernetes warnings": _list_warnings,
        "Control plane warnings": _list_log_warnings,
    }
    for title, list_lines in sections.items():
        try:
            lines = list_lines(environment)
        except (RequestRejected, OSError) as error:
            lines = [f"not available: {error}"]
        if lines:
            text = "\n".join(line[:MAX_LINE_CHARACTERS] for line in lines[-MAX_LINES:])
            yield f"{title} in {environment.namespace}", text


def _list_rejected_events(environment: Environment) -> list[str]:
    rejected = [event for event in environment.relay.delivered if event.status >= 300]
    attempts = Counter((event.status, event.type, event.body.decode(errors="replace")) for event in rejected)
    return [
        f"{status} for {type_} (attempts: {count}): {body}"
        for (status, type_, body), count in attempts.items()
    ]


def _list_warnings(environment: Environment) -> list[str]:
    events = environment.get("/api/v1/namespaces/{}/events?fieldSelector=type%3DWarning")["items"]
    return [f"{event['involvedObject']['name']}: {event['reason']}: {event['message']}" for event in events]


def _list_log_warnings(environment: Environment) -> list[str]:
    paths = [environment.path_of_pod(pod["metadata"]["name"]) for pod in environment.pods("service")]
    lines = [line for path in paths for line in environment.server.read_log(path).splitlines()]
    return [line for line in lines if not line.startswith(_ROUTINE_LOG_PREFIXES)]
