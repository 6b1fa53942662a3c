"""The keys that several documents share."""

from typing import Annotated, Any, TypedDict

from automation.api_types.annotations import Schema

ConfigurationJson = Annotated[
    dict[str, Any],
    Schema(
        description="The settings that a function sets explicitly. "
        "The environment's defaults apply to all others."
    ),
]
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
    """A Git commit, as the sender of a deployment has reported it."""

    id: str
    author: str
    subject: str
    files: int
    edited: bool
