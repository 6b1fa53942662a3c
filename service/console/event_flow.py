"""Lays out the diagram of which function triggers which.

Events flow from left to right. Each function is one column to the right of its last publisher. An edge that
skips a column reserves a row in it, so that no edge runs behind a node. An edge that closes a loop returns
below the diagram.
"""

import functools
import itertools
import statistics
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from automation.events.model import FunctionId
from automation.invocations.event_routes import parse_event_types, routes_of
from automation.invocations.subscribers import Subscription

MAX_FUNCTIONS: Final = 60
"""Larger diagrams are unreadable, and their cost grows with the square of this number."""
NODE_WIDTH: Final = 176
NODE_HEIGHT: Final = 52
_GAP: Final = 48
_ROW_HEIGHT: Final = NODE_HEIGHT + 14
_LOOP_SPACING: Final = 10


class Endpoint(NamedTuple):
    """A function, or an event type that no function of the stage declares."""

    name: str
    is_function: bool = True


class Link(NamedTuple):
    """The event types with which one endpoint triggers a function."""

    source: Endpoint
    target: Endpoint
    event_types: tuple[str, ...]


@dataclass(frozen=True)
class Node:
    """An endpoint, and the position of its top left corner in pixels."""

    endpoint: Endpoint
    x: int
    y: int
    event_types: Sequence[str]
    """The types that trigger it."""


@dataclass(frozen=True)
class Edge:
    """A link, and its SVG path."""

    link: Link
    path: str
    closes_loop: bool


@dataclass(frozen=True)
class Diagram:
    """The nodes and edges, in the order of the flow, and the size in pixels."""

    nodes: Sequence[Node]
    edges: Sequence[Edge]
    width: int
    height: int


_Slot = Endpoint | tuple[Link, int]
"""What takes a row of a column: an endpoint, or a link that passes through the column."""


@functools.lru_cache(maxsize=100)
def draw_event_flow(subscriptions: tuple[tuple[FunctionId, Subscription], ...]) -> Diagram | None:
    """Return the diagram of one stage, or None if it has no links. Cached, because pages refresh."""
    links = list(_find_links(dict(subscriptions)))
    if not links:
        return None
    columns = _assign_columns(links)
    chains = {
        link: _list_slots(link, columns) for link in links if columns[link.source] < columns[link.target]
    }
    positions = _place(columns, chains.values())
    bottom = max(y for _, y in positions.values()) + NODE_HEIGHT
    edges = [Edge(link, _trace([positions[slot] for slot in chain]), False) for link, chain in chains.items()]
    for link in (link for link in links if link not in chains):
        bottom += _LOOP_SPACING
        edges.append(Edge(link, _trace_loop(positions[link.source], positions[link.target], bottom), True))
    nodes = [
        Node(
            endpoint,
            *positions[endpoint],
            sorted({name for link in links if link.target == endpoint for name in link.event_types}),
        )
        for endpoint in sorted(columns, key=lambda endpoint: positions[endpoint])
    ]
    edges.sort(key=lambda edge: (positions[edge.link.source], positions[edge.link.target]))
    return Diagram(nodes, edges, max(node.x for node in nodes) + NODE_WIDTH + _GAP // 2, bottom + 2)


def _find_links(subscriptions: Mapping[FunctionId, Subscription]) -> Iterator[Link]:
    types = {
        function: parse_event_types(subscription.on, subscription.answers)
        for function, subscription in subscriptions.items()
    }
    for function in sorted(types):
        by_source: dict[Endpoint, list[str]] = {}
        for route in routes_of(function, types)[0]:
            publishers = [Endpoint(publisher.parser_id) for publisher in route.functions]
            for source in publishers or [Endpoint(route.event_type, is_function=False)]:
                by_source.setdefault(source, []).append(route.event_type)
        for source, event_types in by_source.items():
            yield Link(source, Endpoint(function.parser_id), tuple(event_types))


def _assign_columns(links: Sequence[Link]) -> dict[Endpoint, int]:
    """Return each endpoint's column. In a loop, the function that events enter first is placed first."""
    sources: dict[Endpoint, set[Endpoint]] = {end: set() for link in links for end in link[:2]}
    for link in links:
        sources[link.target] |= {link.source} - {link.target}
    columns: dict[Endpoint, int] = {}

    def readiness(endpoint: Endpoint) -> tuple[bool, bool, Endpoint]:
        placed = sources[endpoint] & columns.keys()
        return placed != sources[endpoint], not placed, endpoint

    while unplaced := sources.keys() - columns.keys():
        endpoint = min(unplaced, key=readiness)
        columns[endpoint] = 1 + max((columns.get(source, -1) for source in sources[endpoint]), default=-1)
    # An endpoint that nothing triggers moves next to its first target, which keeps its edges short.
    for endpoint in (endpoint for endpoint, before in sources.items() if not before):
        targets = (columns[target] for target, before in sources.items() if endpoint in before)
        columns[endpoint] = max(0, min(targets, default=0) - 1)
    return columns


def _list_slots(link: Link, columns: Mapping[Endpoint, int]) -> list[_Slot]:
    skipped = range(columns[link.source] + 1, columns[link.target])
    return [link.source, *((link, column) for column in skipped), link.target]


def _place(
    columns: Mapping[Endpoint, int], chains: Iterable[Sequence[_Slot]]
) -> dict[_Slot, tuple[int, int]]:
    """Return each slot's position. It is as close as possible to the rows that lead to it."""
    sources: dict[_Slot, list[_Slot]] = {endpoint: [] for endpoint in columns}
    for chain in chains:
        for source, target in itertools.pairwise(chain):
            sources.setdefault(target, []).append(source)
    positions: dict[_Slot, tuple[int, int]] = {}
    for column in range(max(columns.values()) + 1):
        preferred = {
            slot: statistics.median_low([positions[source][1] for source in before] or [0])
            for slot, before in sources.items()
            if (columns[slot] if isinstance(slot, Endpoint) else slot[1]) == column
        }
        free = 1
        for slot in sorted(preferred, key=lambda slot: (not sources[slot], preferred[slot])):
            y = max(free, preferred[slot])
            positions[slot], free = (_GAP // 2 + column * (NODE_WIDTH + _GAP), y), y + _ROW_HEIGHT
    return positions


def _trace(positions: Sequence[tuple[int, int]]) -> str:
    """Return a path from the right side of the first position to the left side of the last."""
    (x, y), middle = positions[0], NODE_HEIGHT // 2
    path = f"M{x + NODE_WIDTH} {y + middle}"
    for (_, from_y), (x, y) in itertools.pairwise(positions):
        bend = x - _GAP // 2
        path += f"H{x - _GAP}C{bend} {from_y + middle} {bend - 6} {y + middle} {x - 6} {y + middle}"
    return f"{path}H{x}"


def _trace_loop(source: tuple[int, int], target: tuple[int, int], bottom: int) -> str:
    """Return a path that runs through the gaps between columns, and below all nodes."""
    start, offset = source[0] + NODE_WIDTH, 3 * NODE_HEIGHT // 4
    return (
        f"M{start} {source[1] + offset}h{_GAP // 4}V{bottom}"
        f"H{target[0] - _GAP // 3}V{target[1] + offset}H{target[0]}"
    )
