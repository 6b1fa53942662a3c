"""Which containers skip CrashLoopBackOff. tests/knative_install/test_fleet.py uses a real kubelet."""

import json

from automation.repair.container_restarts import choose_restart_image
from tests.automation.factories import FUNCTION, at
from tests.automation.instances import DIGEST, LABELS, define_pod
from tests.automation.tables import cases

RESTARTED = f"registry.test:5000/fn:restart-1@{DIGEST}"


def log_fatal(message):
    return json.dumps({"level": "critical", "logger": "wrapper", "message": message}, separators=(",", ":"))


def crash(state="CrashLoopBackOff", started=-6, restarts=1, unready=0, proxy=False, log="", **pod):
    times = {"startedAt": at(started).isoformat(), "finishedAt": at(0).isoformat()}
    ended = {"terminated": {"exitCode": 1, "message": log, **times}}
    states = {"terminated": ended, "running": {"running": {}}}
    container = {"name": "function", "restartCount": restarts, "imageID": f"mirror.test/fn@{DIGEST}"}
    container |= {"state": states.get(state, {"waiting": {"reason": state}}), "lastState": ended}
    condition = {"type": "ContainersReady", "status": "False", "lastTransitionTime": at(unready).isoformat()}
    return define_pod(container, {"name": "queue-proxy", "ready": proxy}, conditions=[condition], **pod)


@cases(
    backing_off=crash(),
    delay_not_reported_yet=crash("terminated"),
    too_brief_for_the_kubelet=crash(unready=-9, proxy=True),
    own_server=crash(log=log_fatal("the function's server exited with status 137")),
    own_server_panics=crash(
        log="panic: no block\n" + log_fatal("the function's server exited with status 2")
    ),
    restarted_before=crash(image=f"registry.test:5000/fn:restart-0@{DIGEST}"),
    unresolved_tag=crash(image="registry.test:5000/fn:latest"),
)
def test_container_that_has_served_gets_a_new_tag_for_its_digest(pod):
    assert choose_restart_image(pod, at(1), lambda _: False) == RESTARTED


@cases(
    running=crash("running"),
    missing_secret=crash("CreateContainerConfigError"),
    first_exit=crash("terminated", restarts=0),
    delay_was_reset=crash("terminated", started=-700),
    just_started=crash(started=-3),
    never_ready=crash(unready=-9),
    no_longer_starts=crash(proxy=True, log=log_fatal("cannot import handler.py: ConnectionError")),
    other_replica_was_first=crash(image=RESTARTED),
    evicted=crash("terminated", phase="Failed"),
    terminating=crash(metadata={"deletionTimestamp": "now"}),
    job=crash(metadata={"labels": LABELS}),
)
def test_other_containers_are_left_to_the_kubelet(pod):
    assert not choose_restart_image(pod, at(1), lambda _: False)


@cases(
    brief_process=(crash(), 100, ""),
    longest_delay=(crash(), 114, RESTARTED),
    too_brief_for_the_kubelet=(crash(unready=-9), 114, RESTARTED),
    probed_once_a_minute=(crash(started=-55), 1, RESTARTED),
    no_longer_starts=(crash(log=log_fatal("cannot import handler.py: ConnectionError")), 114, ""),
)
def test_crash_loop_slows_down_restarts(pod, seconds, image):
    assert choose_restart_image(pod, at(seconds), lambda function: function == FUNCTION) == image
