import pytest

from installer.pod_watcher import describe_problems


def waiting(reason, message="", **fields):
    return {"name": "main", "state": {"waiting": {"reason": reason, "message": message}}, **fields}


@pytest.mark.parametrize(
    ("status", "problems"),
    [
        ({}, []),
        ({"containerStatuses": [waiting("ContainerCreating")]}, []),
        (
            {"conditions": [{"reason": "Unschedulable", "message": "1 Insufficient cpu."}]},
            ["cannot be scheduled: 1 Insufficient cpu."],
        ),
        (
            {"initContainerStatuses": [waiting("ImagePullBackOff", "no such\n\x1bimage")]},
            ["ImagePullBackOff: no such image"],
        ),
        (
            {"containerStatuses": [waiting("CrashLoopBackOff", lastState={"terminated": {"exitCode": 2}})]},
            ["container main keeps exiting with code 2"],
        ),
    ],
)
def test_problems_of_a_pod(status, problems):
    assert [*describe_problems({"status": status})] == problems
