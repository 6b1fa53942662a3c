"""Reads invocation counts and history from the Prometheus HTTP API.

The history covers the last hour of one function or the last day of all functions, in one request each.

`GET /api/v1/query`: https://prometheus.io/docs/prometheus/latest/querying/api/#instant-queries
`GET /api/v1/query_range`: https://prometheus.io/docs/prometheus/latest/querying/api/#range-queries
"""

import json
import math
import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from typing import Final, NamedTuple, TypeVar

import urllib3
from urllib3.exceptions import HTTPError

from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.functions.backlog import LARGE_EVENTS
from automation.invocations.statistics import (
    HOURS,
    MINUTES,
    SLOT_SECONDS,
    DailyCounts,
    History,
    HourlyCounts,
    Points,
)
from automation.ports import Json
from automation.rollouts.rollout_watcher import InvocationCounts
from components.manifests.observability.alerts.delivery import DEPTH
from components.manifests.observability.alerts.functions import CALLS
from components.manifests.observability.promql import increase_from_zero, selector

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
    return f"sum without (name) (sum_over_time({recorded}[59m:{SLOT_SECONDS}s]))"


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
