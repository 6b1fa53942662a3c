"""What an environment's monitoring knows of functions: their calls, and the lines of their logs."""

import base64
import contextlib
import json
import math
import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple, TypeVar

import urllib3
from prometheus_client.parser import text_string_to_metric_families
from urllib3.exceptions import HTTPError

from automation.adapters import http
from automation.adapters.kubernetes import InCluster
from automation.calls.statistics import (
    HOURS,
    MINUTES,
    SLOT_SECONDS,
    Day,
    Durations,
    History,
    Hours,
    Instance,
    Points,
)
from automation.errors import DependencyUnavailable
from automation.events.model import IDENTIFIED, FunctionId
from automation.functions.pods import KEPT_CALLS
from automation.functions.state import FunctionState
from automation.logs.lines import PodLine
from automation.logs.sources import DAY, MINUTE
from automation.ports import Json
from automation.rollout_watcher import Calls
from automation.settings import AutomationSettings
from components import naming
from components.manifests.function import CONTAINER, METRICS_PATH, PORT
from components.manifests.observability import logql
from components.manifests.observability.alerts.delivery import DEPTH
from components.manifests.observability.alerts.functions import CALLS
from components.manifests.observability.promql import increase_since_birth, selector

# Reads functions' calls from Prometheus, over its HTTP API: those of a revision, and their history.
#
# The history has the last hour of a function and the last day of all, each in one request.
#
# `GET /api/v1/query`: https://prometheus.io/docs/prometheus/latest/querying/api/#instant-queries
# `GET /api/v1/query_range`: https://prometheus.io/docs/prometheus/latest/querying/api/#range-queries

METRIC: Final = "knative_lambda_function_invocations_total"
WINDOW: Final = "1h"
"""Instances that ended earlier do not count."""
SECONDS: Final = 5.0
_SHOWN: Final = 200
_MANY: Final = 100
"""Waiting events from which a queue is named, as by the alert RabbitMQQueueBacklog."""
_MOST_QUEUES: Final = 5
_MINUTE: Final = 60
_HOUR: Final = 3600
_SERIES: Final = "series"
"""Label that tells the parts of the answer apart."""

_Found = TypeVar("_Found")


def revision_query(namespace: str, revision: str) -> str:
    """Return the PromQL for a revision's calls by `status`, of all its instances since they started.

    An instance's counter starts at 0, so its maximum is the number of all its calls, however short it lives.
    `rate` would need two scrapes of each instance. Both names are DNS labels, and need no quoting.
    """
    calls = f'{METRIC}{{namespace="{namespace}",revision="{revision}"}}'
    return f"sum by (status) (max_over_time({calls}[{WINDOW}]))"


def backlog_query(namespace: str) -> str:
    """Return the PromQL for the longest queues of Triggers, which are named `{namespace}.{trigger}.{uid}`."""
    queues = selector(DEPTH, f'queue=~"{namespace}[.].+"')
    return f"topk({_MOST_QUEUES}, max by (queue) ({queues}) > {_MANY})"


class Prometheus:
    """A client of Prometheus, for the functions of one namespace. Thread-safe."""

    def __init__(self, url: str, namespace: str, seconds: float = SECONDS) -> None:
        self._url = f"{url.rstrip('/')}/api/v1"
        self._namespace = namespace
        self._pool = urllib3.PoolManager(timeout=urllib3.Timeout(total=seconds), retries=False)

    def close(self) -> None:
        self._pool.clear()

    def _ask(self, path: str, what: str, read: Callable[[list[Json]], _Found], **fields: str) -> _Found:
        """Return what `read` makes of the series in an answer. Raises DependencyUnavailable."""
        try:
            answer = json.loads(self._pool.request("GET", f"{self._url}/{path}", fields=fields).data)
            if answer["status"] != "success":
                raise ValueError(str(answer.get("error", answer["status"])))
            return read(answer["data"]["result"])
        except (HTTPError, ValueError, KeyError, TypeError, IndexError) as error:
            shown = str(error)[:_SHOWN]
            raise DependencyUnavailable(f"cannot query Prometheus for {what}: {shown}") from error


class PrometheusCalls(Prometheus):
    """See CallCounts."""

    def calls(self, revision: str) -> Calls:
        asked = revision_query(self._namespace, revision)
        return self._ask("query", f"the invocations of {revision}", _calls, query=asked)

    def backlog(self) -> Mapping[str, int]:
        return self._ask("query", "queued events", _backlog, query=backlog_query(self._namespace))


def _calls(series: list[Json]) -> Calls:
    by_status = {one["metric"].get("status", ""): float(one["value"][1]) for one in series}
    return Calls(total=round(sum(by_status.values())), failed=round(by_status.get("error", 0)))


def _backlog(series: list[Json]) -> dict[str, int]:
    return {one["metric"]["queue"].split(".")[1]: round(float(one["value"][1])) for one in series}


