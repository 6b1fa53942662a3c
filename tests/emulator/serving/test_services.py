"""Tests revisions, traffic and Service status."""

import asyncio
from dataclasses import replace

from automation.rollouts.rollout_watcher import service_observation
from components.manifests.function import knative_service
from local.emulator.apiserver.kinds import CONFIGURATION, KSERVICE, POD, REVISION, ROUTE
from local.emulator.apiserver.store import Write
from local.emulator.serving.manifests import ROUTING_STATE_LABEL, pod_of
from tests.components.examples import FUNCTION
from tests.emulator.node.harness import NS, LiveObject
from tests.support.waiting import eventually_async


async def test_new_service_has_knative_status(fn):
    with fn.closed("start"):
        fn.apply()
        await eventually_async(lambda: fn.store.list(POD, fields="status.phase=Running"))
        assert fn["conditions.Ready.status"] == fn["conditions.RoutesReady.status"] == "Unknown"
    revision, image = await fn.deploy(), f"function@{fn.image.digest}"

    assert fn["url"] == fn["address.url"] == f"http://fn.{NS}.localhost:{fn.serving.gateway.port}"
    assert fn["latestCreatedRevisionName"] == revision.name == "fn-00001"
    assert fn["traffic"] == [{"revisionName": "fn-00001", "percent": 100, "latestRevision": True}]
    conditions = [condition["type"] for condition in fn["conditions"] if condition["lastTransitionTime"]]
    assert conditions == ["ConfigurationsReady", "Ready", "RoutesReady"]
    assert revision["containerStatuses"] == [{"name": "user-container", "imageDigest": image}]
    assert revision.pods()[0].get()["spec"]["containers"][0]["image"] == image
    fn.patch(metadata={"labels": {"team": "a"}})
    assert (await fn.deploy("two")).name == "fn-00002", "only a changed template makes a revision"
    await eventually_async(lambda: revision.get()["metadata"]["labels"][ROUTING_STATE_LABEL] == "reserve")


async def test_rollout_drains_without_losing_requests(fn):
    async def client():
        while (response := await fn.send(method="POST", data=b"x"))["version"] != "three":
            assert response["code"] == 200

    old = await fn.deploy("one", containerConcurrency=4)
    with fn.closed("held"):
        (long,), clients = await fn.start_requests(1), asyncio.gather(client(), client())
        second = await fn.deploy("two")
        await fn.deploy("three")
        await clients
        await eventually_async(lambda: not second.pods())
        assert old.get()["metadata"]["labels"][ROUTING_STATE_LABEL] == "active"
    assert (await long)["version"] == "one"
    await eventually_async(lambda: not old.pods())
    await eventually_async(lambda: old.get()["metadata"]["labels"][ROUTING_STATE_LABEL] == "reserve")


async def test_failed_revision_never_gets_traffic(fn):
    fn.apply("broken")
    await fn.wait_for_field("conditions.RoutesReady.status", "False")
    response = await fn.send(host=f"fn-00001.{NS}")
    assert (response["code"], "cannot import the parser" in response["message"]) == (503, True)
    assert fn["conditions.RoutesReady.reason"] == "RevisionMissing"
    await fn.deploy("two")
    await eventually_async(lambda: not LiveObject(fn.world, REVISION, "fn-00001").pods())

    fn.apply("broken")
    await fn.wait_for_field("conditions.Ready.reason", "RevisionFailed")
    message = 'Revision "fn-00003" failed with message: Container failed with: cannot import the parser'
    assert fn["conditions.Ready.message"].startswith(message)
    assert (fn["conditions.RoutesReady.status"], fn["latestReadyRevisionName"]) == ("True", "fn-00002")
    assert await fn.versions(2) == {"two": 2}


async def test_missing_image_or_revision_keeps_traffic(fn):
    fn.apply(image="absent:v1")
    await fn.wait_for_field("conditions.ConfigurationsReady.reason", "RevisionFailed")
    assert 'Unable to fetch image "absent:v1"' in fn["conditions.Ready.message"]
    assert LiveObject(fn.world, REVISION, "fn-00001")["conditions.Ready.reason"] == "ContainerMissing"
    response = await fn.send(host=f"fn-00001.{NS}")
    assert (response["code"], 'Unable to fetch image "absent:v1"' in response["message"]) == (503, True)
    fn.world.images.tag("absent:v1", fn.image.digest)
    await fn.wait_for_field("conditions.Ready.status", "True")

    fn.patch(spec={"traffic": [{"revisionName": "fn-00042", "percent": 100}]})
    await fn.wait_for_field(
        "conditions.Ready.message", 'Revision "fn-00042" referenced in traffic not found.'
    )
    assert fn["conditions.RoutesReady.reason"] == "RevisionMissing"
    assert fn["traffic"][0]["revisionName"] == "fn-00001"
    assert await fn.versions(2) == {"one": 2}


