"""Tenant-controlled text in pod statuses and in records of earlier versions."""

from dataclasses import replace

from automation.functions import serialization
from automation.functions.pending_approval import PendingApproval
from automation.functions.pod_status import process_exits
from components.manifests.function import CONTAINER
from tests.automation import factories
from tests.automation.factories import NOW
from tests.automation.tables import cases


@cases(("[" * 2000, "[" * 300), ('{"message": "hi\\ud83d"}', "hi?"))
def test_handles_any_termination_message(line, expected):
    ended = {"exitCode": 3, "finishedAt": NOW.isoformat(), "message": line}
    status = {"containerStatuses": [{"name": CONTAINER, "state": {"terminated": ended}}]}
    assert [end.why for end in process_exits({"metadata": {}, "status": status})] == [
        f"exit code 3: {expected}"
    ]


def test_stored_plan_hides_verdict_error_text():
    line = "calls: the last call fails: KeyError%s in a.py, line 3"
    ids = {"plan_id": "p", "id": "1", "source": "s", "type": "t", "rules": ("r",), "correlation_id": "c"}
    plan = PendingApproval(
        **ids, changes={}, time=NOW, at=NOW, expires_at=NOW, summary=(line % ": 'ada@example.org'",)
    )
    stored = serialization.dumps(replace(factories.running(), pending_approval=plan))
    assert serialization.loads(stored).pending_approval.as_json()["summary"] == [line % ""]
