"""Generates blocks as an Ethereum node returns them, with receipts, for tests and benchmarks.

The same arguments always give the same block. The module imports only the standard library.
"""

import json
import random
from typing import Any, Literal

TRANSFER = "0xddf252ad1be2c89b69c2b068fc378daa952ba7f163c4a11628f55a4df523b3ef"
"""The first topic of an ERC-20 transfer."""
CONTRACTS = ["0x" + random.Random(f"contract {index}").randbytes(20).hex() for index in range(2000)]
"""The addresses that emit logs. As on a real chain, the first few emit most."""

Amounts = Literal["hex", "integers"]


def generate_block(
    number: int, size_bytes: int, *, amounts: Amounts = "hex", fork: int = 0
) -> dict[str, Any]:
    """Return a block whose `encode_block` has exactly this size, if that is at least 10 kB.

    A smaller block has at most that much. Each transaction's `value` and each log's `amount` is above 2^53,
    and `amounts` says how they are written. Blocks of one `fork` form a chain by their hashes.
    """
    source = random.Random(f"block {number} {fork}")
    block: dict[str, Any] = {
        "number": number,
        "hash": _hash_block(number, fork),
        "parentHash": _hash_block(number - 1, fork),
        "timestamp": hex(1_700_000_000 + 12 * number),
        "extraData": "0x",
        "transactions": [],
        "receipts": [],
    }
    free_bytes, log_count = size_bytes - len(encode_block(block)), 0
    while True:
        transaction, receipt = _generate_transaction(source, block, log_count, amounts)
        added_bytes = len(encode_block(transaction)) + len(encode_block(receipt))
        added_bytes += 2 if block["transactions"] else 0  # the commas
        if added_bytes > free_bytes and block["transactions"]:
            break
        block["transactions"].append(transaction)
        block["receipts"].append(receipt)
        free_bytes, log_count = free_bytes - added_bytes, log_count + len(receipt["logs"])
    block["extraData"] += "0" * free_bytes
    return block


def encode_block(block: Any) -> bytes:
    """Return the compact JSON text that a node sends."""
    return json.dumps(block, separators=(",", ":")).encode()


def sum_transfers(block: dict[str, Any]) -> int:
    """Return the total of a block's transfers. A parser that rounds any amount gets another result."""
    logs = (log for receipt in block["receipts"] for log in receipt["logs"] if log["topics"][0] == TRANSFER)
    return sum(int(log["amount"], 16) if isinstance(log["amount"], str) else log["amount"] for log in logs)


def _hash_block(number: int, fork: int) -> str:
    return "0x" + random.Random(f"hash {number} {fork}").randbytes(32).hex()


def _generate_transaction(
    source: random.Random, block: dict[str, Any], first_log: int, amounts: Amounts
) -> tuple[dict[str, Any], dict[str, Any]]:
    def digits(size_bytes: int, width: int = 0) -> str:
        return "0x" + source.randbytes(size_bytes).hex().rjust(width, "0")

    def amount() -> int | str:
        value = 2**53 + source.getrandbits(source.choice((56, 64, 80))) | 1  # A float cannot hold it.
        return hex(value) if amounts == "hex" else value

    position = {
        "blockHash": block["hash"],
        "blockNumber": hex(block["number"]),
        "transactionIndex": hex(len(block["transactions"])),
    }
    arguments = (digits(12, 64)[2:] for _ in range(source.choice((0, 2, 2, 8, 20))))
    transaction = {
        **position,
        "hash": digits(32),
        "from": digits(20),
        "to": digits(20),
        "value": amount(),
        "gas": "0x5208",
        "gasPrice": "0x581b34029",
        "nonce": hex(source.randrange(1000)),
        "input": digits(4) + "".join(arguments),
        "r": digits(32),
        "s": digits(32),
        "v": "0x1",
        "type": "0x2",
    }
    logs = [
        {
            **position,
            "transactionHash": transaction["hash"],
            "logIndex": hex(first_log + index),
            "address": CONTRACTS[int(len(CONTRACTS) * source.random() ** 4)],
            "topics": [TRANSFER if source.random() < 0.45 else digits(32), digits(20, 64), digits(20, 64)],
            "data": digits(9, 64),
            "amount": amount(),
            "removed": False,
        }
        for index in range(source.choice((0, 1, 1, 2, 3, 7)))
    ]
    receipt = {
        **position,
        "transactionHash": transaction["hash"],
        "status": "0x1",
        "gasUsed": "0x5208",
        "logsBloom": "0x" + "0" * 512,
        "logs": logs,
    }
    return transaction, receipt
