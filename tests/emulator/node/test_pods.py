"""Tests the pod lifecycle. Slow pods run concurrently."""

import asyncio
import os
import signal
import sys
from subprocess import PIPE

import pytest

from local.emulator import log_files
from local.emulator.apiserver.kinds import CONFIGMAP, EVENT, POD
from local.emulator.node import kubernetes_events, probes
from local.emulator.node.pod import PodWorker
from tests.emulator.node.harness import NS, alive, python, running_node, shell
from tests.support.tinyserver import Response, TinyServer
from tests.support.waiting import eventually_async

FALLBACK = {"terminationMessagePolicy": "FallbackToLogsOnError"}
SMALL = {"resources": {"limits": {"memory": "24Mi"}}}
HOLD = "import time; held = b'x' * ({} << 20); time.sleep({})"
WORK = {"work": {"emptyDir": {}}}
STUBBORN = "trap '' TERM; sleep 600 & echo $$$$ $!; wait"
PLATFORM = f"""
import asyncio, importlib, pathlib, sys
from tests.emulator.node.harness import running_node, shell

async def main():
    async with running_node(pathlib.Path(sys.argv[1])) as world:
        print(await world.run(shell({STUBBORN!r})).first_line(), flush=True)
        await asyncio.sleep(600)

importlib.import_module(sys.argv[2]).run(main())
"""


async def wait_until_exited(pids):
    await eventually_async(lambda: not any(map(alive, pids.split())))


async def test_termination_has_code_reason_and_message(world):
    rootfs = world.images.resolve("sh").rootfs
    ends = [
        (shell("echo hello", **FALLBACK), 0, "Completed", None),
        (shell("echo told >/dev/termination-log; echo said; exit 3", **FALLBACK), 3, "Error", "told\n"),
        (shell(f"echo File {rootfs}/app/a.py; exit 1", **FALLBACK), 1, "Error", "File /app/a.py\n"),
        (shell("echo said; kill -9 $$$$"), 137, "Error", None),
        (shell("", command=["typo"]), 128, "StartError", 'exec: "typo": executable file not found in $PATH'),
        (python(HOLD.format(30, 600), **SMALL), 137, "OOMKilled", None),
        (shell(f'python -Sc "{HOLD.format(30, 600)}"; true', **SMALL), 137, "OOMKilled", None),
        (python(HOLD.format(10, 0.6), **SMALL), 0, "Completed", None),
    ]
    for pod, (code, reason, message) in [(world.run(container), end) for container, *end in ends]:
        await pod.wait_for_field("phase", "Failed" if code else "Succeeded")
        end = pod["main.state.terminated"]
        assert (end["exitCode"], end["reason"], end.get("message")) == (code, reason, message)
        assert (end["startedAt"] <= end["finishedAt"], pod["conditions.Ready.status"]) == (True, "False")


async def test_follows_log_until_pod_and_children_exit(world):
    pod = world.run(shell("trap 'echo last; exit' USR1; sleep 600 & echo $!; wait"))
    child = await pod.first_line()
    await pod.wait_for_field("main.ready")
    conditions = ["PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled"]
    assert {condition["type"]: condition["status"] for condition in pod["conditions"]} == dict.fromkeys(
        conditions, "True"
    )
    assert (pod["phase"], pod["podIP"][:4]) == ("Running", "127.")
    assert pod.events() == {"Scheduled", "Pulled", "Started"}

    asyncio.get_running_loop().call_soon(os.kill, pod.pid, signal.SIGUSR1)
    assert await pod.log(follow=True) == f"{child}\nlast\n"
    await wait_until_exited(child)


async def test_crash_loop_backs_off_with_fresh_tmp(world):
    pod = world.run(shell("ls $TMPDIR; touch $TMPDIR/seen; echo boom; exit 2"), restartPolicy="Always")
    await eventually_async(lambda: pod["main.state.waiting"] and pod["main.restartCount"] >= 2)
    assert (pod["main.lastState.terminated.exitCode"], "BackOff" in pod.events()) == (2, True)
    assert await pod.log(previous=True) == "boom\n"
    await pod.wait_for_field("main.state.waiting.reason", "CrashLoopBackOff")
    await pod.delete()


async def test_init_containers_run_in_order(world):
    init = [shell(f"echo {name} >> /work/order", name, mounts={"work": "/work"}) for name in ("one", "two")]
    meet = "touch /{0}/{0}; until test -e /{0}/{1}; do sleep 0.01; done; cat /{0}/order"
    pair = [shell(meet.format(own, other), own, mounts={"work": f"/{own}"}) for own, other in ("ab", "ba")]
    ordered = world.run(*pair, initContainers=init, volumes=WORK)
    stuck = world.run(shell("echo never"), initContainers=[shell("exit 7", "first")])

    assert await ordered.output("b") == "one\ntwo\n"
    assert [status["state"]["terminated"]["exitCode"] for status in ordered["initContainerStatuses"]] == [
        0,
        0,
    ]
    await stuck.wait_for_field("phase", "Failed")
    assert stuck["conditions.Initialized.status"] == "False"
    assert stuck["main.state.waiting.reason"] == "PodInitializing"


