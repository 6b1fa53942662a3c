"""Tests the mutations that `make test-mutants` applies."""

import ast
from pathlib import Path

import pytest

from tests.support.mutants import mutants_of


@pytest.mark.parametrize(
    ("source", "mutated"),
    [
        ("é = a < b", {"é = a <= b"}),
        ("x = (a and\n  b) * c", {"x = (a or b) * c"}),
        ("x = not a", {"x = a"}),
        ("x = a - 1", {"x = a + 1", "x = a - 2"}),
        ("x = True if a else b", {"x = False if a else b", "x = True if False else b"}),
        ("def f():\n    return a", {"def f():\n    return None"}),
        ("f(a)", {"None"}),
        ("x = f'{a + 1}'", set()),
    ],
)
def test_each_mutant_differs_in_one_expression(source, mutated):
    mutants = mutants_of(Path("a.py"), source.encode())

    assert {ast.unparse(ast.parse(mutant.applied(source.encode()))) for mutant in mutants} == mutated
