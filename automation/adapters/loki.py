"""Reads function logs from Loki, if the environment collects pod logs there.

`GET /loki/api/v1/query_range`: https://grafana.com/docs/loki/latest/reference/loki-http-api/
Grafana Alloy and Promtail set the labels `namespace`, `pod` and `container`.
"""

import base64
import json
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

import urllib3
from urllib3.exceptions import HTTPError

from automation.adapters.http.proxy import proxied_pool
from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.functions.pod_status import INVOCATION_RECORD_SUFFIX
from automation.functions.state import FunctionState
from automation.logs.lines import PodLine
from automation.logs.stored_logs import DAY, MINUTE
from automation.settings import AutomationSettings
from components import naming
from components.manifests.function import CONTAINER
from components.manifests.observability import logql

_MAX_ERROR_CHARACTERS: Final = 200

LOKI_TIMEOUT_SECONDS: Final = 15.0
CONNECT_SECONDS: Final = 3.0
"""Connect timeout. It also delays the logs of running pods."""
PAGE_SIZE: Final = 5000
"""Lines per response, which is Loki's default limit."""
_REVISION_RANGE: Final = 15
"""Exceeds the number of revisions that a function retains, but fits Loki's 5 KB query limit."""
MAX_LOOKBACK: Final = 30 * DAY
"""Maximum query range. Loki's default limit is 30 days and one hour."""


def pod_name_pattern(function: FunctionId, recorded: Callable[[FunctionId], FunctionState]) -> str:
    """Return a regular expression for a function's pod names. DNS labels need no quoting.

    With a long function name, the pod name is a prefix that other functions may share, followed by a hash for
    each revision. In that case the expression lists the revisions around the last recorded one.
    """
    function = function.with_name(recorded(function).function.name) if function.may_be_renamed else function
    first_pod_prefix = naming.revision_pods(f"{function.name}-00001")
    if first_pod_prefix.startswith(f"{function.name}-00001"):
        return first_pod_prefix.replace(f"{function.name}-00001", f"{function.name}-[0-9]{{5}}") + ".+"
    last_revision = max(
        (
            int(deployment.revision[-5:])
            for deployment in recorded(function).deployments
            if deployment.revision
        ),
        default=0,
    )
    numbers = range(max(1, last_revision - _REVISION_RANGE), last_revision + _REVISION_RANGE)
    return f"({'|'.join(naming.revision_pods(f'{function.name}-{number:05d}') for number in numbers)}).+"


def log_query(namespace: str, pods: str, text: str = "") -> str:
    """Return the LogQL for the log lines of a function's pods that contain `text`."""
    line_filter = f" |= {json.dumps(text, ensure_ascii=False)}" if text else ""
    return logql.lines(namespace, pods, f'container="{CONTAINER}"') + line_filter


