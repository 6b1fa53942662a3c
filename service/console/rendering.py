"""Renders pages from templates with autoescaping, and loads the static files."""

import datetime
import functools
import hashlib
import json
import shlex
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from jinja2 import Environment, FileSystemLoader, StrictUndefined, pass_context
from jinja2.runtime import Context

from automation.api_types.functions import FunctionJson, RevisionJson
from automation.dead_letters import display as letter_texts
from automation.events.configuration_summary import describe_secret, is_web
from automation.functions import failure_groups, remedies, texts
from automation.functions.conditions import Reason
from automation.functions.status import status_of
from automation.runs import run_texts, start_texts
from automation.source.language_versions import find_end_of_life
from components import naming
from components.naming import stages
from service.console import diff_lines, event_flow, graphs, run_steps, times
from service.console.advice import omit_asides
from service.console.command_lines import format_command
from service.console.forms import label_problem
from service.console.json_layout import format_json, indent_json
from service.console.runtimes import format_runtime
from service.console.scope import Scope, format_url

PREFIX: Final = "/console/static/"

_MEDIA_TYPES: Final = {".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml"}


@dataclass(frozen=True)
class Asset:
    """A static file."""

    content: bytes
    media_type: str


ASSETS: Final = {
    path.name: Asset(path.read_bytes(), _MEDIA_TYPES[path.suffix])
    for path in sorted((Path(__file__).parent / "static").glob("[!.]*"))  # Finder adds hidden files.
}
"""Static files by name."""

_TEMPLATES: Final = Path(__file__).parent / "templates"
_MAX_SUMMARY_LENGTH: Final = 160


def render(template: str, **values: Any) -> str:
    """Render a template."""
    now = datetime.datetime.now(datetime.UTC)
    return _ENVIRONMENT.get_template(f"{template}.html").render(now=now, **values)


def set_program_name(program: str) -> None:
    """Set the program name that pages show in commands. Call this before the first render."""
    _ENVIRONMENT.globals["program"] = program


def asset_url(name: str) -> str:
    """Return a static file's URL. It includes a content hash, so browsers can cache it forever."""
    return f"{PREFIX}{name}?v={_hash_content(ASSETS[name].content)}"


@functools.cache
def _hash_content(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()[:12]


def _compact_json(value: Any) -> str:
    """Format a value as JSON on one line."""
    return json.dumps(value, ensure_ascii=False)


def _truncate(text: str, max_length: int = _MAX_SUMMARY_LENGTH) -> str:
    """Return the first line of a string, truncated to fit a table row."""
    line = text.strip().partition("\n")[0]
    return line if len(line) <= max_length else f"{line[:max_length].rstrip()}…"


def _heading(text: str) -> str:
    """Capitalize a title, unless it starts with an identifier such as `order.paid` or `pay_14`."""
    return text[:1].upper() + text[1:] if text.partition(" ")[0].isalpha() else text


def _sentence(text: str) -> str:
    """Capitalize a phrase and end it with a period."""
    text = text.strip()
    return text[:1].upper() + text[1:] + ("" if not text or text.endswith((".", "!", "?", "…")) else ".")


@pass_context
def _you(context: Context, name: str | None) -> str | None:
    """Return a user's name for the start of a sentence: `You` for the signed-in user."""
    return "You" if name and name == context["holder"].name else name


def _traffic_share(revision: RevisionJson, function: FunctionJson) -> tuple[int, int] | None:
    """Return a revision's number and traffic percentage, or None if it receives no traffic."""
    percent = texts.traffic_percent(function, revision)
    return (revision["revision"], percent) if percent else None


def _short_digest(text: str | None) -> str:
    """Return a shortened digest."""
    return (text or "").rpartition(":")[2][:12]


_ENVIRONMENT: Final = Environment(
    loader=FileSystemLoader(_TEMPLATES),
    autoescape=True,
    auto_reload=False,  # Templates change only with a new release.
    undefined=StrictUndefined,
    trim_blocks=True,
    lstrip_blocks=True,
)
_ENVIRONMENT.filters.update(
    advice=omit_asides,
    when=times.past_time_element,
    age=times.past_time_element,
    ahead=times.future_time_element,
    awaited=run_texts.describe_wait,
    far=run_texts.format_progress,
    span=times.format_long_duration,
    run_trigger=run_texts.trigger_of,
    took=run_steps.format_step_duration,
    clock=times.format_time_of_day,
    day_and_time=times.format_day_and_time,
    duration=times.duration,
    left=times.format_remaining,
    short=_truncate,
    heading=_heading,
    sentence=_sentence,
    shared=_traffic_share,
    you=_you,
    reasoned=texts.change_reason,
    commit=texts.format_commit,
    moment=times.format_timestamp,
    digest=_short_digest,
    json=_compact_json,
    lines=format_json,
    kind=texts.short_event_type,
    command_line=format_command,
    label=stages.format_name,
    labelled=label_problem,
    indented=indent_json,
    term=texts.display_term,
    quoted=shlex.quote,
    tuple=tuple,
    numbered=diff_lines.number_lines,
    runtime=format_runtime,
    run_title=run_texts.title_of,
    run_state=run_texts.state_of,
    run_event=run_texts.event_of,
    run_start=start_texts.describe_start,
    start_wait=start_texts.format_wait,
    slow_imports=start_texts.describe_imports,
    run_location=failure_groups.location_of,
    run_error=failure_groups.message_of,
)
_ENVIRONMENT.tests.update(
    http_request=run_texts.is_http_request,
    retryable=run_texts.is_retryable,
    web=is_web,
)
_ENVIRONMENT.globals.update(
    answer=run_texts.describe_callback_response,
    asset=asset_url,
    chart_of_hours=graphs.hourly_sparkline,
    count=graphs.format_count,
    deed=texts.describe_revision_change,
    deployed_revision=texts.deployed_revision,
    describe_secret=describe_secret,
    differences=texts.differences,
    find_end_of_life=find_end_of_life,
    intention=texts.describe_intent,
    is_shared_secret=naming.is_shared_secret,
    node_size=(event_flow.NODE_WIDTH, event_flow.NODE_HEIGHT),
    of_letter=letter_texts,
    original_revision=texts.original_revision,
    periods={name: title for name, (title, _) in times.PERIODS.items()},
    pluralize=texts.pluralize,
    program="kn-lambda",
    promotions=remedies.promotions,
    scope_of=Scope,
    secret_command=texts.secret_command,
    standing=texts.describe_revision_traffic,
    suspension_of=lambda description: status_of(description).first(Reason.SUSPENDED),
    traffic=texts.traffic_percent,
    url=format_url,
    wanted=texts.describe_pending_intent,
)
