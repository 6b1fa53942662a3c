"""Waits for a build and for the rollout of its revision."""

import contextlib
import time
from collections.abc import Iterator

from automation.api_types.functions import FunctionJson
from automation.api_types.plans import ReplyJson
from automation.api_types.rollouts import ReplayTestJson, VerdictJson
from kn_lambda.api.client import Service
from kn_lambda.api.responses import Response
from kn_lambda.api.transport import RECORD_ONLY, function_path
from kn_lambda.errors import CommandError, Exit
from kn_lambda.terminal.flags import parse_duration
from kn_lambda.terminal.output import Output
from kn_lambda.views import conditions
from kn_lambda.views.run_formatting import format_examples


def deadline(text: str) -> float:
    """Convert a timeout to a deadline on the monotonic clock."""
    return time.monotonic() + parse_duration(text)


def identify_change(reply: ReplyJson) -> tuple[int | None, str, str]:
    """Return the revision, the build and the replay test that a reply announces."""
    # A build ID does not identify a revision: a restored or promoted revision may have the same build.
    build = "" if "revision" in reply or reply["status"] == "skipped" else reply.get("build_id", "")
    return reply.get("revision"), build, reply.get("trial_id", "")


def wait(
    service: Service,
    name: str,
    revision: int | None,
    deadline: float,
    output: Output,
    build: str = "",
    replay_test_id: str = "",
    *,
    turn: bool = False,
) -> FunctionJson:
    """Wait until a revision receives its share of traffic, and return the function.

    The revision is identified by its number, its build or its replay test. If `turn` is true, wait only until
    the build leaves the queue.

    Raises CommandError on timeout, or if the revision fails, is blocked by its replay test, or is superseded.
    """
    from automation.functions.conditions import Level, Reason
    from automation.functions.status import deployment_outcome, matching_replay_test

    path = function_path(name)
    previous: Response | None = None
    last_line, has_verdict = "", False
    while True:
        remaining = deadline - time.monotonic()
        if remaining <= 0:
            raise CommandError(
                f"{name} is not ready yet; the deployment continues", Exit.LATE, f"describe {name} --watch"
            )
        response = (
            service.wait_for_change(path, previous, min(30, int(remaining) + 1), RECORD_ONLY)
            if previous
            else service.request("GET", path, query=RECORD_ONLY)
        )
        if response.status == 304:
            continue
        previous = response if "etag" in response.headers else None
        function = response.parse(FunctionJson)
        condition, replay_test = (
            deployment_outcome(function, revision, build, replay_test_id),
            matching_replay_test(function, build, replay_test_id),
        )
        if replay_test and (verdict := replay_test.get("verdict")) and not (has_verdict or turn):
            has_verdict = True
            _print_verdict(service, name, replay_test["id"], verdict, output)
        is_queued = function["build"] and function["build"].get("status") == "queued"
        if condition is None or (turn and not is_queued):
            return function
        if condition.reason is Reason.TRIED:
            remedies = "".join(
                f"\n  to {remedy.label.lower()}: kn-lambda {remedy.command}" for remedy in condition.remedies
            )
            raise CommandError(
                f"nothing was rolled out; {condition.note.lower().removesuffix('.')}{remedies}", Exit.WAITS
            )
        if condition.level is not Level.WAITS:
            failed = condition.as_json()
            hint = next(iter(conditions.remedy_commands([failed])), "")
            lines = "\n".join((*conditions.format_lines(failed), condition.advice)).rstrip()
            raise CommandError(f"{name}: {lines}", Exit.FAILED, hint)
        if (condition.cause or condition.reason is Reason.TRYING) and condition.line != last_line:
            last_line = condition.line
            output.info(
                f"  {last_line}" + (f"; {condition.note.lower().removesuffix('.')}" if condition.note else "")
            )
            if condition.reason is Reason.STARTING:
                conditions.print_next_commands(conditions.remedy_commands([condition.as_json()]), output)
        if not previous:  # The control plane does not support long polling.
            time.sleep(0.3)


def _print_verdict(
    service: Service, name: str, replay_test_id: str, verdict: VerdictJson, output: Output
) -> None:
    output.info(verdict["text"])
    details = service.get_as(ReplayTestJson, function_path(name, "trial"))
    for line in format_examples(details["calls"] if details["id"] == replay_test_id else ()):
        output.info(line)


@contextlib.contextmanager
def explain_interrupt(name: str, build: str = "") -> Iterator[None]:
    """On Ctrl-C, explain that the deployment continues and how to follow it."""
    try:
        yield
    except KeyboardInterrupt:
        cancel_hint = f"\n  to cancel it: kn-lambda build cancel {build}" if build else ""
        raise KeyboardInterrupt(
            f"the deployment of {name} continues\n  to follow it: kn-lambda describe {name} "
            f"--watch{cancel_hint}"
        ) from None


def report(name: str, function: FunctionJson, output: Output, seconds: float, sample: str = "'{}'") -> None:
    """Print the newest revision's traffic share, the elapsed time and the next step.

    `sample` is shell-quoted data for a first invocation.
    """
    from automation.events.configuration_summary import describe_authentication, describe_handler, is_web
    from automation.functions.conditions import ADDRESS_REASONS
    from automation.functions.texts import describe_rollout_traffic

    if function.get("suspended"):
        output.info(
            f"revision {function['revision']} of {name} is ready, but gets no traffic until it is resumed"
        )
        return
    output.info(
        f"revision {function['revision']} of {name} is ready: it "
        f"{describe_rollout_traffic(function['rollout'])} ({seconds:.1f} s)"
    )
    if function["revisions"] and (runtime := function["revisions"][0].get("runtime")):
        output.info(f"  its runtime is {runtime}")
    current = function["status"]["conditions"]
    promotions = (condition for condition in current if condition["reason"] == "PromotionNeeded")
    commands, url = (
        conditions.remedy_commands(promotions)[:1],
        function.get("public_url") or function.get("url"),
    )
    if not commands and url and is_web(newest := function["revisions"][0]):
        origin_note = ", from inside the cluster" if ".svc" in url else ""
        output.info(f"  it is {describe_handler(newest)}")
        public, token = newest["configuration"].get("public"), ""
        if public is not None and "public_url" in function:
            # The field is missing if the control plane could not read the DomainMapping.
            is_unchecked = url.startswith("https:") and "address_problem" not in function
            certificate_note = (
                "; a new address may still be waiting for its certificate" if is_unchecked else ""
            )
            output.info(f"  it is public, {describe_authentication(public)}{certificate_note}")
            token = (
                f' -H "Authorization: Bearer ${token_variable}"'
                if (token_variable := public["token_from"])
                else ""
            )
        if pending := [condition for condition in current if condition["reason"] in ADDRESS_REASONS]:
            output.info(f"  {pending[0]['line']}")
            conditions.print_next_commands(conditions.remedy_commands(pending), output)
        else:
            output.info(f"  next{origin_note}: curl -i{token} {url}/")
    else:
        conditions.print_next_commands(commands or [f"invoke {name} {sample}"], output)
