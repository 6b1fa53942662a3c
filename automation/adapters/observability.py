"""Reads function metrics and logs from an environment's monitoring stack."""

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

from automation.adapters.http.proxy import proxied_pool
from automation.adapters.kubernetes.client import NamespaceClient
from automation.calls.statistics import (
    HOURS,
    MINUTES,
    SLOT_SECONDS,
    DailyCounts,
    Durations,
    History,
    HourlyCounts,
    Instance,
    Points,
)
from automation.errors import DependencyUnavailable
from automation.events.model import HAS_FUNCTION_LABELS, FunctionId
from automation.functions.backlog import LARGE_EVENTS
from automation.functions.pod_status import INVOCATION_RECORD_SUFFIX
from automation.functions.state import FunctionState
from automation.logs.lines import PodLine
from automation.logs.sources import DAY, MINUTE
from automation.ports import Json
from automation.rollout_watcher import InvocationCounts
from automation.settings import AutomationSettings
from components import naming
from components.manifests.function import CONTAINER, METRICS_PATH, PORT
from components.manifests.observability import logql
from components.manifests.observability.alerts.delivery import DEPTH
from components.manifests.observability.alerts.functions import CALLS
from components.manifests.observability.promql import increase_from_zero, selector

# Reads invocation counts and history from the Prometheus HTTP API.
#
# The history covers the last hour of one function or the last day of all functions, in one request each.
#
# `GET /api/v1/query`: https://prometheus.io/docs/prometheus/latest/querying/api/#instant-queries
# `GET /api/v1/query_range`: https://prometheus.io/docs/prometheus/latest/querying/api/#range-queries

METRIC: Final = "knative_lambda_function_invocations_total"
WINDOW: Final = "1h"
"""Instances that terminated before this window are not counted."""
PROMETHEUS_TIMEOUT_SECONDS: Final = 5.0
_MAX_ERROR_CHARACTERS: Final = 200
_MAX_QUEUES: Final = 5
_MINUTE: Final = 60
_HOUR: Final = 3600
_SERIES_LABEL: Final = "series"
"""Label that distinguishes the series in a response."""

_Result = TypeVar("_Result")


def revision_query(namespace: str, revision: str) -> str:
    """Return the PromQL for a revision's invocations by `status`, across all its instances.

    An instance's counter starts at 0, so its maximum is its total, however short-lived the instance is.
    `rate` would need two scrapes of each instance. Both names are DNS labels and need no quoting.
    """
    series = f'{METRIC}{{namespace="{namespace}",revision="{revision}"}}'
    return f"sum by (status) (max_over_time({series}[{WINDOW}]))"


def backlog_query(namespace: str) -> str:
    """Return the PromQL for the longest queues of Triggers, which are named `{namespace}.{trigger}.{uid}`."""
    queues = selector(DEPTH, f'queue=~"{namespace}[.].+"')
    return f"topk({_MAX_QUEUES}, max by (queue) ({queues}) > {LARGE_EVENTS})"


class Prometheus:
    """A client of Prometheus, for the functions of one namespace. Thread-safe."""

    def __init__(self, url: str, namespace: str, seconds: float = PROMETHEUS_TIMEOUT_SECONDS) -> None:
        self._url = f"{url.rstrip('/')}/api/v1"
        self._namespace = namespace
        self._pool = urllib3.PoolManager(timeout=urllib3.Timeout(total=seconds), retries=False)

    def close(self) -> None:
        self._pool.clear()

    def _query(self, path: str, what: str, read: Callable[[list[Json]], _Result], **fields: str) -> _Result:
        """Run a query and return its series as parsed by `read`. Raises DependencyUnavailable."""
        try:
            response = json.loads(self._pool.request("GET", f"{self._url}/{path}", fields=fields).data)
            if response["status"] != "success":
                raise ValueError(str(response.get("error", response["status"])))
            return read(response["data"]["result"])
        except (HTTPError, ValueError, KeyError, TypeError, IndexError) as error:
            detail = str(error)[:_MAX_ERROR_CHARACTERS]
            raise DependencyUnavailable(f"cannot query Prometheus for {what}: {detail}") from error


