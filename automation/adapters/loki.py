"""Reads the lines of functions' logs from Loki, where an environment collects its pods' logs there.

`GET /loki/api/v1/query_range`: https://grafana.com/docs/loki/latest/reference/loki-http-api/
The labels `namespace`, `pod` and `container` are those that Grafana Alloy and Promtail set.
"""

import base64
import json
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

import urllib3
from urllib3.exceptions import HTTPError

from automation.adapters import http_proxy
from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.functions.pods import KEPT_CALLS
from automation.logs.kept import DAY, MINUTE
from automation.logs.lines import PodLine
from automation.settings import AutomationSettings
from components.manifests.function import CONTAINER
from components.manifests.observability import logql

SECONDS: Final = 15.0
CONNECT_SECONDS: Final = 3.0
"""The lines of living pods wait for that."""
PAGE: Final = 5000
"""Lines of one answer; Loki allows as many unless it is configured otherwise."""
OLDEST: Final = 30 * DAY
"""How far back is looked, which Loki limits to 30 days and an hour unless it is configured otherwise."""
_SHOWN: Final = 200


def query(namespace: str, function: str, text: str = "") -> str:
    """Return the LogQL for a function's lines that hold a text.

    Both names are DNS labels, and need no quoting.
    """
    pods = f"{function}-[0-9]{{5}}-deployment-.+"
    holding = f" |= {json.dumps(text, ensure_ascii=False)}" if text else ""
    return logql.lines(namespace, pods, f'container="{CONTAINER}"') + holding


class Loki:
    """See KeptLines. Thread-safe."""

    def __init__(self, settings: AutomationSettings) -> None:
        url = settings.functions.loki_uri
        self._url = f"{url.rstrip('/')}/loki/api/v1/query_range"
        self._namespace = settings.namespace
        self._tenant = settings.functions.loki_tenant
        self._login_file = settings.loki_login_file
        timeout = urllib3.Timeout(connect=CONNECT_SECONDS, total=SECONDS)
        self._pool = http_proxy.pool(url, timeout=timeout, retries=False)

    def lines(self, function: FunctionId, since: int, tail: int) -> Iterator[PodLine]:
        now = time.time_ns()
        start = max(since + 1, now - OLDEST)
        if tail:
            yield from _logged(self._page(function, start, now, min(tail, PAGE), "backward"))
            return
        known: set[PodLine] = set()
        """Lines of the moment that the next page begins with."""
        while found := sorted(self._page(function, start, now, PAGE, "forward")):
            yield from _logged(line for line in found if line not in known)
            last = found[-1].at
            known = {line for line in found if line.at == last}
            start = last if last > start else last + 1
            if len(found) < PAGE:
                return

    def holding(self, function: FunctionId, text: str, since: int, until: int) -> Iterator[Sequence[PodLine]]:
        """See KeptLines. Calls of more than a minute are without what they printed first."""
        since = max(since, time.time_ns() - OLDEST)
        times = sorted(line.at for line in self._page(function, since, until, PAGE, "backward", text))
        spans = list[tuple[int, int]]()
        for at in times:
            begun = spans.pop()[0] if spans and spans[-1][1] > at - MINUTE else at - MINUTE
            spans.append((begun, at))
        for start, end in reversed(spans):
            yield _logged(self._page(function, max(start, since), end + 1, PAGE, "forward"))

    def close(self) -> None:
        """Release connections."""
        self._pool.clear()

    def _page(
        self, of: FunctionId, start: int, end: int, limit: int, way: str, text: str = ""
    ) -> Iterator[PodLine]:
        fields = {
            "query": query(self._namespace, of.name, text),
            "start": str(start),
            "end": str(end),
            "limit": str(limit),
            "direction": way,
        }
        try:
            answer = self._pool.request("GET", self._url, fields=fields, headers=self._headers())
            if answer.status != 200:
                raise ValueError(answer.data.decode("utf-8", "replace"))
            streams: list[Mapping[str, Any]] = json.loads(answer.data)["data"]["result"]
            for stream in streams:
                pod = str(stream["stream"]["pod"])
                for at, text, *_ in stream["values"]:
                    yield PodLine(int(at), pod, None, str(text).rstrip("\n"))
        except (HTTPError, OSError, ValueError, KeyError, TypeError) as error:
            raise DependencyUnavailable(f"Loki does not tell of logs: {str(error)[:_SHOWN]}") from error

    def _headers(self) -> dict[str, str]:
        """Return the tenant and the login, whose file may change."""
        headers = {"X-Scope-OrgID": self._tenant} if self._tenant else {}
        login = self._login_file.read_text().strip() if self._login_file else ""
        if ":" in login:
            headers["Authorization"] = f"Basic {base64.b64encode(login.encode()).decode()}"
        elif login:
            headers["Authorization"] = f"Bearer {login}"
        return headers


def _logged(lines: Iterable[PodLine]) -> list[PodLine]:
    """Return lines in their order, without the calls that runtimes hand over."""
    return sorted(line for line in lines if not line.text.endswith(KEPT_CALLS))
