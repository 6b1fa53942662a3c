"""Cases of alerts: each fires beyond its limit, at the promised minute, and is silent within it.

They are tried with promtool, and have the promised values, not the rules' own:

    alert     its name
    severity  which of several of one name; left out where there is one
    case      what is going on
    series    by series: its values, a minute (or `interval`) each, in promtool's notation; a series with
              `1..3` in its name stands for three. `(4|5)`: only with the last value it fires
    at        the first minute at which it fires; if it is silent, it is so then and at twice the time
    ends      the first minute at which it no longer fires; may be left out
    fires     the texts of the alerts that fire; an empty list: silent
    next      the command at the end of their texts; may be left out
    labels    of those alerts, besides what all have
"""

import re
import string
from typing import Any

import yaml

from components.manifests.observability.alert import Alert
from components.manifests.observability.prometheus_rules import alerts, groups
from tests.components.examples import SCOPE

PLACES = {
    "ours": 'namespace="knative-lambda-dev"',
    "service": 'namespace="knative-lambda-dev",job="knative-lambda-builder"',
    "rabbitmq": 'namespace="rabbitmq-dev"',
    "ab": 'function="lambda-a-b",name="a/b"',
    "dead_letters": 'namespace="knative-lambda-dev",job="knative-lambda-dlq-handler"',
}
"""What `$name` stands for in the cases' series."""
SEVERITIES = {(alert.name, alert.severity) for alert in alerts(SCOPE)}


def cases(text: str) -> list[dict[str, Any]]:
    """Return the cases of a text; values as they are written, `0x10` is no number here."""
    found = yaml.load(text, yaml.BaseLoader)
    return [{"severity": severity(case), **side} for case in found for side in sides(case)]


def id_of(case: dict[str, Any]) -> str:
    """Return what a case is called in pytest's output."""
    return f"{case['alert']}: {case['case']}"


def ends(cases: list[dict[str, Any]]) -> dict[tuple[str, str], set[bool]]:
    """Return whether an alert fires in some case, and is silent in another, by its name and severity."""
    found: dict[tuple[str, str], set[bool]] = {}
    for case in cases:
        found.setdefault((case["alert"], case["severity"]), set()).add(bool(case["fires"]))
    return found


def both_ends(alerts: list[Alert]) -> dict[tuple[str, str], set[bool]]:
    """Return what `ends` has to return of the cases for these alerts."""
    return {(alert.name, alert.severity): {True, False} for alert in alerts}


def sides(case: dict[str, Any]) -> list[dict[str, Any]]:
    """Return a case for each of its alternative values: within the limit, and beyond it."""
    *within, beyond = range(max((values.count("|") for values in case["series"].values()), default=0) + 1)
    silent = {"case": f"not quite: {case['case']}", "fires": []}
    return [
        *({**case, **silent, "series": chosen(case, number)} for number in within),
        {**case, "series": chosen(case, beyond)},
    ]


def chosen(case: dict[str, Any], number: int) -> dict[str, str]:
    """Return a case's series with one of the alternatives."""
    return {
        series: re.sub(r"\((.*?)\)", lambda found: found[1].split("|")[number], values)
        for series, values in case["series"].items()
    }


def severity(case: dict[str, Any]) -> str:
    """Return the severity of a case's alert, which goes without saying where there is but one."""
    levels = {level for name, level in SEVERITIES if name == case["alert"]}
    return str(case.get("severity") or next(iter(levels), ""))


def rules_of(case: dict[str, Any]) -> list[dict[str, Any]]:
    """Return the rule of a case's alert after those that record what it asks for.

    promtool tells alerts of one name apart by nothing, and runs through days the faster the fewer rules.
    """
    recorded, watched = (group["rules"] for group in groups(SCOPE))
    wanted = (case["alert"], case["severity"])
    (alert,) = (rule for rule in watched if (rule["alert"], rule["labels"]["severity"]) == wanted)
    text = alert["annotations"]["summary"]
    alert["annotations"] = {"summary": text if "next" in case else text.partition(" Next: ")[0]}
    slo = [rule for rule in recorded if f'slo="{rule.get("labels", {}).get("slo")}"' in alert["expr"]]
    calls = [rule for rule in recorded if any(rule["record"] in user["expr"] for user in [alert, *slo])]
    return [*(rule for rule in calls if rule not in slo), *slo, alert]


def promtools(case: dict[str, Any]) -> dict[str, Any]:
    """Return a case as promtool takes it."""
    return {
        "name": case["case"],
        "interval": case.get("interval", "1m"),
        "input_series": [
            {"series": string.Template(each).substitute(PLACES), "values": values}
            for series, values in case["series"].items()
            for each in expanded(series)
        ],
        "alert_rule_test": [
            {
                "alertname": case["alert"],
                "eval_time": f"{minute}m",
                "exp_alerts": [expected(case, text) for text in texts],
            }
            for minute, texts in looks(case).items()
        ],
    }


def looks(case: dict[str, Any]) -> dict[int, list[str]]:
    """Return the texts of the alerts that fire, by minute."""
    times = {key: int(case[key].removesuffix("m")) for key in ("interval", "at", "ends") if key in case}
    step, at, fires = times.get("interval", 1), times["at"], case["fires"]
    if not fires:
        return {at: [], 2 * at: []}
    end = {times["ends"] - step: fires, times["ends"]: []} if "ends" in times else {}
    return {at - step: [], at: fires, **end}


def expanded(series: str) -> list[str]:
    """Return a series for each number of a range in its name; itself if there is none."""
    found = re.search(r"(\d+)\.\.(\d+)", series)
    if not found:
        return [series]
    numbers = range(int(found[1]), int(found[2]) + 1)
    return [series[: found.start()] + str(number) + series[found.end() :] for number in numbers]


def expected(case: dict[str, Any], text: str) -> dict[str, Any]:
    """Return an alert that is to fire."""
    everywhere = {"severity": case["severity"], "platform": "knative-lambda", "environment": "dev"}
    text += f" Next: {case['next']}" if "next" in case else ""
    return {"exp_labels": {**everywhere, **case.get("labels", {})}, "exp_annotations": {"summary": text}}
