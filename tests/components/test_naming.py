"""Tests that generated names are valid, stable and unique."""

import re

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from components import naming

IDS = st.text("aA1-._", min_size=1, max_size=4) | st.text("abcXYZ019-._", min_size=1, max_size=63)
USUAL_IDS = ("0307ea43639b4616b044d190310a26bd", "0197ad6c10b973b2b854a0e652155b7e")


@pytest.mark.parametrize(
    ("third_party", "parser", "name"),
    [
        ("demo", "hello", "lambda-demo-hello"),
        ("demo", "hello-world", "lambda-demo-hello-world"),
        ("Demo", "hello", "lambda-demo-hello-e9b02f8b"),
        ("a-b", "c", "lambda-a-b-c-1d413c91"),
        ("a", "b_c", "lambda-a-b-c-093255e8"),
        (*USUAL_IDS, "lambda-0307ea43639b4616-0197ad6c10b973b-b6718cd8"),
    ],
)
def test_a_function_is_named_after_its_ids(third_party, parser, name):
    assert naming.function_name(third_party, parser) == name
    assert naming.stack_name(third_party, parser) == "fn-" + name.removeprefix("lambda-")


@given(st.text(), st.text())
def test_any_ids_give_valid_names(third_party, parser):
    for name in (naming.function_name(third_party, parser), naming.fallback_name(third_party, parser)):
        image = naming.image_uri("registry.test:5000", "functions", third_party, name, "ab" * 32)
        assert re.fullmatch(r"registry\.test:5000/functions:\w[\w.-]{0,127}", image)
        assert re.fullmatch(r"[a-z][a-z0-9-]{0,48}[a-z0-9]", name)
        assert naming.is_function_name(name)
        assert naming.stack_of(name).startswith(naming.stack_prefix(third_party))
    assert not naming.is_fallback_name(naming.function_name(third_party, parser))
    assert re.fullmatch(r"[a-z][a-z0-9-]{0,61}[a-z0-9]", naming.job_name(third_party, parser, "build-1"))
    assert re.fullmatch(r"[A-Za-z0-9_.-]{1,100}", naming.stack_name(third_party, parser))


@given(st.tuples(IDS, IDS), st.tuples(IDS, IDS))
@example(("a", "b-c"), ("a-b", "c"))
@example(("a", "b"), ("A", "b"))
@example(("a", "b.c"), ("a", "b-c"))
@example(("x" * 40, "y"), ("x" * 41, "y"))
@example(("Demo", "hello"), ("demo", "hello-e9b02f8b"))
def test_function_and_job_names_are_unique(one, other):
    for name in (naming.function_name, naming.fallback_name, naming.stack_name, naming.job_name):
        assert (name(*one) == name(*other)) == (one == other)
    assert (naming.job_name("a", "b", one[0]) == naming.job_name("a", "b", other[0])) == (one[0] == other[0])


@pytest.mark.parametrize(("one", "other"), [(["ab"], ["a", "b"]), (["a", ""], ["a"]), ([], [""])])
def test_digest_distinguishes_part_boundaries(one, other):
    assert naming.digest(*one) != naming.digest(*other)


@pytest.mark.parametrize(
    ("named", "parts", "name"),
    [
        (naming.secret_prefix, "acme", "function-acme-"),
        (naming.secret_prefix, "acme-eu", f"function-acmeeu.{naming.digest('acme-eu')}-"),
        (naming.secret_prefix, "ACME", f"function-acme.{naming.digest('ACME')}-"),
        (naming.own_source_prefix, "tp1 p1", "third-party/tp1/parser/p1/"),
        (naming.source_prefix, "p1", "global/parser/p1/"),
        (naming.context_folder, "t1 p1", "build-context/p1/t1/"),
        (naming.context_key, "t1 p1 hash", "build-context/p1/t1/hash/context.tar.gz"),
        (naming.event_trigger_name, "network.notifi.lambda.job.start", "knative-lambda-builder-job-start"),
        (naming.event_trigger_name, "io.knative.lambda.invoke.async", "knative-lambda-builder-invoke-async"),
    ],
)
def test_secret_storage_and_trigger_names(named, parts, name):
    assert named(*parts.split()) == name


def test_label_values_follow_kubernetes_rules():
    valid, others = ["a", "A.b_c-9", "a" * 63], ["a" * 64, "", "-a", "a\n", "a/b"]
    assert [*filter(naming.is_label_value, valid + others)] == valid
