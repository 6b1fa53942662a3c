"""Extracts selectors and label matchers from PromQL queries."""

import json
import re
from typing import Any, NamedTuple

import promql_parser

GRAFANA = {
    "$tenant": ".*",
    "$function": ".*",
    "$__rate_interval": "5m",
    "$__auto": "5m",
    "$core_hour": "1",
    "$gib_hour": "1",
}
"""Values for the variables that Grafana substitutes."""
OPERATORS = {"MatchOp.Equal": "=", "MatchOp.NotEqual": "!=", "MatchOp.Re": "=~", "MatchOp.NotRe": "!~"}


class Matcher(NamedTuple):
    label: str
    operator: str
    value: str

    def takes(self, value: str) -> bool:
        """Return whether a label value matches."""
        found = re.fullmatch(self.value, value) is not None if "~" in self.operator else value == self.value
        return found is not self.operator.startswith("!")


class Selector(NamedTuple):
    metric: str
    matchers: tuple[Matcher, ...]

    def __str__(self) -> str:
        matchers = ",".join(f"{each.label}{each.operator}{json.dumps(each.value)}" for each in self.matchers)
        return f"{self.metric}{{{matchers}}}"

    def takes(self, labels: dict[str, str]) -> bool:
        """Return whether a series with these labels matches."""
        return all(matcher.takes(labels.get(matcher.label, "")) for matcher in self.matchers)

    def value(self, label: str) -> str | None:
        """The value that a label has to have exactly, if there is one."""
        return next((m.value for m in self.matchers if (m.label, m.operator) == (label, "=")), None)


def substitute_variables(query: str) -> str:
    """Return a query with Grafana's variables substituted."""
    for variable, value in GRAFANA.items():
        query = query.replace(variable, value)
    return query


def selectors(query: str) -> list[Selector]:
    """Return a query's selectors. Raises ValueError for invalid PromQL."""
    return _collect_selectors(promql_parser.parse(substitute_variables(query)))


def _collect_selectors(node: Any) -> list[Selector]:
    if isinstance(node, promql_parser.VectorSelector):
        matchers = tuple(Matcher(m.name, OPERATORS[str(m.op)], m.value) for m in node.matchers.matchers)
        return [Selector(node.name, matchers)]
    parts = [getattr(node, name, None) for name in ("vector_selector", "expr", "lhs", "rhs", "param")]
    return [
        found for part in (*parts, *getattr(node, "args", ())) if part for found in _collect_selectors(part)
    ]


def promtool_case(
    series: dict[str, str], *expectations: tuple[str, int, dict[str, float]], interval: str = "1m"
) -> Any:
    """Return a promtool test. Each expectation is (query, minute, values by labels)."""
    return {
        "interval": interval,
        "input_series": [{"series": name, "values": values} for name, values in series.items()],
        "promql_expr_test": [
            {
                "expr": query,
                "eval_time": f"{minute}m",
                "exp_samples": [{"labels": labels, "value": value} for labels, value in samples.items()],
            }
            for query, minute, samples in expectations
        ],
    }
