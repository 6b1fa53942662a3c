"""The stream and the receiver of examples/customers. tests/e2e/platforms runs them on a platform."""

import datetime
import itertools
import json
import random
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import httpx
import pytest
from standardwebhooks import Webhook

from kn_lambda import AccessDenied, PublishedEvent, Unavailable
from tests.examples.customers import generate_branch, load_example
from tests.support.waiting import eventually

PARSER, ORDERED = "acme/parser", "acme/balances"
BLOCKS = generate_branch(10, 8)
FORK = generate_branch(BLOCKS[4], 2, fork=1)
"""Blocks 15 and 16 of a shorter branch."""
SUCCESS = {
    "tenant": "acme",
    "stage": "production",
    "function": "parser",
    "event": {"id": f"ethereum-10-{BLOCKS[0]['hash']}"},
    "succeeded": True,
    "willReplay": False,
    "result": 2**64 + 1,
}
FAILURE = SUCCESS | {"succeeded": False}
NOT_FINAL = FAILURE | {"willReplay": True}
DISCARDED = FAILURE | {"eventDiscarded": True}


class Platform:
    """Stands in for the client, the parsers and the node. A parser reports at once, unless it is stopped."""

    def __init__(self, blocks):
        self.example = load_example()
        self.node = self.example.RecordedNode(blocks)
        self.types = {name: ["block.mined", self.example.format_own_type(name)] for name in (PARSER, ORDERED)}
        self.backlogs, self.ran = {PARSER: [], ORDERED: []}, {PARSER: [], ORDERED: []}
        self.stopped = set()

    def publish(self, event_type, block, *, id, **_):
        subscribers = [name for name, types in self.types.items() if event_type in types]
        for name in subscribers:
            self.backlogs[name].append((id, block))
            if name not in self.stopped:
                self.run_next(name)
        return PublishedEvent(id=id, subscribers=tuple(subscribers))

    def run_next(self, name):
        event_id, block = self.backlogs[name].pop(0)
        self.ran[name].append(block)
        fields = {"function": name.split("/")[1], "event": {"id": event_id}, "result": block["hash"]}
        self.example.store_outcome(SUCCESS | fields)

    def purge_backlog(self, name):
        self.backlogs[name].clear()
        self.stopped.discard(name)

    def follow(self, *heads):
        for head in heads:
            self.example.follow_head(self, self.node, head)

    def read_results(self, name=PARSER):
        rows = (self.example.chain[number] for number in sorted(self.example.chain))
        return [row.results[name]["result"] for row in rows if name in row.results]


def list_hashes(blocks):
    return [block["hash"] for block in blocks]


@pytest.fixture
def platform():
    return Platform([*FORK, *BLOCKS])


@pytest.mark.parametrize(
    ("callbacks", "stored"),
    [
        ([SUCCESS, SUCCESS], {PARSER: SUCCESS}),
        ([NOT_FINAL], {}),
        ([NOT_FINAL, FAILURE], {PARSER: FAILURE}),
        ([NOT_FINAL, DISCARDED], {PARSER: DISCARDED}),
        ([NOT_FINAL, FAILURE, DISCARDED, SUCCESS], {PARSER: SUCCESS}),
        ([SUCCESS | {"stage": "test"}, SUCCESS | {"event": SUCCESS["event"] | {"source": "acme"}}], {}),
        (
            [SUCCESS | {"event": {"id": name}} for name in ("order-1", "ethereum-10-0x1", "ethereum-9-0x1")],
            {},
        ),
    ],
)
def test_stored_result_does_not_depend_on_the_order(callbacks, stored):
    example = load_example()
    for order in itertools.permutations(callbacks):
        example.chain[10] = row = example.Row(BLOCKS[0]["hash"])
        for outcome in order:
            example.store_outcome(outcome)

        assert row.results == stored


def test_reorganization_replaces_results_and_can_be_reversed(platform):
    platform.follow(BLOCKS[0], BLOCKS[7], BLOCKS[3], BLOCKS[7])  # Heads are skipped, late and repeated.
    assert platform.ran[PARSER] == BLOCKS

    platform.follow(FORK[1])
    assert platform.read_results() == list_hashes([*BLOCKS[:5], *FORK])

    platform.follow(BLOCKS[6])
    assert platform.read_results() == list_hashes(BLOCKS[:7])


def test_late_callback_of_an_orphan_is_not_the_result_of_its_replacement(platform):
    platform.stopped.add(PARSER)
    platform.follow(BLOCKS[5], FORK[0])

    platform.run_next(PARSER)

    assert (platform.read_results(), platform.example.get_lag(PARSER, first=15)) == ([], 1)
    assert platform.example.publish_missing(platform, platform.node, 15, set()) == {PARSER}


