"""Schedules without Knative Eventing: CronJobs whose pods send events to the consumer."""

from tests.knative.functions import SECONDS
from tests.support.waiting import eventually

HANDLER = """def handler(event, context):
    return [event["report"], context.metadata["schedule"]]
"""


def test_a_schedule_invokes_its_function_until_it_is_removed(create_function, environment):
    function = create_function("scheduled")
    schedule = {"name": "often", "schedule": "0,5 * * * * *", "timeZone": "Europe/Berlin"}
    function.deploy(HANDLER, schedules=[{**schedule, "payload": {"report": "$(sales)"}}])

    eventually(lambda: sum(bool(run["result"]) for run in function.list_runs()) >= 2, SECONDS)
    assert {tuple(run["result"]) for run in function.list_runs() if run["result"]} == {("$(sales)", "often")}

    (cron_job,) = function.list_objects("/apis/batch/v1", "cronjobs")
    path = "/apis/batch/v1/namespaces/{namespace}/cronjobs/{name}".format(**cron_job["metadata"])
    environment.server.patch(path, {"spec": {"suspend": True}})
    eventually(lambda: "spec.suspend" in str(function.describe()["drift"]), SECONDS)

    function.submit(HANDLER, schedules=[])
    eventually(lambda: not function.list_objects("/apis/batch/v1", "cronjobs"), SECONDS)