async def test_sidecar_starts_first_and_ends_last(world, tmp_path):
    wait = f"until test -e {tmp_path}/up; do sleep 0.01; done"
    startup = {"exec": {"command": ["sh", "-c", wait]}, "timeoutSeconds": 60}
    side = shell("exec sleep 600", "side", restartPolicy="Always", startupProbe=startup)
    pod = world.run(shell(f"ls {tmp_path}/up"), initContainers=[side])
    await eventually_async(lambda: pod["initContainerStatuses.side.state.running"])
    assert pod["main.state.waiting.reason"] == "PodInitializing"
    assert pod["initContainerStatuses.side.started"] is False
    (tmp_path / "up").touch()
    assert (await pod.output(), pod["conditions.Initialized.status"]) == (f"{tmp_path}/up\n", "True")
    assert pod["initContainerStatuses.side.state.terminated"]


async def test_probes_control_readiness_startup_and_liveness(tmp_path, monkeypatch):
    # The containers are other processes, so time is real. No assertion depends on the period.
    monkeypatch.setattr(probes, "_period", lambda probe: 0.05)

    def run_with_probes(**probe_specs):
        strict = {
            name: {"failureThreshold": 1, "timeoutSeconds": 20, **spec} for name, spec in probe_specs.items()
        }
        container = shell("exec sleep 600", ports=[{"containerPort": 8080}], **strict)
        return world.run(container, restartPolicy="Always")

    with TinyServer() as server:
        async with running_node(tmp_path, own_addresses=False) as world:
            http, server.handler = {"httpGet": {"port": server.port}}, lambda _: Response(503)
            web, mute = (
                run_with_probes(readinessProbe=http),
                run_with_probes(startupProbe={"tcpSocket": {"port": 8080}}),
            )
            is_up = {"exec": {"command": ["test", "-e", f"{tmp_path}/up"]}, "failureThreshold": 600}
            slow = run_with_probes(startupProbe=is_up, livenessProbe={"exec": {"command": ["false"]}})
            await eventually_async(lambda: len(server.requests) > 1 and slow["phase"] == "Running")
            assert (web["main.ready"], slow["main.started"], slow["main.ready"]) == (False, False, False)

            server.handler = lambda _: Response(200)
            (tmp_path / "up").touch()
            await web.wait_for_field("main.ready")
            server.handler = lambda _: Response(400)
            await slow.wait_for_field("main.ready")
            await web.wait_for_field("main.ready", False)
            for killed in (mute, slow):
                await killed.wait_for_field("main.lastState.terminated.exitCode", 143)
            assert ("Unhealthy" in web.events(), web["main.restartCount"]) == (True, 0)
            assert "Killing" in mute.events()


async def test_termination_sends_sigterm_then_sigkill(world, tmp_path, monkeypatch):
    started, enforce_deadline = asyncio.Event(), PodWorker._enforce_deadline

    async def enforce_deadline_after_start(worker):
        await started.wait()  # on a busy machine, starting a process can take longer than the deadline
        await enforce_deadline(worker)

    monkeypatch.setattr(PodWorker, "_enforce_deadline", enforce_deadline_after_start)
    polite = world.run(shell(f"trap 'sleep 0.1; touch {tmp_path}/bye; exit' TERM; sleep 600 & echo; wait"))
    stubborn = world.run(shell(STUBBORN), terminationGracePeriodSeconds=1)
    late = world.run(shell("echo $$$$; exec sleep 600"), activeDeadlineSeconds=1)
    pids = " ".join([await pod.first_line() for pod in (late, polite, stubborn)])
    started.set()

    await asyncio.gather(polite.delete(), stubborn.delete(), late.wait_for_field("phase", "Failed"))
    assert (tmp_path / "bye").exists()
    assert "Killing" in polite.events()
    assert late["reason"] == "DeadlineExceeded"
    await wait_until_exited(pids)


async def test_pod_deleted_before_start_is_removed(world):
    first = world.run(shell("sleep 600"), name="brief")
    world.store.delete(POD, NS, "brief")
    assert not first.get()
    assert await world.run(shell("echo second"), name="brief").output() == "second\n"


async def test_stopping_node_kills_processes(tmp_path):
    async with running_node(tmp_path) as world:
        pids = await world.run(shell(STUBBORN)).first_line()
        assert [alive(pid) for pid in pids.split()] == [True, True]
    await wait_until_exited(pids)


@pytest.mark.parametrize(("loop", "number"), [("asyncio", signal.SIGTERM), ("uvloop", signal.SIGKILL)])
async def test_killing_platform_kills_processes(tmp_path, loop, number):
    command = sys.executable, "-c", PLATFORM, tmp_path, loop
    platform = await asyncio.create_subprocess_exec(*command, stdout=PIPE)
    pids = (await platform.stdout.readline()).decode()
    assert [alive(pid) for pid in pids.split()] == [True, True]
    platform.send_signal(number)
    await platform.wait()
    await wait_until_exited(pids)


async def test_events_are_aggregated_and_capped(world):
    recorder, about = kubernetes_events.Recorder(world.store, "test"), world.make(CONFIGMAP).get()
    for reason in ("First", "Second", "Second", *map(str, range(499))):
        recorder.record(about, reason, "text")
    counts = {event["reason"]: event["count"] for event in world.store.list(EVENT)}
    assert (counts.get("First"), counts["Second"], len(counts)) == (None, 2, 500)


def test_oversized_log_keeps_newer_half(tmp_path):
    line = b"x" * 1023 + b"\n"
    with (tmp_path / "0.log").open("ab", buffering=0) as writer:
        writer.write(line * 10241)
        log_files.shorten(tmp_path / "0.log")
        writer.write(b"newest\n")
    expected = b"[5122 earlier lines are left out]\n" + line * 5119 + b"newest\n"
    assert (tmp_path / "0.log").read_bytes() == expected
