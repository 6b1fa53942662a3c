"""Summarizes the JUnit reports of a CI run, and decides whether the run passed.

The run fails if a test failed, if a test was skipped for a reason that is not allowed, if a report is
missing or has no test that passed, or if the reports have fewer or more tests than the run's tier.
"""

import argparse
import sys
import xml.etree.ElementTree as ET
from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from pathlib import Path


@dataclass
class Results:
    """The outcomes of the tests in one or more reports."""

    total: int = 0
    passed: int = 0
    failed: list[str] = field(default_factory=list)
    """Names of the tests that failed, and problems of whole reports."""
    skipped: Counter[str] = field(default_factory=Counter)
    """Number of skipped tests by reason. A test that fails as expected counts as skipped."""

    def add_report(self, path: Path, *, may_skip_all: bool = False) -> None:
        """Count the tests of one report."""
        try:
            cases = ET.parse(path).getroot().iterfind(".//testcase[@name]")  # an interrupted test has none
        except (OSError, ET.ParseError) as error:
            self.failed.append(f"{path.stem} wrote no complete report: {error}")
            return
        # A test has two entries if it fails and its teardown fails too.
        outcomes: dict[str, list[ET.Element]] = {}
        for case in cases:
            outcomes.setdefault(f"{case.get('classname')}::{case.get('name')}", []).extend(case)
        self.total += len(outcomes)
        passed_before = self.passed
        for name, elements in outcomes.items():
            by_tag = {element.tag: element for element in elements}
            if by_tag.keys() & {"failure", "error"}:
                self.failed.append(name)
            elif "skipped" in by_tag:
                self.skipped[" ".join(by_tag["skipped"].get("message", "").split())] += 1
            else:
                self.passed += 1
        if self.passed == passed_before and not may_skip_all:
            self.failed.append(f"no test passed in {path.stem}")


def summarize(results: Results, allowed_skips: Collection[str]) -> tuple[list[str], bool]:
    """Return the summary's lines and whether the run passed. Skips that are not allowed count as failures."""
    lines, failed, skipped = [], len(results.failed), 0
    for reason, count in results.skipped.most_common():
        if reason in allowed_skips:
            lines.insert(0, f"{count} skipped: {reason}")
            skipped += count
        else:
            lines.append(f"failed: {count} skipped for a reason that .ci/run does not allow: {reason}")
            failed += count
    lines += [f"failed: {name}" for name in results.failed]
    return [*lines, f"{results.passed} passed, {failed} failed, {skipped} skipped"], not failed


def main(arguments: Sequence[str]) -> int:
    """Print the summary and return the exit status."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("reports", nargs="*", type=Path, help="the JUnit report of each test target")
    parser.add_argument("--allow-skip", action="append", default=[], metavar="REASON")
    parser.add_argument("--failed-step", action="append", default=[], metavar="STEP")
    parser.add_argument("--may-skip-all", metavar="TARGET", help="a target in which no test has to pass")
    parser.add_argument("--collected", type=int, metavar="COUNT", help="the number of tests in the tier")
    options = parser.parse_args(arguments)
    results = Results(failed=options.failed_step)
    for report in options.reports:
        results.add_report(report, may_skip_all=report.stem == options.may_skip_all)
    if options.collected not in (None, results.total):
        results.failed.append(
            f"the tier has {options.collected} tests, but {results.total} were reported; "
            "each must be in exactly one of the run's targets in .ci/run"
        )
    lines, has_passed = summarize(results, options.allow_skip)
    print("\n".join(lines))  # noqa: T201
    return 0 if has_passed else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
