"""Tests Jobs on a running node, and the Job controller's decisions."""

from datetime import UTC, datetime, timedelta

import pytest

from local.emulator.apiserver.kinds import JOB
from local.emulator.node.job_rules import DeletedPods, plan
from tests.emulator.node.harness import NS, alive
from tests.support.waiting import eventually_async

START = datetime(2026, 1, 1, tzinfo=UTC)
LOST_NODE = {"action": "Count", "onPodConditions": [{"type": "DisruptionTarget"}]}
POLICY = {"rules": [LOST_NODE, {"action": "FailJob", "onExitCodes": {"operator": "NotIn", "values": [0, 3]}}]}


async def test_job_completes_and_expires_after_ttl(world):
    job = world.job("true", completions=3, parallelism=2, ttlSecondsAfterFinished=3600)
    await job.wait_for_field("conditions.Complete.reason", "CompletionsReached")
    assert (job["succeeded"], job["active"], job["failed"], len(job.pods())) == (3, None, None, 3)
    assert job["startTime"] <= job["completionTime"]
    metadata, uid = job.pods()[0].get()["metadata"], job.get()["metadata"]["uid"]
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": job.name, "uid": uid}
    assert metadata["ownerReferences"] == [owner | {"controller": True, "blockOwnerDeletion": True}]
    assert metadata["labels"]["batch.kubernetes.io/job-name"] == job.name
    assert metadata["labels"]["batch.kubernetes.io/controller-uid"] == uid
    job.patch(spec={"ttlSecondsAfterFinished": 0})
    await eventually_async(lambda: not job.get() and not job.pods())


@pytest.mark.parametrize("earlier", [0, 2])
async def test_backoff_limit_counts_earlier_failures(world, earlier):
    job = world.job("exit 1", backoffLimit=2)
    world.store.update_status(JOB, NS, job.name, {"failed": earlier})
    await job.wait_for_field("conditions.Failed.reason", "BackoffLimitExceeded")
    assert (job["failed"], len(job.pods())) == (3, 3 - earlier)


async def test_deadline_fails_job_after_grace_period(world, tmp_path):
    job = world.job(f"trap 'touch {tmp_path}/bye; exit' TERM; sleep 600 & echo; wait", backoffLimit=0)
    await (await eventually_async(job.pods))[0].first_line()
    job.patch(spec={"activeDeadlineSeconds": 1})
    await job.wait_for_field("conditions.Failed.reason", "DeadlineExceeded")
    assert (tmp_path / "bye").exists()
    await eventually_async(lambda: not job.pods())


async def test_suspended_job_has_no_pods(world, tmp_path):
    job = world.job(f"test -e {tmp_path}/go || exec sleep 600", suspend=True, backoffLimit=0)
    await job.wait_for_field("conditions.Suspended.status", "True")
    assert job.pods() == []
    job.patch(spec={"suspend": False})
    await job.wait_for_field("ready", 1)
    job.patch(spec={"suspend": True})
    await eventually_async(lambda: not job.pods())
    (tmp_path / "go").touch()
    job.patch(spec={"suspend": False})
    await job.wait_for_field("conditions.Complete.status", "True")
    assert job["failed"] is None


async def test_replaces_lost_pod_and_queues_excess_jobs(world):
    first = world.job("exec sleep 600", parallelism=2)
    await first.wait_for_field("ready", 2)
    await (lost := first.pods()[0]).delete()
    await eventually_async(
        lambda: [pod["main.ready"] for pod in first.pods() if pod.name != lost.name] == [True, True]
    )
    second, pids = world.job("true"), [pod.pid for pod in first.pods()]
    (waiting,) = await eventually_async(second.pods)
    await waiting.wait_for_field("conditions.PodScheduled.reason", "Unschedulable")
    assert waiting["phase"] == "Pending"
    await waiting.delete()

    await first.delete()
    await second.wait_for_field("conditions.Complete.status", "True")
    await eventually_async(lambda: not first.pods() and not any(map(alive, pids)))


