"""Loads the modules of examples/customers, and generates chains for them."""

import importlib
import sys
from types import SimpleNamespace
from unittest import mock

from tests.docs.pages import ROOT
from tests.support.blocks import generate_block

EXAMPLE = ROOT / "examples" / "customers"


def load_example():
    """Return the names of a new copy of the example's modules."""
    names = ("chain", "node", "outcomes", "recovery")
    with mock.patch.object(sys, "path", [str(EXAMPLE), *sys.path]):
        modules = [importlib.import_module(name) for name in names]
    for name in names:
        del sys.modules[name]
    return SimpleNamespace(**{name: value for module in modules for name, value in vars(module).items()})


def generate_branch(parent, count, *, fork=0, size_bytes=0):
    """Return the blocks that follow a block, or a first number. Their numbers are in hex, as a node's are."""
    start = parent if isinstance(parent, int) else int(parent["number"], 16) + 1
    blocks = [
        generate_block(number, size_bytes, amounts="integers", fork=fork) | {"number": hex(number)}
        for number in range(start, start + count)
    ]
    if not isinstance(parent, int):
        blocks[0]["parentHash"] = parent["hash"]
    return blocks
