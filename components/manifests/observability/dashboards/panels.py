"""Renders Grafana panels and dashboards as JSON, independently of specific metrics.

The JSON is Grafana's dashboard model, schema version 39 (Grafana 11). Later versions migrate it on load.
Panels are laid out from left to right by width, so they need no explicit positions. This module has no side
effects.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import count
from typing import Any, Final, Literal

from components.manifests.metadata import Manifest

SCHEMA_VERSION: Final = 39
COLUMNS: Final = 24
"""Width of Grafana's grid."""

HEIGHTS: Final = {"stat": 4, "timeseries": 8, "bargauge": 8, "table": 6, "logs": 10}
"""Height by kind of panel, in grid units."""

Kind = Literal["stat", "timeseries", "bargauge", "table", "logs"]

PROMETHEUS: Final = "prometheus"
LOKI: Final = "loki"
DATASOURCES: Final = {PROMETHEUS: "${datasource}", LOKI: "${loki}"}
"""Variables for data sources. Users select the data source in the dashboard."""

GREEN_TO_RED: Final = ("green", "orange", "red")

_LABELS_ONLY: Final = {"id": "organize", "options": {"excludeByName": {"Time": True, "Value": True}}}
"""Transformation that hides the time and value columns, so that a table shows only labels."""
_DASHBOARD_LINKS: Final = {
    "title": "Knative Lambda",
    "type": "dashboards",
    "asDropdown": True,
    "includeVars": True,
    "keepTime": True,
    "targetBlank": False,
    "icon": "external link",
    "tooltip": "",
    "url": "",
}
"""The menu with links to the dashboards of the same tags, which keep the selected time range."""


@dataclass(frozen=True)
class Query:
    """A query with the legend of its series. `legend` may contain `{{label}}`."""

    expr: str
    legend: str = ""


@dataclass(frozen=True, kw_only=True)
class Panel:
    """A panel."""

    title: str
    queries: tuple[Query, ...]
    unit: str = "short"
    """Grafana unit ID, such as short, s, percentunit, reqps, bytes or currencyUSD."""
    kind: Kind = "timeseries"
    width: int = 8
    description: str = ""
    steps: tuple[float, ...] = ()
    """Thresholds for orange and red. A single threshold means red."""
    good_above: bool = False
    """Whether high values are good. The colours are then reversed."""
    stacked: bool = False
    source: str = PROMETHEUS
    link: str = ""
    """URL that a series links to. It may contain `${__field.labels.NAME}`."""


def graph(title: str, queries: Mapping[str, str], description: str = "", **options: Any) -> Panel:
    """Return a panel. `queries` maps each legend to its query."""
    targets = tuple(Query(expr, legend) for legend, expr in queries.items())
    return Panel(title=title, queries=targets, description=description, **options)


def rates(title: str, queries: Mapping[str, str], description: str = "", **options: Any) -> Panel:
    """Return a stacked panel of per-second rates."""
    return graph(title, queries, description, unit="reqps", stacked=True, **options)


def stat(title: str, expr: str, description: str = "", **options: Any) -> Panel:
    """Return a panel of one number."""
    return graph(title, {"": expr}, description, kind="stat", **options)


@dataclass(frozen=True)
class Row:
    """A heading with its panels."""

    title: str
    panels: Iterable[Panel]

    def __post_init__(self) -> None:
        object.__setattr__(self, "panels", tuple(self.panels))


@dataclass(frozen=True, kw_only=True)
class Dashboard:
    """A dashboard of an environment."""

    key: str
    """Key of the dashboard, part of its uid."""
    title: str
    rows: tuple[Row, ...]
    inputs: dict[str, tuple[str, str]] = field(default_factory=dict)
    """Dashboard variables that users can adjust, mapped to their label and default value."""
    selectors: dict[str, tuple[str, str]] = field(default_factory=dict)
    """Drop-down variables, mapped to their query and to the pattern that extracts an option."""


def dashboard(environment: str, definition: Dashboard) -> Manifest:
    """Return Grafana's dashboard model."""
    panels = list(_layout_panels(definition.rows))
    uses_loki = any(panel.get("datasource", {}).get("type") == LOKI for panel in panels)
    sources = [PROMETHEUS, *([LOKI] if uses_loki else [])]
    tags = ["knative-lambda", environment]
    return {
        "uid": uid(environment, definition),
        "title": f"Knative Lambda / {environment} / {definition.title}",
        "tags": tags,
        "schemaVersion": SCHEMA_VERSION,
        "version": 1,
        "editable": False,
        "refresh": "1m",
        "time": {"from": "now-6h", "to": "now"},
        "timezone": "browser",
        "graphTooltip": 1,
        "links": [{**_DASHBOARD_LINKS, "tags": tags}],
        "annotations": {"list": []},
        "templating": {
            "list": [
                *map(_datasource, sources),
                *_inputs(definition.inputs),
                *_selectors(definition.selectors),
            ]
        },
        "panels": panels,
    }


def uid(environment: str, definition: Dashboard) -> str:
    """Return the dashboard's uid, at most 40 characters."""
    return f"knative-lambda-{environment}-{definition.key}"


def _datasource(kind: str) -> Manifest:
    name = DATASOURCES[kind].strip("${}")
    return {
        "name": name,
        "label": kind.capitalize(),
        "type": "datasource",
        "query": kind,
        "hide": 0,
        "includeAll": False,
        "multi": False,
        "options": [],
        "refresh": 1,
        "regex": "",
    }


