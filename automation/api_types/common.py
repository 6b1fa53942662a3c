"""The keys that several documents share."""

from typing import Any, TypedDict

ConfigurationJson = dict[str, Any]
"""The fields of `automation.events.configuration.Configuration` that a function sets.

The keys are derived from that class, so that a new setting is declared only there.
"""


class OwnedJson(TypedDict):
    """A document that belongs to a function."""

    third_party_id: str
    parser_id: str


PageJson = TypedDict("PageJson", {"count": int, "continue": str | None})
"""One page of a list. `continue` is None on the last page."""


class AuditListJson(PageJson):
    """The response of `GET /audit-events`."""

    events: list[dict[str, Any]]


class CommitJson(TypedDict):
    """The Git commit of a revision's code."""

    id: str
    author: str
    subject: str
    files: int
    edited: bool
