"""Sends earlier blocks to one parser: those whose results are missing, or a range that it has never had."""

import time
from concurrent.futures import ThreadPoolExecutor

from chain import (
    LIVE_TYPE,
    Row,
    chain,
    find_next_block,
    format_own_type,
    has_succeeded,
    joining,
    publish_block,
    stream_lock,
)

from kn_lambda import AccessDenied, Unavailable

PATIENCE_SECONDS = 600


def publish_missing(client, node, number, ordered):
    """Send a block again to the unordered parsers that lack its result, and return those to check again."""
    row = chain[number]
    missing = row.expected - row.results.keys() - ordered
    block = node.get_block(row.hash) if missing else None
    for parser in missing:
        try:
            if parser not in publish_block(client, block, parser):
                row.expected.discard(parser)  # It was deleted.
        except Unavailable:
            continue
        except AccessDenied as error:
            if error.code == "tenant_deleted":
                row.expected.discard(parser)
            elif error.code != "suspended":
                raise
    return missing & row.expected


def run_block(client, node, parser, number):
    """Send a block to one parser, and return its outcome, or None if the block was orphaned meanwhile."""
    if number not in chain:
        with stream_lock:
            if number > max(chain.copy()):  # Newer blocks are the stream's.
                return None
            chain.setdefault(number, Row(node.get_header(number)["hash"], expected=set()))
    if (row := chain.get(number)) is None:
        return None
    if not has_succeeded(row, parser):
        row.results.pop(parser, None)
        if parser not in publish_block(client, node.get_block(row.hash), parser):
            raise LookupError(f"{parser} does not subscribe to {format_own_type(parser)}")
    deadline = time.monotonic() + PATIENCE_SECONDS
    while parser not in row.results and chain.get(number) is row:
        if time.monotonic() > deadline:
            raise TimeoutError(f"{parser} has not finished block {number}; read its status")
        time.sleep(0.05)
    return row.results[parser] if chain.get(number) is row else None


def backfill(client, node, parser, numbers, window=2):
    """Run an unordered parser on earlier blocks. A live block waits for at most `window` of them."""
    with ThreadPoolExecutor(window) as pool:
        list(pool.map(lambda number: run_block(client, node, parser, number), numbers))


def catch_up(client, node, parser, first, subscribe):
    """Run an ordered parser on the blocks after its last result, and then return it to the live stream."""
    with stream_lock:
        joining.discard(parser)
    subscribe([format_own_type(parser)])  # Live blocks would overtake the earlier ones.
    client.purge_backlog(parser)
    while True:
        with stream_lock:
            if (number := find_next_block(parser, first)) > max(chain.copy()):
                joining.add(parser)
                break
        if (outcome := run_block(client, node, parser, number)) and not outcome["succeeded"]:
            raise RuntimeError(f"{parser} has failed on block {number}: {outcome['error']['message']}")
    subscribe([format_own_type(parser), LIVE_TYPE])
