"""Texts of tenants in pod statuses and in records of earlier versions."""

from automation.functions.plans import PendingApproval
from automation.functions.pods import process_exits
from components.manifests.function import CONTAINER
from tests.automation.tables import cases
from tests.automation.worlds import NOW


@cases(("[" * 2000, "[" * 300), ('{"message": "hi\\ud83d"}', "hi?"))
def test_a_process_may_end_with_any_last_line(line, expected):
    ended = {"exitCode": 3, "finishedAt": NOW.isoformat(), "message": line}
    status = {"containerStatuses": [{"name": CONTAINER, "state": {"terminated": ended}}]}
    assert [end.why for end in process_exits({"metadata": {}, "status": status})] == [
        f"exit code 3: {expected}"
    ]


def test_a_pending_plan_does_not_show_the_error_text_of_a_verdict():
    line = "calls: the last call fails: KeyError%s in a.py, line 3"
    ids = {"plan_id": "p", "id": "1", "source": "s", "type": "t", "rules": (), "correlation_id": "c"}
    plan = PendingApproval(
        **ids, changes={}, time=NOW, at=NOW, expires_at=NOW, summary=(line % ": 'ada@example.org'",)
    )
    assert plan.as_json()["summary"] == [line % ""]
