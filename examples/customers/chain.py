"""Streams a chain's blocks to all parsers, and keeps one result of each parser for each canonical block."""

import logging
import re
import threading
import time
from dataclasses import dataclass, field

from kn_lambda import ClientError, Unavailable

LIVE_TYPE = "block.mined"


@dataclass
class Row:
    hash: str
    expected: set | None = None  # The subscribers, once the platform has accepted the block.
    results: dict = field(default_factory=dict)  # The final outcomes, by parser.


chain = {}  # The canonical blocks, by number. In your backend, this is a table.
joining = set()  # The ordered parsers that have caught up, and must now get each block.
stream_lock = threading.Lock()


def format_own_type(parser):
    """Return the type of the blocks for one parser, so that its tenant's other parsers do not run again."""
    return f"block.for.{parser.split('/')[1]}"


def publish_block(client, block, parser=None):
    """Publish a block to all parsers or to one, and return the subscribers, such as `acme/parser`."""
    event_id = f"ethereum-{int(str(block['number']), 0)}-{block['hash']}"  # Nodes write 17 as "0x11".
    event_type, tenant = (format_own_type(parser), parser.split("/")[0]) if parser else (LIVE_TYPE, None)
    options = {"tenant": tenant, "source": "chain", "id": event_id, "allow_no_subscribers": True}
    while True:
        try:
            return set(client.publish(event_type, block, **options).subscribers)
        except Unavailable:
            if parser:  # One parser's full backlog must not stop the caller.
                raise
            time.sleep(5)


def follow_head(client, node, head):
    """Publish the blocks up to a new head, oldest first, in place of those that it has orphaned."""
    number, block_hash, branch = int(str(head["number"]), 0), head["hash"], []
    with stream_lock:
        top = max(chain.copy(), default=number - 1)
        while number > top or (number in chain and not is_published(number, block_hash)):
            branch.append((number, block_hash))
            number, block_hash = number - 1, node.get_header(block_hash)["parentHash"]
        if branch:
            for orphan in range(top, number, -1):
                chain.pop(orphan, None)
        for number, block_hash in reversed(branch):
            block = node.get_block(block_hash)
            chain[number] = row = Row(block_hash)  # A callback can arrive before the response.
            row.expected = publish_block(client, block)
            forward_block(client, block, joining - row.expected)


def is_published(number, block_hash):
    return chain[number].hash == block_hash and chain[number].expected is not None


def forward_block(client, block, parsers):
    """Send a live block to the ordered parsers whose subscription has not taken effect yet."""
    for parser in parsers:
        try:
            if parser not in publish_block(client, block, parser):
                joining.discard(parser)  # It was deleted.
        except ClientError:
            joining.discard(parser)
            logging.exception("%s has missed a block, and must catch up again", parser)


def store_outcome(outcome):
    """Keep a parser's final outcome for a canonical block. Nothing replaces a success."""
    event, parser = outcome["event"], f"{outcome['tenant']}/{outcome['function']}"
    match = re.fullmatch(r"ethereum-(\d{1,20})-(\w+)", event["id"])
    is_block = match and event.get("source", "chain") == "chain" and outcome["stage"] == "production"
    row = chain.get(int(match[1])) if is_block else None
    if row and row.hash == match[2] and not outcome["willReplay"] and not has_succeeded(row, parser):
        row.results[parser] = outcome


def has_succeeded(row, parser):
    return parser in row.results and row.results[parser]["succeeded"]


def find_next_block(parser, first):
    """Return the number after a parser's newest success, or `first`, the number of its first block."""
    return max([first, *(number + 1 for number, row in chain.copy().items() if has_succeeded(row, parser))])


def get_lag(parser, first):
    """Return the number of blocks by which a parser is behind the head."""
    return max(0, max(chain.copy()) + 1 - find_next_block(parser, first))
