"""Panels that several dashboards share: pod resource usage, pod logs and quantiles."""

from components.manifests.observability.dashboards.panels import LOKI, Panel, graph
from components.manifests.observability.logql import lines
from components.manifests.observability.promql import CONTAINERS, Scope, quantile, rate, total

NOW = "$__rate_interval"


def cores(scope: Scope, pods: str, by: str, *, width: int = 8) -> Panel:
    """Return the panel of the pods' CPU usage. `pods` is a regular expression of their names."""
    used = scope.ours("container_cpu_usage_seconds_total", f'pod=~"{pods}"', CONTAINERS)
    return graph("CPU usage (cores)", {f"{{{{{by}}}}}": rate(used, NOW, by)}, width=width)


def memory(scope: Scope, pods: str, by: str, *, width: int = 8) -> Panel:
    """Return the panel of the pods' memory usage."""
    used = scope.ours("container_memory_working_set_bytes", f'pod=~"{pods}"', CONTAINERS)
    return graph("Memory usage", {f"{{{{{by}}}}}": total(used, by)}, unit="bytes", width=width)


def quantiles(buckets: str, window: str, *levels: float) -> dict[str, str]:
    """Return queries for quantiles of a histogram, by their legends."""
    return {f"p{100 * level:g}": quantile(level, buckets, window) for level in levels}


def logs(
    scope: Scope, pods: str, subject: str, *, message: str = "msg", filters: str = ""
) -> tuple[Panel, Panel]:
    """Return panels of the pods' warnings and errors: counted by message, and line by line.

    `message` is the field of the JSON line (docs/operations/logs-and-traces.md) with the message. `filters`
    are further stages of the query.
    """
    problem_lines = f'{lines(scope.namespace, pods)}{filters} | json | level=~"warn|warning|error|critical"'
    counted = {
        f"{{{{level}}}}: {{{{{message}}}}}": total(
            f"count_over_time({problem_lines} [$__auto])", "level", message
        )
    }
    title = f"Warnings and errors from {subject}"
    return (
        graph(f"{title}, by message", counted, source=LOKI, stacked=True, width=24),
        graph(title, {"": problem_lines}, kind="logs", source=LOKI, width=24),
    )
