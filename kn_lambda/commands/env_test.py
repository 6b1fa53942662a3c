"""`env test`: runs the phases of a smoke test, and reports the first that fails."""

import time
from argparse import Namespace
from collections.abc import Callable
from dataclasses import asdict, dataclass

from kn_lambda.api.connection import connect_service
from kn_lambda.api.targets import announce_targets
from kn_lambda.commands.smoke_test import NotVerified, SmokeTest
from kn_lambda.errors import CommandError, Exit
from kn_lambda.terminal.flags import parse_duration
from kn_lambda.terminal.output import TABLE, Output


@dataclass(frozen=True)
class PhaseResult:
    """The result of one phase. The field names are those of the JSON output."""

    phase: str
    ok: bool | None
    """None is a note, which is neither a success nor a failure."""
    seconds: float
    details: str


class _Report:
    """Runs phases, and prints the result of each."""

    def __init__(self, output: Output) -> None:
        self._output = output
        self.results: list[PhaseResult] = []
        self.errors: dict[str, CommandError] = {}
        """The errors of the failed phases, by phase."""

    def run(self, phase: str, action: Callable[[], str]) -> bool:
        """Run a phase, and return False if it failed. A phase that had nothing to verify is not listed."""
        started_at = time.monotonic()
        ok: bool | None = True
        try:
            if not (details := action()):
                return True
        except NotVerified as note:
            ok, details = None, f"{note.message}; {note.remedy}"
        except CommandError as error:
            ok, details, self.errors[phase] = False, error.message, error
        result = PhaseResult(phase, ok, round(time.monotonic() - started_at, 1), details)
        self.results.append(result)
        if self._output.format == TABLE:
            label = self._output.format_status(ok)
            summary = "" if ok is False else f"  {details}"  # The error follows on standard error.
            self._output.line(None, f"{label}  {phase:<7} {result.seconds:>5.1f} s{summary}")
        return ok is not False


def run_smoke_test(args: Namespace, output: Output) -> int:
    """Run the phases up to the first failure. Delete the function in any case, unless it is to be kept."""
    parse_duration(args.timeout)
    report = _Report(output)
    with connect_service(args) as service:
        test = SmokeTest(service, args.third_party, args.timeout, output)
        announce_targets(service, args, [test.name])
        phases = {"connect": test.connect, "plan": test.plan}
        if not args.plan:
            phases |= {
                "deploy": test.deploy,
                "invoke": test.invoke,
                "event": test.send_event,
                "logs": test.read_log,
                "network": test.check_isolation,
            }
        try:
            for phase, action in phases.items():
                if not report.run(phase, action):
                    break
        except KeyboardInterrupt:
            raise KeyboardInterrupt("the test was interrupted") from None
        finally:
            is_deleted = _clean_up(test, report, output, keep=args.keep)
    failed = list(report.errors)
    output.result([asdict(result) for result in report.results], "", failed)
    for phase, error in report.errors.items():
        if is_deleted and test.name in error.hint:
            error.hint = "to inspect the function, run the test again with --keep"
        output.error(error, f"phase {phase}")
    if "connect" in report.errors:
        return report.errors["connect"].status
    return Exit.FAILED if failed else Exit.DONE


def _clean_up(test: SmokeTest, report: _Report, output: Output, *, keep: bool) -> bool:
    """Delete the function, or say how to. Return whether it was deleted."""
    if not test.may_exist:
        return False
    is_deleted = False
    try:
        is_deleted = not keep and report.run("delete", test.delete)
    finally:
        if not is_deleted:
            output.warn(f"{test.name} was not deleted; to delete it: kn-lambda delete {test.name}")
    return is_deleted