async def test_deleted_service_cascades_and_can_be_recreated(fn):
    for version, propagation in [("one", "Foreground"), ("again", "Background")]:
        revision = await fn.deploy(version, traffic=[{"latestRevision": True, "percent": 100, "tag": "blue"}])
        assert await fn.versions(1, host=f"blue-fn.{NS}") == {version: 1}
        (pod,), changes = revision.pods(), fn.store.watch(POD)
        await asyncio.gather(fn.delete(propagation=propagation), fn.send())
        await eventually_async(
            lambda: not any(fn.store.list(kind) for kind in (CONFIGURATION, REVISION, ROUTE, POD))
        )
        changes.close()
        assert {change.object["metadata"]["name"] async for change in changes} == {pod.name}
        assert [(await fn.send(host=f"{name}.{NS}"))["code"] for name in ("fn", "blue-fn")] == [404, 404]


async def test_traffic_split_survives_restart(fn):
    traffic = [{"revisionName": "fn-00001", "percent": 60, "tag": "old"}, {"percent": 40}]
    revisions = await fn.deploy("one"), await fn.deploy("two", traffic=traffic)
    assert fn["traffic"][0]["url"] == f"http://old-fn.{NS}.localhost:{fn.serving.gateway.port}"
    await fn.serving.stop()
    await asyncio.gather(*(pod.delete() for revision in revisions for pod in revision.pods()))

    changes = fn.store.watch(ROUTE)
    await fn.serve()
    assert await fn.versions() == {"one": 6, "two": 4}
    changes.close()
    async for change in changes:
        shares = {target["revisionName"]: target["percent"] for target in change.object["status"]["traffic"]}
        assert shares == {"fn-00001": 60, "fn-00002": 40}


async def test_canary_gets_traffic_only_when_ready(fn):
    def apply(number, version, **rollout):
        """Apply a function's Service, without the fields that need other objects."""
        overrides = {"function_name": "fn", "namespace": NS, "image": "function:v1"}
        overrides["variables"] = (("VERSION", version),)
        service = knative_service(
            replace(FUNCTION, **overrides, number=number, **{"pending": True, **rollout})
        )
        spec = service["spec"]["template"]["spec"]
        del spec["serviceAccountName"], spec["volumes"]
        for name in ("envFrom", "securityContext", "volumeMounts"):
            del spec["containers"][0][name]
        fn.store.apply(KSERVICE, NS, "fn", service, Write("test"))

    async def wait_for_rollout(number, attribute):
        await eventually_async(
            lambda: (
                (one := service_observation(fn.get())) and one.number == number and getattr(one, attribute)
            )
        )
        return service_observation(fn.get())

    apply(1, "one")
    assert (await wait_for_rollout(1, "ready")).revision == "fn-00001"
    apply(2, "broken", percent=50, stable_revision="fn-00001")
    failed = await wait_for_rollout(2, "failed_since")
    assert failed.ready is False
    assert "cannot import the parser" in failed.message
    assert await fn.versions() == {"one": 10}
    apply(3, "one", percent=0, stable_revision="fn-00001")
    await wait_for_rollout(3, "ready")

    with fn.closed("start"):
        apply(4, "two", percent=20, stable_revision="fn-00001")
        assert await fn.versions() == {"one": 10}
    await wait_for_rollout(4, "ready")
    assert await fn.versions() == {"one": 8, "two": 2}
    assert await fn.versions(1, host=f"canary-fn.{NS}") == {"two": 1}
    apply(4, "two", percent=100, pending=False)
    await eventually_async(lambda: len(fn["traffic"]) == 1)
    assert await fn.versions() == {"two": 10}


async def test_pod_name_contains_long_revision_name(fn):
    revision, name = (await fn.deploy()).get(), f"{'f' * 50}-00001"
    pod = pod_of(revision | {"metadata": revision["metadata"] | {"name": name}}, {"user-container": "x:1"})
    assert pod["metadata"]["name"].rpartition("-deployment-")[0] == name


async def test_failed_revision_blocks_route_until_removed(fn):
    old = await fn.deploy("one")
    with fn.closed("one"):  # this version exits at every start
        await fn.send("/crash")
        await old.wait_for_field("conditions.ContainerHealthy.status", "False")
        fn.apply(
            "two", traffic=[{"latestRevision": True, "percent": 100}, {"revisionName": old.name, "tag": "a"}]
        )
        await fn.wait_for_field("latestReadyRevisionName", "fn-00002")
        assert fn["conditions.RoutesReady.message"] == 'Revision "fn-00001" failed to become ready.'
        assert [target["revisionName"] for target in fn["traffic"]] == [old.name]

        await fn.deploy("two")
        assert await fn.versions(2) == {"two": 2}
