"""Events that change a function, and their plans: what would be there once they are carried out."""

import shutil
import textwrap
from argparse import Namespace
from collections.abc import Iterator, Mapping
from typing import Any, Final

from kn_lambda.client import Service, event
from kn_lambda.errors import Exit
from kn_lambda.local_platforms import LOCAL, REVIEWER
from kn_lambda.output import Output, shown

COMMAND: Final = "io.knative.lambda.command."
_LABELS: Final = {"rights": "permissions", "calls": "invocations", "back to": "rollback"}
"""Labels of the plan lines whose `about` value in JSON output is different."""
_MIN_WIDTH: Final = 40
"""Characters of a line's text, however narrow the terminal is."""


def change(service: Service, kind: str, data: Any, given: Namespace, name: str = "") -> dict[str, Any]:
    """Send a command and return its reply, or its plan with `--plan`. Raises CommandError."""
    said = data if not given.reason else {**data, "reason": given.reason}
    sent = event(
        COMMAND + kind,
        said,
        id=given.id,
        subject=name,
        dryrun=given.plan or None,
        planid=given.plan_id or None,
    )
    return service.send(sent).json()


def told(answer: Mapping[str, Any], output: Output, names: list[str], service: Service | None = None) -> Exit:
    """Print the reply to a change, and return the exit status."""
    for note in (answer.get("reply") or answer).get("notes", ()):
        output.say(shown(note))
    if answer["status"] == "planned":
        show_plan(answer, output)
        if gates := answer.get("gates"):
            output.say(f"this change requires approval ({', '.join(gates)})")
        if answer["changes"] or answer.get("configuration"):
            output.say("  nothing was changed; to see every object and changed line of code: -o json")
            output.say(f"  to apply exactly this plan: --plan-id {answer['plan_id']}")
        if answer.get("can_be_tried") and all(line["about"] != "calls" for line in answer["summary"]):
            output.say("  to run a replay test on recent invocations first: --try")
        return Exit.DONE
    if answer["status"] == "parked":
        show_plan(answer, output)
        output.say(f"pending approval ({', '.join(answer['gates'])})")
        output.say(f"  next, as a different user: kn-lambda approve {answer['plan_id']}{as_another(service)}")
        return Exit.WAITS
    output.result(answer, shown(answer["message"]), names)
    return Exit.DONE


def as_another(service: Service | None) -> str:
    """Return the flag by which the user is a second person; only a platform on this machine has one."""
    if service is None or "api" not in service.settings.cluster:
        return ""
    return f" --context {LOCAL if service.settings.context == REVIEWER else REVIEWER}"


def show_plan(plan: Mapping[str, Any], output: Output) -> None:
    """Print a plan; as JSON it has each object's properties, and the lines of code, too."""
    output.result(plan, "\n".join(_lines(plan, output)), [str(plan["plan_id"])])


def _lines(plan: Mapping[str, Any], output: Output) -> Iterator[str]:
    found = plan.get("summary")
    if found is None:  # of a service that is older than this command line
        yield shown(plan["message"])
        return
    if not found:
        yield f"nothing would change: {shown((plan.get('reply') or plan)['message'])}"
    labels = [_LABELS.get(line["about"], line["about"]) for line in found]
    margin = max(map(len, labels), default=0) + 2
    width = max(shutil.get_terminal_size().columns - margin, _MIN_WIDTH)
    about = ""
    for label, line in zip(labels, found, strict=True):
        title, about = label if label != about else "", label
        text = shown(line["text"])
        # Lines in files and pipes stay whole, so that they can be searched.
        parts = textwrap.wrap(text, width, break_on_hyphens=False) if output.out.isatty() else [text]
        for part in parts:
            colour = output.paint("yellow", part, output.out) if line["attention"] else part
            yield title.ljust(margin) + colour
            title = ""
