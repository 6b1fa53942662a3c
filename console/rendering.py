"""Renders pages from templates, whose values are always escaped, and reads the static files."""

import datetime
import hashlib
import json
import shlex
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from jinja2 import Environment, FileSystemLoader, StrictUndefined, pass_context
from jinja2.runtime import Context

from automation.dead_letters import views as letter_texts
from automation.functions import failed_calls, status, texts
from console import graphs, plan_texts, run_steps, times
from console.command_lines import command_of

PREFIX: Final = "/console/static/"

_TYPES: Final = {".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml"}


@dataclass(frozen=True)
class Asset:
    """A static file."""

    content: bytes
    media_type: str


ASSETS: Final = {
    path.name: Asset(path.read_bytes(), _TYPES[path.suffix])
    for path in sorted((Path(__file__).parent / "static").iterdir())
}
"""Static files by name."""

_TEMPLATES: Final = Path(__file__).parent / "templates"
_SHORT: Final = 160


def render(template: str, **values: Any) -> str:
    """Return the page of a template."""
    now = datetime.datetime.now(datetime.UTC)
    return _ENVIRONMENT.get_template(f"{template}.html").render(now=now, **values)


def name_program(typed: str) -> None:
    """Set what the commands on all pages begin with. Templates read it once, so it comes before the first."""
    _ENVIRONMENT.globals["program"] = typed


def address(name: str) -> str:
    """Return a static file's URL, with a hash of the content: browsers can cache it for ever."""
    return f"{PREFIX}{name}?v={hashlib.sha256(ASSETS[name].content).hexdigest()[:12]}"


def _json(value: Any) -> str:
    """Format a value as JSON on one line."""
    return json.dumps(value, ensure_ascii=False)


def _lines(value: Any) -> str:
    """Format a value as JSON on several lines."""
    return json.dumps(value, ensure_ascii=False, indent=2)


def _short(text: str, characters: int = _SHORT) -> str:
    """Return the first line of a text that others wrote, cut to what fits into a row."""
    line = text.strip().partition("\n")[0]
    return line if len(line) <= characters else f"{line[:characters].rstrip()}…"


def _heading(text: str) -> str:
    """Return a title with a capital, unless it begins with an event's type."""
    return text if "." in text.partition(" ")[0] else text[:1].upper() + text[1:]


def _sentence(text: str) -> str:
    """Return a part of a line as a sentence."""
    text = text.strip()
    return text[:1].upper() + text[1:] + ("" if not text or text.endswith((".", "!", "?", "…")) else ".")


@pass_context
def _you(context: Context, name: str | None) -> str | None:
    """Return a person's name at the beginning of a sentence: `You` for who is signed in."""
    return "You" if name and name == context["holder"].name else name


def _shared(revision: Mapping[str, Any], found: Mapping[str, Any]) -> tuple[int, int] | None:
    """Return a revision's number and its share of the traffic in percent; None if it has none."""
    percent = texts.traffic_percent(found, revision)
    return (revision["revision"], percent) if percent else None


def _digest(text: str | None) -> str:
    """Return a shortened digest."""
    return (text or "").rpartition(":")[2][:12]


_ENVIRONMENT: Final = Environment(
    loader=FileSystemLoader(_TEMPLATES),
    autoescape=True,
    auto_reload=False,  # Templates change only with the code that fills them.
    undefined=StrictUndefined,
    trim_blocks=True,
    lstrip_blocks=True,
)
_ENVIRONMENT.filters.update(
    when=times.when,
    age=times.when,
    ahead=times.ahead,
    awaited=texts.describe_wait,
    far=texts.format_progress,
    span=times.span,
    took=run_steps.took,
    clock=times.clock,
    duration=times.duration,
    left=times.left,
    short=_short,
    heading=_heading,
    sentence=_sentence,
    shared=_shared,
    you=_you,
    reasoned=texts.change_reason,
    commit=texts.format_commit,
    moment=times.full,
    digest=_digest,
    json=_json,
    lines=_lines,
    kind=texts.short_event_type,
    command_line=command_of,
    quoted=shlex.quote,
    tuple=tuple,
    numbered=plan_texts.numbered,
    run_title=texts.title_of,
    run_event=texts.event_of,
    run_error=failed_calls.message_of,
)
_ENVIRONMENT.globals.update(
    answer=texts.describe_callback_response,
    asset=address,
    chart_of_hours=graphs.hours,
    count=graphs.count,
    deed=texts.describe_revision_change,
    differences=texts.differences,
    intention=texts.describe_intent,
    of_letter=letter_texts,
    program="kn-lambda",
    promotions=status.promotions,
    standing=texts.describe_revision_traffic,
    traffic=texts.traffic_percent,
    wanted=texts.describe_pending_intent,
)
