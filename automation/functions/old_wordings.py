"""Interprets the texts that earlier releases stored in records.

Up to 0.7.0, a failure had no kind. The pending plans of 0.2.0 can quote event data.
"""

import re
from typing import Any, Final

from automation.functions import failure_kinds
from automation.functions.failure_kinds import FailureKind
from automation.functions.replay_verdicts import Verdict, summarize
from monitor.trial.comparison import DIFFERS, FAILS, UNJUDGED

_NOT_RUN: Final = re.compile("the (?:trial could not be made|replay test could not run): (.*)", re.DOTALL)
_FAILURE: Final = re.compile(
    r"(?:the revision was not ready within \d+ s: )?(?:(?P<rate>\d+ of \d+ calls failed, more than)"
    r"|(?P<probe>the image does not protect its public address)|(?P<pull>the image \S+ cannot be pulled)"
    r"|(?P<creation>the container cannot be started))?"
)
"""Only the start of a failure is the platform's own text."""
_SECTION: Final = re.compile(
    r"(\b(?:\d+|invocation|call) (?:differs? \(|fails?: |(?:is|are) (?:inconclusive|not judged): ))"
)
"""Start of a section of a verdict. Stored plans of version 0.2.0 have `call` and `not judged`."""
_SECTION_END: Final = re.compile(r"\)?(?:, and others)?(?:, |; it is slower: \d+ ms instead of \d+ ms)?\Z")


def update_wordings(record: dict[str, Any]) -> None:
    """Give a stored record the texts that this release would have written."""
    if summary := record.get("parked", {}).get("summary"):
        record["parked"]["summary"] = list(map(summarize_plan_line, summary))
    verdict = record.get("trial", {}).get("verdict", {})
    if "failure_kind" not in verdict and _NOT_RUN.match(failure := verdict.get("failure", "")):
        verdict |= {"failure": _update_failure(failure), "failure_kind": FailureKind.TEST_NOT_RUN}


def _update_failure(failure: str) -> str:
    return Verdict.not_run(match[1]).failure if (match := _NOT_RUN.match(failure)) else failure


def infer_failure_kind(failure: str) -> FailureKind:
    """Return the kind of a rollout's or deployment's failure that was stored without one."""
    start = _FAILURE.match(failure)
    assert start is not None  # the pattern also matches the empty string
    if start["rate"] or start["probe"]:
        return FailureKind.FAILED_INVOCATIONS if start["rate"] else FailureKind.UNPROTECTED
    rest = failure[start.end() :]
    if start["creation"]:
        return failure_kinds.classify_creation_error(rest)
    return (
        failure_kinds.classify_pull_error(rest)
        if start["pull"]
        else failure_kinds.classify_knative_message(rest)
    )


def summarize_plan_line(line: str) -> str:
    """Return a pending plan's line without error messages. Version 0.2.0 stored whole verdicts."""
    topic, separator, verdict = line.partition(": ")
    if topic != "calls":
        return line
    start, *sections = _SECTION.split(verdict)
    parts = [topic, separator, _update_failure(start)]
    for heading, text in zip(sections[::2], sections[1::2], strict=True):
        kind = DIFFERS if heading.endswith("(") else FAILS if " fail" in heading else UNJUDGED
        end = _SECTION_END.search(text)
        assert end is not None  # the pattern also matches the empty string
        ending = end[0] if kind == DIFFERS else end[0].removeprefix(")")
        parts += [heading, summarize(kind, text[: len(text) - len(ending)]), ending]
    return "".join(parts)
