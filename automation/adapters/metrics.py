"""Counts of functions' calls: from Prometheus, or without it from functions' pods."""

import contextlib
import json
import math
import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple, TypeVar

import urllib3
from prometheus_client.parser import text_string_to_metric_families
from urllib3.exceptions import HTTPError

from automation.adapters.kubernetes import InCluster, translated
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
from automation.ports import Json
from automation.rollouts import Calls
from automation.settings import AutomationSettings
from components.manifests.function import METRICS_PATH, PORT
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
            raise DependencyUnavailable(f"Prometheus does not tell of {what}: {shown}") from error


class PrometheusCalls(Prometheus):
    """See CallCounts."""

    def calls(self, revision: str) -> Calls:
        asked = revision_query(self._namespace, revision)
        return self._ask("query", f"{revision}'s calls", _calls, query=asked)

    def backlog(self) -> Mapping[str, int]:
        return self._ask("query", "waiting events", _backlog, query=backlog_query(self._namespace))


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
        return self._ask("query_range", "calls", points, query=query, **times)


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

    def __init__(self, settings: AutomationSettings) -> None:
        super().__init__(settings)
        self._http = urllib3.PoolManager(timeout=urllib3.Timeout(total=POD_SECONDS), retries=False)

    def look(self) -> Iterator[Instance]:
        with translated("functions' pods cannot be listed"):
            selected = f"app.kubernetes.io/component=function,{IDENTIFIED}"
            pods = list(self._client.pages(self._pods, labels=selected))
        for pod in pods:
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
