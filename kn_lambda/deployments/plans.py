"""Sends events that change a function, and prints their plans and replies."""

import shutil
import textwrap
from argparse import Namespace
from collections.abc import Iterator
from typing import Any, Final

from automation.api_types.plans import Effect, ReplyJson
from kn_lambda.api.client import Service
from kn_lambda.config.local_platforms import LOCAL, REVIEWER
from kn_lambda.errors import Exit
from kn_lambda.terminal.function_labels import label_functions
from kn_lambda.terminal.output import Output

_LABELS: Final = {"rights": "permissions", "calls": "invocations", "back to": "rollback"}
"""Display labels for plan lines, where they differ from the `about` value in JSON output."""
_MIN_WIDTH: Final = 40
"""Minimum text width, even on a narrower terminal."""


def send_change(service: Service, kind: str, data: Any, args: Namespace, name: str = "") -> ReplyJson:
    """Send a command and return its reply, or its plan with `--dry-run`. Raises CommandError."""
    payload = data if not args.reason else {**data, "reason": args.reason}
    response = service.send_command(kind, name, payload, id=args.id, dryrun=args.plan, planid=args.plan_id)
    return response.parse(ReplyJson)


def find_effect(plan: ReplyJson) -> Effect:
    """Return what a planned event changes. The plan of an event for no function does not say."""
    return plan.get("effect", "none")


def list_undone_upgrades(plan: ReplyJson) -> list[str]:
    """Return a plan's warnings about the upgrades that a promotion undoes."""
    return [line["text"] for line in plan.get("summary", ()) if line["about"] == "upgrade"]


def notes_of(reply: ReplyJson) -> list[str]:
    """Return a reply's notes. They include the lines about events, unless a plan shows those."""
    events = () if reply["status"] in ("planned", "parked") else reply.get("events", ())
    # A plan has the notes on the code, and its predicted reply has those on the settings.
    notes = dict.fromkeys((*(reply.get("reply") or reply).get("notes", ()), *reply.get("notes", ())))
    return [*notes, *events]


def print_reply(reply: ReplyJson, output: Output, names: list[str], service: Service | None = None) -> Exit:
    """Print the reply to a change, and return the exit status."""
    for note in notes_of(reply):
        output.info(note)
    if reply["status"] == "planned":
        show_plan(reply, output)
        if gates := reply.get("gates"):
            output.info(f"this change requires approval ({', '.join(gates)})")
        if find_effect(reply) == "function":
            output.info("  nothing was changed; to see every object and changed line of code: -o json")
            output.info(f"  to apply exactly this plan: --plan-id {reply['plan_id']}")
        if reply.get("can_be_tried") and all(line["about"] != "calls" for line in reply["summary"]):
            output.info("  to run a replay test on recent invocations first: --replay-test")
        return Exit.DONE
    if reply["status"] == "parked":
        show_plan(reply, output)
        output.info(f"pending approval ({', '.join(reply['gates'])})")
        output.info(
            f"  next, as a different user: kn-lambda approve {reply['plan_id']}{other_user_flag(service)}"
        )
        return Exit.WAITS
    output.result(reply, label_functions(reply["message"]), names)
    return Exit.DONE


def other_user_flag(service: Service | None) -> str:
    """Return the flag that switches to a second user. Only the local platform has one."""
    if service is None or "api" not in service.settings.cluster:
        return ""
    return f" --context {LOCAL if service.settings.context == REVIEWER else REVIEWER}"


def show_plan(plan: ReplyJson, output: Output) -> None:
    """Print a plan. The JSON format also has each object's properties and the changed code."""
    output.result(plan, "\n".join(_format_plan(plan, output)), [str(plan["plan_id"])])


def _format_plan(plan: ReplyJson, output: Output) -> Iterator[str]:
    summary = plan.get("summary")
    if summary is None:  # The event changes no function.
        yield label_functions(plan["message"])
        return
    if not summary:
        yield f"nothing would change: {(plan.get('reply') or plan)['message']}"
    labels = [_LABELS.get(line["about"], line["about"]) for line in summary]
    margin = max(map(len, labels), default=0) + 2
    width = max(shutil.get_terminal_size().columns - margin, _MIN_WIDTH)
    previous_label = ""
    for label, line in zip(labels, summary, strict=True):
        title, previous_label = label if label != previous_label else "", label
        text = label_functions(line["text"])
        # Lines in files and pipes are not wrapped, so that they can be searched.
        parts = textwrap.wrap(text, width, break_on_hyphens=False) if output.out.isatty() else [text]
        for part in parts:
            colored = output.colorize("yellow", part, output.out) if line["attention"] else part
            yield title.ljust(margin) + colored
            title = ""
