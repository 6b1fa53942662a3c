"""An alert: condition, severity, summary, command and runbook."""

import functools
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Final, ParamSpec, TypeVar

from components.manifests.metadata import Manifest
from components.manifests.observability.promql import Scope

CRITICAL: Final = "critical"
"""Users are affected now. The alert pages the person on call."""

WARNING: Final = "warning"
"""Few users are affected, or will be. The alert is for working hours."""

NAME: Final = "{{ or $labels.name $labels.function }}"
"""The function that an alert is about."""
GET: Final = "kn-lambda {{ if $labels.name }}describe {{ $labels.name }}{{ else }}ls{{ end }}"
"""The command that diagnoses that function."""
_CONSOLE_PAGE: Final = "{{ with $labels.name }}functions/{{ . }}{{ else }}platform{{ end }}"
_P = ParamSpec("_P")
_T = TypeVar("_T")


def as_list(generator: Callable[_P, Iterator[_T]]) -> Callable[_P, list[_T]]:
    """Make a generator return a list, which external callers can extend and read repeatedly."""

    @functools.wraps(generator)
    def wrapper(*arguments: _P.args, **kwargs: _P.kwargs) -> list[_T]:
        return list(generator(*arguments, **kwargs))

    return wrapper


@dataclass(frozen=True, kw_only=True)
class Alert:
    """An alert of an environment. Its name is the heading of its runbook."""

    name: str
    when: str
    """PromQL condition: a result means that the alert is active."""
    lasts: str
    """Minimum duration before the alert fires, as a Prometheus duration."""
    severity: str = WARNING
    summary: str
    """Description of the problem. It may use Prometheus templates."""
    command: str = ""
    """The first command to run. It is read-only and works when pasted unchanged."""

    def rule(self, scope: Scope) -> Manifest:
        """Return the rule in prometheus-operator's form."""
        return {
            "alert": self.name,
            "expr": _add_routing_labels(self.when) if NAME in self.summary else self.when,
            "for": self.lasts,
            "labels": {
                "severity": self.severity,
                "platform": "knative-lambda",
                "environment": scope.environment,
                "namespace": scope.namespace,  # kube-prometheus-stack groups and inhibits by it.
            },
            "annotations": {
                # Include the command in the summary, because pagers show little else.
                "summary": f"{self.summary} Next: {self.command}" if self.command else self.summary,
                "runbook_url": f"{scope.runbook}#{self.name.lower()}",
                **({"console_url": f"{scope.console_url}/{_CONSOLE_PAGE}"} if scope.console_url else {}),
            },
        }


def _add_routing_labels(query: str) -> str:
    """Add `tenant` and `stage` to the series that have a `name`, such as `acme..staging/api`.

    Label templates cannot do that: if one expands to nothing, the series `ALERTS` gets its source text.
    """
    query = f'label_replace({query}, "tenant", "$1", "name", "(.+?)([.][.]|/).*")'
    query = f'label_replace({query}, "stage", "production", "name", ".+")'
    return f'label_replace({query}, "stage", "$1", "name", "[^/]+[.][.]([^/]+)/.*")'