def _inputs(inputs: dict[str, tuple[str, str]]) -> list[Manifest]:
    return [
        {
            "name": name,
            "label": label,
            "type": "textbox",
            "query": value,
            "current": {"selected": True, "text": value, "value": value},
            "hide": 0,
            "options": [{"selected": True, "text": value, "value": value}],
        }
        for name, (label, value) in inputs.items()
    ]


def _selectors(selectors: dict[str, tuple[str, str]]) -> list[Manifest]:
    return [
        {
            "name": name,
            "label": name.capitalize(),
            "type": "query",
            "datasource": {"type": PROMETHEUS, "uid": DATASOURCES[PROMETHEUS]},
            "query": query,
            "regex": f"/{pattern}/",
            "includeAll": True,
            "allValue": ".*",
            "current": {"selected": True, "text": "All", "value": "$__all"},
            "refresh": 2,  # when the time range changes
            "sort": 1,
        }
        for name, (query, pattern) in selectors.items()
    ]


def _layout_panels(rows: Sequence[Row]) -> Iterator[Manifest]:
    """Yield the panels with their grid positions, from top to bottom."""
    ids, top = count(1), 0
    for row in rows:
        heading = {"type": "row", "title": row.title, "collapsed": False, "panels": []}
        yield {"id": next(ids), "gridPos": {"x": 0, "y": top, "w": COLUMNS, "h": 1}, **heading}
        top += 1
        left = tallest = 0
        for panel in row.panels:
            if left + panel.width > COLUMNS:
                left, top, tallest = 0, top + tallest, 0
            height = HEIGHTS[panel.kind]
            position = {"x": left, "y": top, "w": panel.width, "h": height}
            yield {"id": next(ids), "gridPos": position, **_panel(panel)}
            left, tallest = left + panel.width, max(tallest, height)
        top += tallest


def _panel(panel: Panel) -> Manifest:
    base: Manifest = {"title": panel.title, "type": panel.kind, "description": panel.description}
    named = zip(panel.queries, "ABCDEFGHIJKLMNOP", strict=False)
    source = {"type": panel.source, "uid": DATASOURCES[panel.source]}
    return {
        **base,
        "datasource": source,
        "targets": [_target(panel, source, query, name) for query, name in named],
        "options": _options(panel),
        **({} if panel.kind == "logs" else {"fieldConfig": _field_config(panel)}),
        **({"transformations": [_LABELS_ONLY]} if panel.kind == "table" else {}),
    }


def _target(panel: Panel, source: Manifest, query: Query, name: str) -> Manifest:
    target: Manifest = {"refId": name, "datasource": source, "expr": query.expr}
    if panel.source == LOKI:
        return {**target, "queryType": "range"}
    is_instant = panel.kind != "timeseries"  # A range would show the last value from before an outage.
    shape = {
        "format": "table" if panel.kind == "table" else "time_series",
        "instant": is_instant,
        "range": not is_instant,
    }
    return {**target, "legendFormat": query.legend or "__auto", **shape}


def _field_config(panel: Panel) -> Manifest:
    defaults: Manifest = {
        "unit": panel.unit,
        "min": 0 if not panel.good_above else None,
        "color": {"mode": "thresholds" if panel.steps and panel.kind != "timeseries" else "palette-classic"},
        "thresholds": {"mode": "absolute", "steps": _steps(panel)},
        "custom": _drawing(panel),
        "links": [{"title": "Open in the console", "url": panel.link}] if panel.link else None,
    }
    return {"defaults": {key: value for key, value in defaults.items() if value is not None}, "overrides": []}


def _steps(panel: Panel) -> list[Manifest]:
    colours = GREEN_TO_RED if len(panel.steps) > 1 else GREEN_TO_RED[::2]
    ordered = colours[::-1] if panel.good_above else colours
    bounds: tuple[float | None, ...] = (None, *panel.steps)
    return [{"color": colour, "value": bound} for colour, bound in zip(ordered, bounds, strict=False)]


def _drawing(panel: Panel) -> Manifest | None:
    if panel.kind != "timeseries":
        return None
    lines = {"mode": "dashed" if panel.steps else "off"}
    stacking = {"group": "A", "mode": "normal" if panel.stacked else "none"}
    return {
        "drawStyle": "line",
        "lineWidth": 1,
        "fillOpacity": 30 if panel.stacked else 10,
        "showPoints": "never",
        "spanNulls": False,
        "stacking": stacking,
        "thresholdsStyle": lines,
    }


def _options(panel: Panel) -> dict[str, Any]:
    last = {"calcs": ["lastNotNull"], "fields": "", "values": False}
    options: dict[str, dict[str, Any]] = {
        "stat": {"reduceOptions": last, "colorMode": "value", "graphMode": "none", "textMode": "auto"},
        "bargauge": {"reduceOptions": last, "displayMode": "gradient", "orientation": "horizontal"},
        "timeseries": {
            "legend": {"displayMode": "list", "placement": "bottom", "showLegend": True, "calcs": []},
            "tooltip": {"mode": "multi", "sort": "desc"},
        },
        "table": {"showHeader": True},
        "logs": {
            "showTime": True,
            "wrapLogMessage": True,
            "enableLogDetails": True,
            "sortOrder": "Descending",
            "dedupStrategy": "none",
            "prettifyLogMessage": False,
            "showLabels": False,
            "showCommonLabels": False,
        },
    }
    return options[panel.kind]
