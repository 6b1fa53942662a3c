"""Operations on intervals of time."""

from collections.abc import Iterable

Interval = tuple[float, float]
"""A start and an end, in seconds since the epoch."""


def subtract(intervals: Iterable[Interval], removed: Iterable[Interval]) -> list[Interval]:
    """Return the parts of the intervals that are outside all of `removed`."""
    rest = list(intervals)
    for low, high in removed:
        if low < high:
            parts = (((start, min(end, low)), (max(start, high), end)) for start, end in rest)
            rest = [(start, end) for pair in parts for start, end in pair if start < end]
    return rest


def merge(intervals: Iterable[Interval]) -> list[Interval]:
    """Sort intervals, and join those that touch or overlap."""
    merged: list[Interval] = []
    for start, end in sorted(intervals):
        if merged and start <= merged[-1][1]:
            merged[-1] = merged[-1][0], max(merged[-1][1], end)
        else:
            merged.append((start, end))
    return merged


def clip(intervals: Iterable[Interval], start: float, end: float) -> list[Interval]:
    """Return the parts of the intervals between two times."""
    parts = ((max(low, start), min(high, end)) for low, high in intervals)
    return [(low, high) for low, high in parts if low < high]


def duration(intervals: Iterable[Interval]) -> float:
    """Return the total length of intervals that do not overlap, in seconds."""
    return sum(end - start for start, end in intervals)