class PrometheusCalls(Prometheus):
    """See InvocationMetrics."""

    def invocation_counts(self, revision: str) -> InvocationCounts:
        promql = revision_query(self._namespace, revision)
        return self._query("query", f"the invocations of {revision}", _parse_counts, query=promql)

    def backlog(self) -> Mapping[str, int]:
        return self._query("query", "queued events", _parse_backlog, query=backlog_query(self._namespace))


def _parse_counts(series: list[Json]) -> InvocationCounts:
    by_status = {sample["metric"].get("status", ""): float(sample["value"][1]) for sample in series}
    return InvocationCounts(total=round(sum(by_status.values())), failed=round(by_status.get("error", 0)))


def _parse_backlog(series: list[Json]) -> dict[str, int]:
    return {sample["metric"]["queue"].split(".")[1]: round(float(sample["value"][1])) for sample in series}


def history_query(namespace: str, function: str) -> str:
    """Return the PromQL for a History. The names are DNS labels, and need no quoting."""
    matchers = (f'namespace="{namespace}"', f'function="{function}"')
    window = f"{_MINUTE}s"
    buckets = selector("knative_lambda_function_duration_seconds_bucket", *matchers)
    bucket_increase = increase_from_zero(buckets, window, "le")
    running = selector("knative_lambda_function_in_flight", *matchers)
    # `>= 0` removes NaN, which is the quantile when there are no invocations.
    expressions = {
        "calls": increase_from_zero(selector(METRIC, *matchers), window),
        "errors": increase_from_zero(selector(METRIC, *matchers, 'status="error"'), window),
        "median": f"histogram_quantile(0.5, {bucket_increase}) >= 0",
        "slow": f"histogram_quantile(0.95, {bucket_increase}) >= 0",
        "instances": f"count(present_over_time({running}[{window}]))",
    }
    return " or ".join(
        f'label_replace({expression}, "{_SERIES_LABEL}", "{name}", "", "")'
        for name, expression in expressions.items()
    )


def day_query(namespace: str) -> str:
    """Return the PromQL for one hour's invocations, by function and status.

    A recording rule sums them every five minutes. A 59-minute range contains the last twelve sums, even if
    ranges include their start, as in Prometheus 2.
    """
    recorded = selector(CALLS, f'namespace="{namespace}"')
    return f"sum_over_time({recorded}[59m:{SLOT_SECONDS}s])"


class PrometheusHistory(Prometheus):
    """See StatisticsSource."""

    _day: tuple[float, DailyCounts] | None = None
    """The end time and data of the most recently read daily counts."""

    def history(self, function: FunctionId) -> History:
        start = time.time() - (MINUTES - 1) * _MINUTE
        return self._query_range(
            history_query(self._namespace, function.name), start, MINUTES, _MINUTE, _parse_history
        )

    def day(self) -> DailyCounts:
        end = time.time() // SLOT_SECONDS * SLOT_SECONDS
        if self._day is None or self._day[0] != end:
            start = end - (HOURS - 1) * _HOUR
            self._day = end, self._query_range(day_query(self._namespace), start, HOURS, _HOUR, _parse_day)
        return self._day[1]

    def _query_range(
        self, query: str, start: float, count: int, step: int, parse: Callable[[Iterable["_Series"]], _Result]
    ) -> _Result:
        """Run a range query with `count` steps and parse its series. Raises DependencyUnavailable."""

        def parse_series(series: list[Json]) -> _Result:
            return parse(
                [_Series(result["metric"], result["values"], start, count, step) for result in series]
            )

        times = {"start": f"{start:.3f}", "end": f"{start + (count - 1) * step:.3f}", "step": str(step)}
        return self._query("query_range", "invocations", parse_series, query=query, **times)


class _Series(NamedTuple):
    """One series of a response."""

    labels: Mapping[str, str]
    values: Iterable[tuple[float, str]]
    start: float
    length: int
    step: int

    def points(self, missing: float = 0) -> list[float]:
        """Return a value for each step, with `missing` for steps that Prometheus omitted."""
        points = [missing] * self.length
        for timestamp, text in self.values:
            points[round((timestamp - self.start) / self.step)] = float(text)
        return points


def _parse_history(all_series: Iterable[_Series]) -> History:
    by_name = {series.labels[_SERIES_LABEL]: series for series in all_series}

    def points(name: str, missing: float = 0) -> Points:
        return by_name[name].points(missing) if name in by_name else [missing] * MINUTES

    return History(
        calls=points("calls"),
        errors=points("errors"),
        median=points("median", math.nan),
        slow=points("slow", math.nan),
        instances=points("instances"),
    )


