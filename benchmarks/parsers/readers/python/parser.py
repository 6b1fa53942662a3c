"""Returns one amount of a block, and ignores the rest."""

from typing import Any


def handler(block: dict[str, Any]) -> Any:
    """Return the value of the first transaction."""
    return block["transactions"][0]["value"]