@pytest.mark.virtual_clock
def test_publication_is_repeated_with_the_same_id():
    accepted = PublishedEvent(id="", subscribers=(PARSER,))
    client = mock.Mock(
        publish=mock.Mock(side_effect=[Unavailable("", status=429), Unavailable(""), accepted])
    )

    assert load_example().publish_block(client, BLOCKS[0]) == {PARSER}
    assert [call.kwargs["id"] for call in client.publish.call_args_list] == [SUCCESS["event"]["id"]] * 3


def test_interrupted_publication_is_repeated_with_the_next_head(platform):
    platform.follow(BLOCKS[0])
    with mock.patch.object(platform, "publish", side_effect=AccessDenied("")), pytest.raises(AccessDenied):
        platform.follow(BLOCKS[1])

    platform.follow(BLOCKS[2])

    assert platform.ran[PARSER] == BLOCKS[:3]


def test_missing_block_never_reaches_an_ordered_parser(platform):
    platform.follow(*BLOCKS[:2])
    platform.example.chain[10].results.clear()

    assert platform.example.publish_missing(platform, platform.node, 10, {ORDERED}) == {PARSER}
    assert platform.ran == {PARSER: [*BLOCKS[:2], BLOCKS[0]], ORDERED: BLOCKS[:2]}


def test_expired_token_is_not_taken_for_a_deleted_tenant(platform):
    platform.stopped.add(PARSER)
    platform.follow(BLOCKS[0])
    platform.publish = mock.Mock(side_effect=AccessDenied("", status=401))

    with pytest.raises(AccessDenied):
        platform.example.publish_missing(platform, platform.node, 10, set())


def test_live_block_waits_only_for_the_window_of_a_backfill(platform):
    platform.follow(BLOCKS[6])
    platform.stopped.add(PARSER)
    backlog = platform.backlogs[PARSER]

    with ThreadPoolExecutor() as pool:
        done = pool.submit(platform.example.backfill, platform, platform.node, PARSER, range(10, 16))
        eventually(lambda: len(backlog) == 2)
        platform.follow(BLOCKS[7])
        for _ in range(7):
            eventually(lambda: backlog)
            platform.run_next(PARSER)
        done.result()

    assert platform.ran[PARSER].index(BLOCKS[7]) == 3
    assert (platform.read_results(), platform.ran[ORDERED]) == (list_hashes(BLOCKS), BLOCKS[6:])


@pytest.mark.parametrize("seed", range(20))
def test_ordered_parser_catches_up_while_the_chain_grows_and_forks(seed):
    source, heads = random.Random(seed), generate_branch(10, 8)
    canonical = list(heads)
    for fork in range(1, 40):
        del canonical[len(canonical) - source.choice((0, 0, 0, 1, 2)) :]
        canonical += generate_branch(canonical[-1], 1, fork=fork)
        heads.append(canonical[-1])
    platform, upcoming = Platform(heads), iter(heads[8:])
    platform.follow(*heads[:3])
    platform.stopped.add(ORDERED)
    platform.follow(*heads[3:8])

    def mine(most):
        platform.follow(*itertools.islice(upcoming, source.randint(0, most)))

    def subscribe(types):
        mine(3)
        platform.types[ORDERED] = types
        mine(3)

    def get_block(key):
        mine(1)
        return platform.node.get_block(key)

    platform.example.catch_up(platform, mock.Mock(get_block=get_block), ORDERED, 10, subscribe)
    platform.follow(*upcoming)

    known = {heads[0]["parentHash"]}
    for block in platform.ran[ORDERED]:
        assert block["parentHash"] in known
        known.add(block["hash"])
    assert platform.read_results(ORDERED) == list_hashes(canonical)
    assert (platform.example.get_lag(ORDERED, first=10), platform.ran[PARSER]) == (0, heads)


def test_parser_that_cannot_get_a_forwarded_block_does_not_stop_the_stream(platform, caplog):
    platform.example.joining.add(ORDERED)
    accepted = PublishedEvent(id="", subscribers=(PARSER,))
    platform.publish = mock.Mock(side_effect=[accepted, Unavailable("", status=429), accepted])

    platform.follow(*BLOCKS[:2])

    assert caplog.messages == [f"{ORDERED} has missed a block, and must catch up again"]


@pytest.mark.parametrize(("key", "status", "expected"), [(b"k" * 32, 204, [SUCCESS]), (b"x" * 32, 401, [])])
def test_receiver_verifies_the_signature(key, status, expected):
    received, body, now = [], json.dumps(SUCCESS), datetime.datetime.now(datetime.UTC)
    headers = {
        "webhook-id": "1",
        "webhook-timestamp": str(int(now.timestamp())),
        "webhook-signature": Webhook(key).sign("1", now, body),
    }

    with load_example().receive_outcomes("http://127.0.0.1:0", b"k" * 32, received.append) as server:
        try:
            url = f"http://127.0.0.1:{server.server_port}"
            response = httpx.post(url, content=body, headers=headers, trust_env=False, timeout=60)
        finally:
            server.shutdown()

    assert (response.status_code, received) == (status, expected)
