"""Tests CloudEvents SQL with examples, properties and the specification's conformance suite."""

import contextlib
import itertools
import re

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from automation.events.cesql import (
    MAX_INTEGER,
    EvaluationError,
    InvalidExpression,
    compile_expression,
    evaluates_true,
)
from kn_common.textfiles.yaml import loader
from tests.support import external_data

EVENT = {"specversion": "1.0", "id": "1", "source": "localhost", "type": "test"}
ORDER = {**EVENT, "type": "order.paid", "subject": "eu/17", "total": 250, "express": True, "count": "3"}


def evaluate(text, event):
    """Return an expression's value, its type and the kind of its error. The type tells 1 from true."""
    try:
        value, error = compile_expression(text)(event), None
    except EvaluationError as failure:
        value, error = failure.value, failure.kind
    return value, type(value), error


@pytest.mark.parametrize(
    ("text", "value", "error"),
    [
        ("type = 'order.paid' AND total >= 250", True, None),
        ("TYPE = 'Order.Paid'", False, None),
        ("express XOR total > 100", False, None),
        ("NOT (total < 100) OR coupon = 'x'", True, None),
        ("EXISTS coupon", False, None),
        ("coupon = 'x'", False, "missingAttribute"),
        ("subject LIKE 'eu/__'", True, None),
        (r"subject NOT LIKE 'eu\%'", True, None),
        ("total IN (100, '250')", True, None),
        ("total - count * 50", 100, None),
        ("-total / 100", -2, None),
        ("-total % 100", -50, None),
        ("total / (count - 3)", 0, "math"),
        ("total * 10000000", 0, "math"),
        ("type + 1", 0, "cast"),
        ("CONCAT_WS('-', UPPER(LEFT(subject, 2)), total, express)", "EU-250-true", None),
        ("SUBSTRING(type, 7)", "paid", None),
        ("LENGTH(TRIM('  ab '))", 2, None),
        ("RIGHT(subject, -1)", "eu/17", "functionEvaluation"),
        ("IS_INT(count) AND NOT IS_BOOL(subject)", True, None),
    ],
)
def test_evaluates_expression(text, value, error):
    assert evaluate(text, ORDER) == (value, type(value), error)


def test_passes_conformance_suite():
    for path in sorted(external_data.require(external_data.CESQL_SUITE).glob("*.yaml")):
        for case in yaml.load(path.read_text(), loader())["tests"]:
            check_conformance(case)


def check_conformance(case):
    text = str(case["expression"])  # YAML parses expressions such as TRUE and 0 as other types
    if case.get("error") in ("parse", "missingFunction"):
        with pytest.raises(InvalidExpression):
            compile_expression(text)
        return
    event = {**EVENT, **(case.get("event") or {}), **(case.get("eventOverrides") or {})}
    assert evaluate(text, event) == (case["result"], type(case["result"]), case.get("error")), case


OPERANDS = st.sampled_from(
    ["0", "7", str(MAX_INTEGER), "TRUE", "'a'", "'12'", "''", "total", "subject", "coupon", "EXISTS count"]
)
OPERATORS = st.sampled_from(["AND", "OR", "XOR", "=", "<>", "<", ">=", "+", "-", "*", "/", "%"])
UNARY_CALLS = st.sampled_from(["NOT ", "-", "ABS", "INT", "BOOL", "STRING", "LENGTH", "IS_INT", "UPPER"])
BINARY_CALLS = st.sampled_from(["LEFT", "RIGHT", "SUBSTRING", "CONCAT", "CONCAT_WS"])
EXPRESSIONS = st.recursive(
    OPERANDS,
    lambda inner: (
        st.builds("({}) {} ({})".format, inner, OPERATORS, inner)
        | st.builds("{}({})".format, UNARY_CALLS, inner)
        | st.builds("{}({}, {})".format, BINARY_CALLS, inner, inner)
        | st.builds("({}) IN ({})".format, inner, inner)
    ),
    max_leaves=8,
)


@given(st.text(max_size=60) | st.lists(OPERANDS | OPERATORS | st.sampled_from("(),'")).map(" ".join))
def test_any_text_compiles_or_is_rejected(text):
    with contextlib.suppress(InvalidExpression):
        assert evaluates_true(compile_expression(text), ORDER) in (True, False)


@given(EXPRESSIONS)
def test_valid_expression_has_a_value_of_a_cesql_type(text):
    value, kind, _ = evaluate(text, ORDER)

    assert kind in (bool, int, str)
    assert kind is not int or -MAX_INTEGER - 1 <= value <= MAX_INTEGER


@given(st.text("ab%_", max_size=12), st.text("ab", max_size=12))
def test_like_agrees_with_a_regular_expression(pattern, text):
    expected = re.fullmatch(pattern.replace("_", ".").replace("%", ".*"), text) is not None

    assert evaluates_true(compile_expression(f"subject LIKE '{pattern}'"), {"subject": text}) is expected


def test_like_agrees_with_a_regular_expression_on_all_short_texts():
    def words(letters, max_length):
        return [
            "".join(combination)
            for size in range(max_length + 1)
            for combination in itertools.product(letters, repeat=size)
        ]

    for pattern in (*words("ab%_", 3), "%a_%b%", "a%ab%_b"):
        like, plain = (
            compile_expression(f"subject LIKE '{pattern}'"),
            pattern.replace("_", ".").replace("%", ".*"),
        )
        for text in words("ab", 5):
            assert evaluates_true(like, {"subject": text}) is bool(re.fullmatch(plain, text)), (pattern, text)


def test_like_does_not_backtrack():
    assert not evaluates_true(compile_expression(f"subject LIKE '{'%a' * 50}b'"), {"subject": "a" * 1000})