def _parse_day(all_series: Iterable[_Series]) -> DailyCounts:
    """Aggregate one day's invocations by function and status."""
    functions = defaultdict[str, HourlyCounts](HourlyCounts)
    for series in all_series:
        hours, points = functions[series.labels["function"]], series.points()
        hours.calls = [total + count for total, count in zip(hours.calls, points, strict=True)]
        if series.labels["status"] == "error":
            hours.errors = points
    return DailyCounts(functions=functions)


# Scrapes invocation metrics from function pods, for a platform without Prometheus.
#
# With network policies, only Prometheus may connect to the pods. On the local platform, a pod's port may
# differ from the declared one. An annotation has the actual port.

POD_TIMEOUT_SECONDS: Final = 1.0
_DURATION_METRIC: Final = "knative_lambda_function_duration_seconds"
_PORTS_ANNOTATION: Final = "node.local/ports"


class PodMetrics(NamespaceClient):
    """See Instances."""

    _ERROR_PREFIX = "cannot list function pods"

    def __init__(self, settings: AutomationSettings) -> None:
        super().__init__(settings)
        self._http = urllib3.PoolManager(timeout=urllib3.Timeout(total=POD_TIMEOUT_SECONDS), retries=False)

    def scrape(self) -> Iterator[Instance]:
        for pod in self._list(self._pods, f"app.kubernetes.io/component=function,{HAS_FUNCTION_LABELS}"):
            if pod.get("status", {}).get("phase") != "Running":
                continue
            # This fails if the pod is terminating, or if a custom image exposes other metrics.
            with contextlib.suppress(HTTPError, ValueError, KeyError, OverflowError):
                text = self._http.request("GET", metrics_url(pod)).data.decode()
                yield Instance(FunctionId.from_labels(pod), pod["metadata"]["name"], parse_durations(text))

    def close(self) -> None:
        super().close()
        self._http.clear()


def metrics_url(pod: Mapping[str, Any]) -> str:
    """Return the metrics URL of a running pod."""
    annotations = pod["metadata"].get("annotations") or {}
    port_map, path = (
        json.loads(annotations.get(_PORTS_ANNOTATION, "{}")),
        annotations.get(METRICS_PATH, "/metrics"),
    )
    return f"http://{pod['status']['podIP']}:{port_map.get(str(PORT), PORT)}{path}"


def parse_durations(text: str) -> Durations:
    """Parse the invocation durations in an instance's metrics.

    Raises ValueError, KeyError or OverflowError.
    """
    samples = (sample for family in text_string_to_metric_families(text) for sample in family.samples)
    return {
        (sample.labels["status"], float(sample.labels["le"])): int(sample.value)
        for sample in samples
        if sample.name == f"{_DURATION_METRIC}_bucket"
    }


# Reads function logs from Loki, if the environment collects pod logs there.
#
# `GET /loki/api/v1/query_range`: https://grafana.com/docs/loki/latest/reference/loki-http-api/
# Grafana Alloy and Promtail set the labels `namespace`, `pod` and `container`.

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

    def __init__(self, settings: AutomationSettings, recorded: Callable[[FunctionId], FunctionState]) -> None:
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
        start = max(since + 1, now - MAX_LOOKBACK)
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

    def search(self, function: FunctionId, text: str, since: int, until: int) -> Iterator[Sequence[PodLine]]:
        """See StoredLogSource. Lines logged over a minute before a match are omitted."""
        pods, since = pod_name_pattern(function, self._get_state), max(since, time.time_ns() - MAX_LOOKBACK)
        times = sorted(line.at for line in self._fetch_page(pods, since, until, PAGE_SIZE, "backward", text))
        spans = list[tuple[int, int]]()
        for at in times:
            span_start = spans.pop()[0] if spans and spans[-1][1] > at - MINUTE else at - MINUTE
            spans.append((span_start, at))
        for start, end in reversed(spans):
            yield _visible_lines(self._fetch_page(pods, max(start, since), end + 1, PAGE_SIZE, "forward"))

    def close(self) -> None:
        """Release connections."""
        self._pool.clear()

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
