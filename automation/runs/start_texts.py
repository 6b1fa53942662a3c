"""Descriptions of cold starts, shared by the CLI and the console."""

from typing import Final

from automation.api_types.runs import ColdStartsJson, RunJson, StartupJson
from automation.functions.texts import pluralize
from automation.functions.time_texts import format_duration

_MIN_IMPORTS_MS: Final = 100
"""Faster imports are not worth a change, even if they are most of the initialization."""
_NAMED_IMPORTS: Final = 3


def describe_start(run: RunJson) -> str:
    """Say whether an invocation was a cold start. The records of older images do not say."""
    if startup := run.get("startup"):
        return f"yes, waited {describe_phases(startup)}"
    return "no" if run.get("cold_start") is False else "unknown"


def format_wait(startup: StartupJson) -> str:
    """Format how long a cold start took in total."""
    return _format_ms(startup["pod_ms"] + startup["init_ms"])


def describe_phases(startup: StartupJson) -> str:
    """Describe a cold start, such as `1.4 s (1.1 s for the pod, 300 ms for initialization)`."""
    pod, init = _format_ms(startup["pod_ms"]), _format_ms(startup["init_ms"])
    return f"{format_wait(startup)} ({pod} for the pod, {init} for initialization)"


def describe_imports(startup: StartupJson | None) -> str:
    """Name the slowest imports if imports took most of the initialization. Otherwise return ""."""
    if not startup or startup["imports_ms"] < max(_MIN_IMPORTS_MS, startup["init_ms"] / 2):
        return ""
    slowest = startup["slowest_imports"][:_NAMED_IMPORTS]
    names = ", ".join(f"{package['name']} ({_format_ms(package['ms'])})" for package in slowest)
    total = f"imports took {_format_ms(startup['imports_ms'])} of the initialization"
    return f"{total}; slowest: {names}" if names else total


def describe_cold_starts(summary: ColdStartsJson | None) -> list[str]:
    """Return the lines that describe a function's cold starts. There are none without invocations."""
    if not summary or not (summary["cold"] or summary["warm"] or summary["unknown"]):
        return []
    cold, known, unknown = summary["cold"], summary["cold"] + summary["warm"], summary["unknown"]
    if not known:
        return [f"unknown for {pluralize(unknown, 'recent invocation')}; images report them after a rebuild"]
    percent = "less than 1%" if 0 < cold / known < 0.01 else f"{cold / known:.0%}"
    share = f"{cold:,} of {pluralize(known, 'recent invocation')} ({percent})"
    lines = [f"{share}; unknown for {unknown:,} more" if unknown else share]
    if median := summary["median"]:
        lines.append(f"median wait on revision {summary['median_revision']}: {describe_phases(median)}")
    return list(filter(None, [*lines, describe_imports(median)]))


def _format_ms(ms: int) -> str:
    return format_duration(ms / 1000)
