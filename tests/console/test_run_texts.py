"""What pages say of a run."""

from console.run_texts import title_of
from tests.automation.functions.test_status import run


def test_a_run_without_a_subject_is_titled_by_its_time():
    assert title_of(run()) == "order.created at 11:55:00 UTC"
    call = {"type": "io.knative.lambda.invoke.sync", "subject": None}
    assert title_of(run(event=call)) == "call at 11:55:00 UTC"
    assert title_of(run(event={**call, "subject": "tp1/parser1"})) == "call at 11:55:00 UTC"
    assert title_of(run(event={**call, "subject": "order 1"})) == "order 1"