def query(namespace: str, function: str) -> str:
    """Return the PromQL for a History. The names are DNS labels, and need no quoting."""
    own = (f'namespace="{namespace}"', f'function="{function}"')
    window = f"{_MINUTE}s"
    buckets = selector("knative_lambda_function_duration_seconds_bucket", *own)
    taken = increase_since_birth(buckets, window, "le")
    running = selector("knative_lambda_function_in_flight", *own)
    # `>= 0` removes NaN, which is the quantile of no calls.
    parts = {
        "calls": increase_since_birth(selector(METRIC, *own), window),
        "errors": increase_since_birth(selector(METRIC, *own, 'status="error"'), window),
        "median": f"histogram_quantile(0.5, {taken}) >= 0",
        "slow": f"histogram_quantile(0.95, {taken}) >= 0",
        "instances": f"count(present_over_time({running}[{window}]))",
    }
    return " or ".join(
        f'label_replace({part}, "{_SERIES}", "{name}", "", "")' for name, part in parts.items()
    )


def day_query(namespace: str) -> str:
    """Return the PromQL for the calls of an hour, by function and status.

    The environment's rule sums them up every five minutes. 59 minutes have the last twelve of these sums,
    also where a range includes its beginning, as in Prometheus 2.
    """
    recorded = selector(CALLS, f'namespace="{namespace}"')
    return f"sum_over_time({recorded}[59m:{SLOT_SECONDS}s])"


class PrometheusHistory(Prometheus):
    """See CallHistory."""

    _day: tuple[float, Day] | None = None
    """The latest day that was read, with its end."""

    def history(self, function: FunctionId) -> History:
        start = time.time() - (MINUTES - 1) * _MINUTE
        return self._range(query(self._namespace, function.name), start, MINUTES, _MINUTE, _history)

    def day(self) -> Day:
        end = time.time() // SLOT_SECONDS * SLOT_SECONDS
        if self._day is None or self._day[0] != end:
            start = end - (HOURS - 1) * _HOUR
            self._day = end, self._range(day_query(self._namespace), start, HOURS, _HOUR, _day)
        return self._day[1]

    def _range(
        self, query: str, start: float, count: int, step: int, read: Callable[[Iterable["_Series"]], _Found]
    ) -> _Found:
        """Return what `read` makes of a query's series at `count` moments. Raises DependencyUnavailable."""

        def points(series: list[Json]) -> _Found:
            return read([_Series(one["metric"], one["values"], start, count, step) for one in series])

        times = {"start": f"{start:.3f}", "end": f"{start + (count - 1) * step:.3f}", "step": str(step)}
        return self._ask("query_range", "invocations", points, query=query, **times)


class _Series(NamedTuple):
    """One series of an answer."""

    labels: Mapping[str, str]
    values: Iterable[tuple[float, str]]
    start: float
    length: int
    step: int

    def points(self, missing: float = 0) -> list[float]:
        """Return a value for each moment. Prometheus leaves out those without one: they get `missing`."""
        points = [missing] * self.length
        for moment, text in self.values:
            points[round((moment - self.start) / self.step)] = float(text)
        return points


def _history(found: Iterable[_Series]) -> History:
    parts = {one.labels[_SERIES]: one for one in found}

    def points(name: str, missing: float = 0) -> Points:
        return parts[name].points(missing) if name in parts else [missing] * MINUTES

    return History(
        calls=points("calls"),
        errors=points("errors"),
        median=points("median", math.nan),
        slow=points("slow", math.nan),
        instances=points("instances"),
    )


def _day(found: Iterable[_Series]) -> Day:
    """Return the day of calls by function and status."""
    functions = defaultdict[str, Hours](Hours)
    for one in found:
        own, points = functions[one.labels["function"]], one.points()
        own.calls = [before + more for before, more in zip(own.calls, points, strict=True)]
        if one.labels["status"] == "error":
            own.errors = points
    return Day(functions=functions)


# Reads call metrics from functions' pods, for a platform without Prometheus.
#
# With network policies, only Prometheus may connect to them. On the local platform a pod's port may differ
# from the declared one; an annotation has the actual port.

POD_SECONDS: Final = 1.0
_FAMILY: Final = "knative_lambda_function_duration_seconds"
_PORTS: Final = "node.local/ports"


class PodMetrics(InCluster):
    """See Instances."""

    _WHAT = "cannot list function pods"

    def __init__(self, settings: AutomationSettings) -> None:
        super().__init__(settings)
        self._http = urllib3.PoolManager(timeout=urllib3.Timeout(total=POD_SECONDS), retries=False)

    def look(self) -> Iterator[Instance]:
        for pod in self._all(self._pods, f"app.kubernetes.io/component=function,{IDENTIFIED}"):
            if pod.get("status", {}).get("phase") != "Running":
                continue
            # A request fails if the pod is about to end, or if a foreign image has other metrics.
            with contextlib.suppress(HTTPError, ValueError, KeyError, OverflowError):
                text = self._http.request("GET", address(pod)).data.decode()
                yield Instance(FunctionId.labelled(pod), pod["metadata"]["name"], durations(text))

    def close(self) -> None:
        super().close()
        self._http.clear()


