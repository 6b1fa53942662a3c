"""A parser of real blocks, which functions, their stand-in and Celery's tasks share."""

from typing import Any

_TRANSFER = "0xddf252ad1be2c89b69c2b068fc378daa952ba7f163c4a11628f55a4df523b3ef"


def handler(block: dict[str, Any]) -> dict[str, Any]:
    """Return the total of a block's ERC-20 transfers."""
    logs = (log for receipt in block["receipts"] for log in receipt["logs"])
    total = sum(int(log["amount"], 16) for log in logs if log["topics"][0] == _TRANSFER)
    return {"hash": block["hash"], "total": total}
