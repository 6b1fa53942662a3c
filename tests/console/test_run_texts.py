"""Tests the titles of runs."""

import pytest

from automation.runs.run_texts import title_of
from tests.automation.functions.test_status import run


def test_title_falls_back_to_time():
    assert title_of(run()) == "order.created at 11:55:00 UTC"
    call = {"source": "shop", "type": "io.knative.lambda.invoke.sync", "subject": None}
    assert title_of(run(event=call)) == "invocation at 11:55:00 UTC"
    assert title_of(run(event={**call, "subject": "tp1/parser1"})) == "invocation at 11:55:00 UTC"
    assert (
        title_of(run(event={"source": "shop", "type": "", "subject": "parser1"})) == "request at 11:55:00 UTC"
    )
    assert title_of(run(event={**call, "subject": "order 1"})) == "order 1"


@pytest.mark.parametrize(
    ("data", "title"),
    [
        ({"order": 37, "id": 1}, "order.created at 11:55:00 UTC (order 37)"),
        ({"order": "order-37"}, "order.created at 11:55:00 UTC (order-37)"),
        ({"id": "c9"}, "order.created at 11:55:00 UTC (c9)"),
        ({"order": {"id": 1}, "id": ""}, "order.created at 11:55:00 UTC"),
        ([37], "order.created at 11:55:00 UTC"),
    ],
)
def test_data_extends_the_title(data, title):
    assert title_of(run(), data) == title
