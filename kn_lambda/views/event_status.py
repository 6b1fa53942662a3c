"""Prints what happened to an event."""

from automation.api_types.runs import DeliveryJson, EventStatusJson
from automation.dead_letters import display
from automation.functions import texts
from components.naming import stages
from kn_lambda.project.function_names import name_of
from kn_lambda.terminal.function_labels import add_stage_column
from kn_lambda.terminal.output import Output, table
from kn_lambda.views.run_formatting import RUN_CHARACTERS, first_line, format_lines

_TITLES = ("FUNCTION", "STATE", "ATTEMPTS", "UPDATED", "RUN", "DEAD LETTER", "LOCATION", "MESSAGE")


def print_event(event: EventStatusJson, output: Output) -> None:
    """Print a row for each function, then its other dead letters, and then each function's log lines."""
    deliveries = event["functions"]
    rows = [_build_row(delivery, output) for delivery in deliveries]
    lines = [table(*add_stage_column(_TITLES, rows))] if rows else [event["message"]]
    for letter in event["dead_letters"]:
        if not display.run_of(letter):
            cause = display.describe_cause(letter).lower()
            lines.append(f"dead letter {letter['id'][:12]} ({display.kind_of(letter)}): {cause}")
    for delivery in deliveries:
        if delivery["lines"]:
            lines += [
                "",
                f"{stages.format_name(name_of(delivery))}:",
                *format_lines(delivery["lines"], output),
            ]
    output.result(event, "\n".join(lines), [run for each in deliveries if (run := each["run_id"])])
    if deliveries:
        output.info(event["message"])
    print_notes(event, output)
    if failed := [run for each in deliveries if each["state"] != "succeeded" and (run := each["run_id"])]:
        output.info(f"  next: kn-lambda runs show {failed[-1][:RUN_CHARACTERS]}")


def print_notes(event: EventStatusJson, output: Output) -> None:
    """Print what was not searched."""
    for note in event["notes"]:
        output.info(f"  {note.replace('`since`', '--since')}")


def _build_row(delivery: DeliveryJson, output: Output) -> tuple[object, ...]:
    error = delivery["error"]
    frame = error["frames"][-1] if error and error["frames"] else None
    return (
        name_of(delivery),
        texts.display_term(delivery["state"]),
        delivery["attempts"],
        output.age(delivery["ended_at"]),
        (delivery["run_id"] or "")[:RUN_CHARACTERS],
        (delivery["dead_letter"] or "")[:12],
        frame and f"{frame['file']}:{frame['line']}",
        "; ".join(filter(None, (error and first_line(error["message"]), delivery.get("note")))),
    )
