"""Runs Pulumi's own engine on the golden stack through the Automation API, as a subprocess.

Arguments: the operation (preview, up or refresh), the backend folder, the namespace, and the edits by part as
JSON. Prints one JSON object with `changes`, `steps` (name, op, keys and detailed of each change) and `failed`
(the error message of each failed resource by name; any other error is under the name of the stack).
"""

import json
import sys
from typing import Any

from pulumi import automation

from engine.tests.golden.golden_stack import PASSPHRASE, STACK
from engine.tests.golden.program import from_namespace, program

_SAME = {"same", "refresh"}


def main(verb: str, folder: str, namespace: str, edits: str) -> None:
    """Runs the operation and prints its report."""
    stack = automation.create_or_select_stack(
        stack_name=STACK.name,
        project_name=STACK.project,
        program=program(json.loads(edits), namespace=namespace),
        opts=automation.LocalWorkspaceOptions(
            project_settings=automation.ProjectSettings(
                name=STACK.project,
                runtime="python",
                backend=automation.ProjectBackend(url=f"file://{folder}"),
            ),
            env_vars={"PULUMI_CONFIG_PASSPHRASE": PASSPHRASE},
        ),
    )
    events: list[Any] = []
    error = ""
    try:
        getattr(stack, verb)(on_event=events.append)
    except automation.CommandError as failure:
        error = str(failure)
    print(json.dumps(from_namespace(_report(events, error), namespace)))  # noqa: T201 - the answer


def _report(events: list[Any], error: str) -> dict[str, Any]:
    diagnostics = [event.diagnostic_event for event in events if event.diagnostic_event]
    failed = {
        _name(item.urn): item.message
        for item in diagnostics
        if item.severity == "error" and "kubernetes:" in (item.urn or "")
    }
    summaries = [event.summary_event.resource_changes for event in events if event.summary_event]
    started = [event.resource_pre_event.metadata for event in events if event.resource_pre_event]
    return {
        "changes": {str(getattr(op, "value", op)): count for op, count in (summaries or [{}])[0].items()},
        "steps": [_step(item) for item in started if _op(item) not in _SAME and "kubernetes:" in item.type],
        "failed": failed or ({STACK.name: error} if error else {}),
    }


def _step(item: Any) -> dict[str, Any]:
    row: dict[str, Any] = {"name": _name(item.urn), "op": _op(item)}
    if item.keys:
        row["keys"] = list(item.keys)
    if item.detailed_diff:
        row["detailed"] = {
            path: str(getattr(diff.diff_kind, "value", diff.diff_kind)) + " input" * diff.input_diff
            for path, diff in item.detailed_diff.items()
        }
    return row


def _op(item: Any) -> str:
    return str(getattr(item.op, "value", item.op))


def _name(urn: str) -> str:
    return urn.rsplit("::", 1)[-1]


if __name__ == "__main__":
    main(*sys.argv[1:])
