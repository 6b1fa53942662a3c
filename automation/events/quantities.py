"""Converts Kubernetes quantities of CPU and memory to numbers."""

import re


def parse_cpu(quantity: str) -> float:
    """Return the number of cores of a CPU quantity."""
    return float(quantity[:-1]) / 1000 if quantity.endswith("m") else float(quantity)


def parse_memory(quantity: str) -> int:
    """Return the number of bytes of a memory quantity."""
    number = re.match(r"[0-9]+", quantity)
    assert number is not None
    factors = {"": 1, "Ki": 2**10, "Mi": 2**20, "Gi": 2**30, "k": 10**3, "M": 10**6, "G": 10**9}
    return int(number[0]) * factors[quantity[number.end() :]]
