"""Runs the search with fixed seeds, and checks that it can find a fault. `make test-model` tries more."""

import ast
import inspect

import pytest

from automation.functions import revisions
from tests.lifecycle import commands, model
from tests.lifecycle.checker import play
from tests.lifecycle.commands import parse, show
from tests.lifecycle.search import play_seed, shrink


@pytest.mark.parametrize("seed", range(30))
def test_seed_breaks_no_property(seed):
    played, violation = play_seed(seed)
    assert violation is None, f"after {show(played)}"


def test_fault_is_found_and_shrunk(monkeypatch):
    monkeypatch.setattr(revisions, "default_target", lambda state: None)
    played, violation = shrink(play(parse("deploy v1 file:cron=1; restart; deploy errors --canary; wait")))
    assert (show(played), violation.name) == ("deploy v1; deploy v3", "the suggested rollback (code)")


@pytest.mark.parametrize("module", [model, commands])
def test_model_is_independent_of_the_platform(module):
    nodes = list(ast.walk(ast.parse(inspect.getsource(module))))
    imported = {node.module for node in nodes if isinstance(node, ast.ImportFrom)}
    imported |= {alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names}
    assert imported <= {"copy", "dataclasses", "typing", commands.__name__}