def address(pod: Mapping[str, Any]) -> str:
    """Return the metrics URL of a running pod."""
    said = pod["metadata"].get("annotations") or {}
    moved, path = json.loads(said.get(_PORTS, "{}")), said.get(METRICS_PATH, "/metrics")
    return f"http://{pod['status']['podIP']}:{moved.get(str(PORT), PORT)}{path}"


def durations(text: str) -> Durations:
    """Return the call durations in an instance's metrics. Raises ValueError, KeyError, OverflowError."""
    samples = (one for family in text_string_to_metric_families(text) for one in family.samples)
    return {
        (one.labels["status"], float(one.labels["le"])): int(one.value)
        for one in samples
        if one.name == f"{_FAMILY}_bucket"
    }


# Reads the lines of functions' logs from Loki, where an environment collects its pods' logs there.
#
# `GET /loki/api/v1/query_range`: https://grafana.com/docs/loki/latest/reference/loki-http-api/
# The labels `namespace`, `pod` and `container` are those that Grafana Alloy and Promtail set.

LOKI_SECONDS: Final = 15.0
CONNECT_SECONDS: Final = 3.0
"""The lines of living pods wait for that."""
PAGE: Final = 5000
"""Lines of one answer; Loki allows as many unless it is configured otherwise."""
_AROUND: Final = 15
"""More revisions than a function remembers, and few enough for the 5 KB that Loki allows a query."""
OLDEST: Final = 30 * DAY
"""How far back is looked, which Loki limits to 30 days and an hour unless it is configured otherwise."""


def pods_of(function: FunctionId, recorded: Callable[[FunctionId], FunctionState]) -> str:
    """Return a regular expression of the names of a function's pods; DNS labels need no quoting.

    Those of a long name share their beginning with other functions, and go on with a hash for each revision.
    Then the revisions around the last one that the record knows are named.
    """
    first = naming.revision_pods(f"{function.name}-00001")
    if first.startswith(f"{function.name}-00001"):
        return first.replace(f"{function.name}-00001", f"{function.name}-[0-9]{{5}}") + ".+"
    last = max((int(one.revision[-5:]) for one in recorded(function).deployments if one.revision), default=0)
    numbers = range(max(1, last - _AROUND), last + _AROUND)
    return f"({'|'.join(naming.revision_pods(f'{function.name}-{one:05d}') for one in numbers)}).+"


def log_query(namespace: str, pods: str, text: str = "") -> str:
    """Return the LogQL for the lines of a function's pods that hold a text."""
    holding = f" |= {json.dumps(text, ensure_ascii=False)}" if text else ""
    return logql.lines(namespace, pods, f'container="{CONTAINER}"') + holding


class Loki:
    """See KeptLines. Thread-safe."""

    def __init__(self, settings: AutomationSettings, recorded: Callable[[FunctionId], FunctionState]) -> None:
        url = settings.functions.loki_uri
        self._recorded = recorded
        self._url = f"{url.rstrip('/')}/loki/api/v1/query_range"
        self._namespace = settings.namespace
        self._tenant = settings.functions.loki_tenant
        self._login_file = settings.loki_login_file
        timeout = urllib3.Timeout(connect=CONNECT_SECONDS, total=LOKI_SECONDS)
        self._pool = http.proxied_pool(url, timeout=timeout, retries=False)

    def lines(self, function: FunctionId, since: int, tail: int) -> Iterator[PodLine]:
        pods, now = pods_of(function, self._recorded), time.time_ns()
        start = max(since + 1, now - OLDEST)
        if tail:
            yield from _logged(self._page(pods, start, now, min(tail, PAGE), "backward"))
            return
        known: set[PodLine] = set()
        """Lines of the moment that the next page begins with."""
        while found := sorted(self._page(pods, start, now, PAGE, "forward")):
            yield from _logged(line for line in found if line not in known)
            last = found[-1].at
            known = {line for line in found if line.at == last}
            start = last if last > start else last + 1
            if len(found) < PAGE:
                return

    def holding(self, function: FunctionId, text: str, since: int, until: int) -> Iterator[Sequence[PodLine]]:
        """See KeptLines. Calls of more than a minute are without what they printed first."""
        pods, since = pods_of(function, self._recorded), max(since, time.time_ns() - OLDEST)
        times = sorted(line.at for line in self._page(pods, since, until, PAGE, "backward", text))
        spans = list[tuple[int, int]]()
        for at in times:
            begun = spans.pop()[0] if spans and spans[-1][1] > at - MINUTE else at - MINUTE
            spans.append((begun, at))
        for start, end in reversed(spans):
            yield _logged(self._page(pods, max(start, since), end + 1, PAGE, "forward"))

    def close(self) -> None:
        """Release connections."""
        self._pool.clear()

    def _page(
        self, pods: str, start: int, end: int, limit: int, way: str, text: str = ""
    ) -> Iterator[PodLine]:
        fields = {
            "query": log_query(self._namespace, pods, text),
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
            raise DependencyUnavailable(f"cannot query Loki for logs: {str(error)[:_SHOWN]}") from error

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
