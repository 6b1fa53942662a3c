"""A durable run, whose function checkpoints to the control plane through the network policies."""

from importlib.metadata import version

from kn_lambda.errors import Exit
from tests.knative.functions import SECONDS
from tests.node.public_packages import mirror_dependencies
from tests.support.waiting import eventually

SDK = "aws-durable-execution-sdk-python"
WORKFLOW = """import json

from aws_durable_execution_sdk_python import durable_execution
from aws_durable_execution_sdk_python.config import Duration


@durable_execution
def handler(event, context):
    total = context.step(lambda _: event["quantity"] * 4, name="charge")
    context.wait(Duration.from_seconds(1), name="pause")
    approver = context.wait_for_callback(lambda callback, _: None, name="approval")
    return {"total": total, "approver": json.loads(approver)["by"]}
"""


def test_a_run_resumes_after_a_wait_and_a_callback(create_function, environment, registries, tmp_path):
    requirements = f"{SDK}=={version(SDK)}\n"
    (tmp_path / "requirements.txt").write_text(requirements)
    mirror_dependencies(registries, tmp_path, tmp_path / "wheels")
    function = create_function("order")
    function.deploy(WORKFLOW, requirements, durable={})

    def find_run(state: str) -> dict | None:
        runs = function.list_runs()
        return next((run for run in runs if (run["kind"], run["state"]) == ("durable", state)), None)

    function.send("invoke.async", payload={"quantity": 3})
    eventually(lambda: (run := find_run("waiting")) and "approval" in str(run["waits_for"]), SECONDS)
    (run,) = (run for run in function.list_runs() if run["kind"] == "durable")
    status, output = environment.kn(tmp_path, "runs", "callback", run["id"], "approval", '{"by": "Ada"}')

    assert status == Exit.DONE, output
    finished = eventually(lambda: find_run("succeeded"), SECONDS)
    assert (finished["id"], finished["result"]) == (run["id"], {"total": 12, "approver": "Ada"})
