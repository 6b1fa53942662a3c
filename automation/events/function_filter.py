"""Selects functions by tenant, stage and name, for the lists of logs, runs and dead letters."""

from dataclasses import dataclass
from typing import Final

from automation.events.function_ids import NAME, TENANT_ID
from automation.events.model import FunctionId
from automation.events.string_formats import Syntax
from components.naming import stages

MAX_TEXT_CHARACTERS: Final = 200
_MAX_EVENT_ID_CHARACTERS: Final = 4096

PARAMETERS: Final = {
    "third_party_id": TENANT_ID,
    "stage": Syntax(f"the name of a stage, or {stages.PRODUCTION}", stages.is_stage),
    "parser_id": NAME,
    "event_id": Syntax(
        f"1 to {_MAX_EVENT_ID_CHARACTERS} characters", lambda text: 0 < len(text) <= _MAX_EVENT_ID_CHARACTERS
    ),
}
"""The query parameters that these lists share."""
TEXT: Final = Syntax(
    f"1 to {MAX_TEXT_CHARACTERS} characters, besides surrounding spaces",
    lambda text: 0 < len(text.strip()) <= MAX_TEXT_CHARACTERS,
)


@dataclass(frozen=True, kw_only=True)
class FunctionFilter:
    """An empty string matches everything."""

    third_party_id: str = ""
    """A tenant with its stages, or some of its stages. See `stages.includes`."""
    stage: str = ""
    parser_id: str = ""

    @property
    def function(self) -> FunctionId | None:
        """The only function that can match. A tenant and a name without a stage mean production."""
        if not (self.third_party_id and self.parser_id) or self.third_party_id.endswith(stages.WILDCARD):
            return None
        tenant, stage = stages.split_tenant(self.third_party_id)
        return FunctionId(stages.join_tenant(tenant, stage or self.stage), self.parser_id)

    def includes(self, function: FunctionId) -> bool:
        """Return whether a function matches."""
        if self.stage not in ("", function.stage or stages.PRODUCTION):
            return False
        only = self.function
        return function == only if only else function.matches(self.third_party_id, self.parser_id)