class Loki:
    """See StoredLogSource. Thread-safe."""

    def __init__(
        self,
        settings: AutomationSettings,
        recorded: Callable[[FunctionId], FunctionState],
        not_before: Callable[[FunctionId], float] = lambda function: 0,
    ) -> None:
        """Lines before the Unix time `not_before` belong to a former tenant with the same ID."""
        self._not_before = not_before
        url = settings.functions.loki_uri
        self._get_state = recorded
        self._url = f"{url.rstrip('/')}/loki/api/v1/query_range"
        self._namespace = settings.namespace
        self._tenant = settings.functions.loki_tenant
        self._login_file = settings.loki_login_file
        timeout = urllib3.Timeout(connect=CONNECT_SECONDS, total=LOKI_TIMEOUT_SECONDS)
        self._pool = proxied_pool(url, timeout=timeout, retries=False)

    def lines(self, function: FunctionId, since: int, tail: int) -> Iterator[PodLine]:
        pods, now = pod_name_pattern(function, self._get_state), time.time_ns()
        start = max(since + 1, self._find_earliest(function, now))
        if tail:
            yield from _visible_lines(self._fetch_page(pods, start, now, min(tail, PAGE_SIZE), "backward"))
            return
        seen: set[PodLine] = set()
        """Lines at the timestamp with which the next page starts."""
        while page := sorted(self._fetch_page(pods, start, now, PAGE_SIZE, "forward")):
            yield from _visible_lines(line for line in page if line not in seen)
            last = page[-1].at
            seen = {line for line in page if line.at == last}
            start = last if last > start else last + 1
            if len(page) < PAGE_SIZE:
                return

    def search(
        self, function: FunctionId, text: str, since: int, until: int
    ) -> Iterator[tuple[int, Sequence[PodLine]]]:
        """See StoredLogSource. Lines logged over a minute before a match are omitted."""
        pods = pod_name_pattern(function, self._get_state)
        since = max(since, self._find_earliest(function, time.time_ns()))
        for matches in self._read_backwards(pods, since, until, text):
            spans = list[tuple[int, int]]()
            for at in (line.at for line in matches):
                span_start = spans.pop()[0] if spans and spans[-1][1] > at - MINUTE else at - MINUTE
                spans.append((span_start, at))
            for start, end in reversed(spans):
                for lines in self._read_backwards(pods, max(start, since), end + 1):
                    # The matches of the next page may be among the lines before this page's first one.
                    yield max(lines[0].at, matches[0].at) + 1, _visible_lines(lines)

    def close(self) -> None:
        """Release connections."""
        self._pool.clear()

    def _find_earliest(self, function: FunctionId, now: int) -> int:
        return max(now - MAX_LOOKBACK, int(self._not_before(function) * 10**9))

    def _read_backwards(self, pods: str, start: int, end: int, text: str = "") -> Iterator[list[PodLine]]:
        """Yield sorted pages, latest first. Two pages share the lines of one timestamp."""
        while start < end and (
            page := sorted(self._fetch_page(pods, start, end, PAGE_SIZE, "backward", text))
        ):
            yield page
            if len(page) < PAGE_SIZE:
                return
            end = min(page[0].at + 1, end - 1)

    def _fetch_page(
        self, pods: str, start: int, end: int, limit: int, direction: str, text: str = ""
    ) -> Iterator[PodLine]:
        fields = {
            "query": log_query(self._namespace, pods, text),
            "start": str(start),
            "end": str(end),
            "limit": str(limit),
            "direction": direction,
        }
        try:
            response = self._pool.request("GET", self._url, fields=fields, headers=self._headers())
            if response.status != 200:
                raise ValueError(response.data.decode("utf-8", "replace"))
            streams: list[Mapping[str, Any]] = json.loads(response.data)["data"]["result"]
            for stream in streams:
                pod = str(stream["stream"]["pod"])
                for at, text, *_ in stream["values"]:
                    yield PodLine(int(at), pod, None, str(text).rstrip("\n"))
        except (HTTPError, OSError, ValueError, KeyError, TypeError) as error:
            raise DependencyUnavailable(
                f"cannot query Loki for logs: {str(error)[:_MAX_ERROR_CHARACTERS]}"
            ) from error

    def _headers(self) -> dict[str, str]:
        """Return the tenant and authorization headers. The credentials file may change at any time."""
        headers = {"X-Scope-OrgID": self._tenant} if self._tenant else {}
        credentials = self._login_file.read_text().strip() if self._login_file else ""
        if ":" in credentials:
            headers["Authorization"] = f"Basic {base64.b64encode(credentials.encode()).decode()}"
        elif credentials:
            headers["Authorization"] = f"Bearer {credentials}"
        return headers


def _visible_lines(lines: Iterable[PodLine]) -> list[PodLine]:
    """Sort the lines, and drop the invocation records that runtimes emit."""
    return sorted(line for line in lines if not line.text.endswith(INVOCATION_RECORD_SUFFIX))