def pod(phase, code=1, disrupted=False, **metadata):
    """Return a pod that has been in this phase since the start."""
    ended = {"terminated": {"finishedAt": START.isoformat(), "exitCode": code}} if phase == "Failed" else {}
    status = {"phase": phase, "containerStatuses": [{"name": "c", "state": ended}]}
    status["conditions"] = [{"type": "DisruptionTarget", "status": str(disrupted)}]
    return {"metadata": {"name": "p", "creationTimestamp": START.isoformat(), **metadata}, "status": status}


def decide(spec, pods, seconds, gone=None, status=None):
    status = {"startTime": START.isoformat()} if status is None else status
    job = {"metadata": {}, "spec": spec, "status": status}
    return plan(
        job, pods, gone or DeletedPods(), START + timedelta(seconds=seconds), backoff_seconds=(10, 360)
    )


def summarize(decided):
    words = ["create"] * decided.create + ["delete"] * len(decided.delete) + ["remove"] * decided.remove
    words += [
        f"{condition['type']}:{condition['reason']}"
        for condition in decided.status.get("conditions", ())[-1:]
    ]
    return " ".join(words + ([f"wake:{(decided.wake_at - START).seconds}"] if decided.wake_at else []))


RUNNING, SUCCEEDED, FAILED = pod("Running"), pod("Succeeded"), pod("Failed")
TERMINATING = pod("Running", deletionTimestamp="1")


@pytest.mark.parametrize(
    ("spec", "pods", "seconds", "expected"),
    [
        ({}, [], 0, "create"),
        ({}, [RUNNING], 0, ""),
        ({}, [SUCCEEDED, RUNNING], 0, "delete SuccessCriteriaMet:CompletionsReached"),
        ({"parallelism": 2}, [SUCCEEDED, RUNNING], 0, ""),
        ({"parallelism": 2, "completions": 3}, [], 0, "create create"),
        ({}, [FAILED], 9, "wake:10"),
        ({}, [FAILED], 10, "create"),
        ({}, [FAILED] * 2, 19, "wake:20"),
        ({}, [FAILED] * 3, 39, "wake:40"),
        ({}, [FAILED] * 6, 320, "create"),
        ({}, [FAILED] * 7, 0, "Failed:BackoffLimitExceeded"),
        ({"backoffLimit": 7}, [FAILED] * 7, 359, "wake:360"),
        ({"podFailurePolicy": POLICY}, [FAILED], 0, "Failed:PodFailurePolicy"),
        ({"podFailurePolicy": POLICY}, [pod("Failed", disrupted=True)], 10, "create"),
        ({"podFailurePolicy": POLICY}, [pod("Failed", code=3)], 10, "create"),
        ({"activeDeadlineSeconds": 60}, [RUNNING], 59.9, "wake:60"),
        ({"activeDeadlineSeconds": 60}, [RUNNING], 60, "delete FailureTarget:DeadlineExceeded"),
        ({"activeDeadlineSeconds": 60}, [TERMINATING], 60, "FailureTarget:DeadlineExceeded"),
    ],
)
def test_decision_ignores_removal_of_failed_pods(spec, pods, seconds, expected):
    gone, others = (
        DeletedPods(),
        [candidate for candidate in pods if candidate["status"]["phase"] != "Failed"],
    )
    for candidate in pods[len(others) :]:
        gone = gone.with_pod(candidate)
    assert (
        summarize(decide(spec, pods, seconds)) == summarize(decide(spec, others, seconds, gone)) == expected
    )


def test_job_status_keeps_start_failure_and_end():
    spec = {"activeDeadlineSeconds": 60, "ttlSecondsAfterFinished": 100}
    begun = decide(spec, [], 5, status={}).status
    failing = decide(spec, [RUNNING], 65, status=begun).status
    failed = decide({}, [], 70, DeletedPods(failed=1), failing).status
    assert (begun["startTime"], begun["active"], failed["failed"]) == ("2026-01-01T00:00:05Z", 1, 1)
    assert summarize(decide(spec, [], 169, status=failed)) == "Failed:DeadlineExceeded wake:170"
    assert decide(spec, [], 170, status=failed).remove
