"""Revisions, traffic and what a Service says about them."""

import asyncio
from dataclasses import replace

from automation.rollout_watcher import service_observation
from components.manifests.function import knative_service
from emulator.apiserver.kinds import CONFIGURATION, KSERVICE, POD, REVISION, ROUTE
from emulator.apiserver.store import Write
from emulator.serving.manifests import pod_of
from tests.components.examples import FUNCTION
from tests.emulator.node.world import NS, Live, until


async def test_a_new_service_says_what_knative_says_and_pins_its_image(fn):
    with fn.closed("start"):
        fn.apply()
        await until(lambda: fn.store.list(POD, fields="status.phase=Running"))
        assert fn["conditions.Ready.status"] == fn["conditions.RoutesReady.status"] == "Unknown"
    revision, image = await fn.deploy(), f"function@{fn.image.digest}"

    assert fn["url"] == fn["address.url"] == f"http://fn.{NS}.localhost:{fn.serving.gateway.port}"
    assert fn["latestCreatedRevisionName"] == revision.name == "fn-00001"
    assert fn["traffic"] == [{"revisionName": "fn-00001", "percent": 100, "latestRevision": True}]
    conditions = [one["type"] for one in fn["conditions"] if one["lastTransitionTime"]]
    assert conditions == ["ConfigurationsReady", "Ready", "RoutesReady"]
    assert revision["containerStatuses"] == [{"name": "user-container", "imageDigest": image}]
    assert revision.pods()[0].get()["spec"]["containers"][0]["image"] == image
    fn.patch(metadata={"labels": {"team": "a"}})
    assert (await fn.deploy("two")).name == "fn-00002", "only a changed template makes a revision"
    assert revision.get()


async def test_a_rollout_loses_no_request_and_lets_a_running_one_end_on_the_old_revision(fn):
    async def client():
        while (answer := await fn.send(method="POST", data=b"x"))["version"] != "three":
            assert answer["code"] == 200

    old = await fn.deploy("one", containerConcurrency=4)
    with fn.closed("held"):
        (long,), clients = await fn.begin(1), asyncio.gather(client(), client())
        second = await fn.deploy("two")
        await fn.deploy("three")
        await clients
        await until(lambda: not second.pods())
    assert (await long)["version"] == "one"
    await until(lambda: not old.pods())


async def test_a_revision_that_cannot_start_gets_503_and_never_the_traffic(fn):
    fn.apply("broken")
    await fn.has("conditions.RoutesReady.status", "False")
    answer = await fn.send(host=f"fn-00001.{NS}")
    assert (answer["code"], "cannot import the parser" in answer["message"]) == (503, True)
    assert fn["conditions.RoutesReady.reason"] == "RevisionMissing"
    await fn.deploy("two")
    await until(lambda: not Live(fn.world, REVISION, "fn-00001").pods())

    fn.apply("broken")
    await fn.has("conditions.Ready.reason", "RevisionFailed")
    message = 'Revision "fn-00003" failed with message: Container failed with: cannot import the parser'
    assert fn["conditions.Ready.message"].startswith(message)
    assert (fn["conditions.RoutesReady.status"], fn["latestReadyRevisionName"]) == ("True", "fn-00002")
    assert await fn.versions(2) == {"two": 2}


async def test_a_missing_image_or_revision_is_named_and_traffic_stays_where_it_is(fn):
    fn.apply(image="absent:v1")
    await fn.has("conditions.ConfigurationsReady.reason", "RevisionFailed")
    assert 'Unable to fetch image "absent:v1"' in fn["conditions.Ready.message"]
    assert Live(fn.world, REVISION, "fn-00001")["conditions.Ready.reason"] == "ContainerMissing"
    answer = await fn.send(host=f"fn-00001.{NS}")
    assert (answer["code"], 'Unable to fetch image "absent:v1"' in answer["message"]) == (503, True)
    fn.world.images.tag("absent:v1", fn.image.digest)
    await fn.has("conditions.Ready.status", "True")

    fn.patch(spec={"traffic": [{"revisionName": "fn-00042", "percent": 100}]})
    await fn.has("conditions.Ready.message", 'Revision "fn-00042" referenced in traffic not found.')
    assert fn["conditions.RoutesReady.reason"] == "RevisionMissing"
    assert fn["traffic"][0]["revisionName"] == "fn-00001"
    assert await fn.versions(2) == {"one": 2}


async def test_a_deleted_service_takes_everything_along_gets_no_new_pod_and_can_be_made_again(fn):
    for version, propagation in [("one", "Foreground"), ("again", "Background")]:
        revision = await fn.deploy(version, traffic=[{"latestRevision": True, "percent": 100, "tag": "blue"}])
        assert await fn.versions(1, host=f"blue-fn.{NS}") == {version: 1}
        (pod,), changes = revision.pods(), fn.store.watch(POD)
        await asyncio.gather(fn.delete(propagation=propagation), fn.send())
        await until(lambda: not any(fn.store.list(kind) for kind in (CONFIGURATION, REVISION, ROUTE, POD)))
        changes.close()
        assert {change.object["metadata"]["name"] async for change in changes} == {pod.name}
        assert [(await fn.send(host=f"{name}.{NS}"))["code"] for name in ("fn", "blue-fn")] == [404, 404]


async def test_traffic_is_split_by_percent_also_when_the_platform_starts_again(fn):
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
        shares = {one["revisionName"]: one["percent"] for one in change.object["status"]["traffic"]}
        assert shares == {"fn-00001": 60, "fn-00002": 40}


async def test_the_platforms_canary_gets_its_percent_once_it_is_ready_and_nothing_if_it_fails(fn):
    def apply(number, version, **rollout):
        """Apply a function's own Service, without what needs objects that are not here."""
        own = {"function_name": "fn", "namespace": NS, "image": "function:v1"}
        own["variables"] = (("VERSION", version),)
        service = knative_service(replace(FUNCTION, **own, number=number, **{"pending": True, **rollout}))
        spec = service["spec"]["template"]["spec"]
        del spec["serviceAccountName"], spec["volumes"]
        for name in ("envFrom", "securityContext", "volumeMounts"):
            del spec["containers"][0][name]
        fn.store.apply(KSERVICE, NS, "fn", service, Write("test"))

    async def seen(number, what):
        await until(
            lambda: (one := service_observation(fn.get())) and one.number == number and getattr(one, what)
        )
        return service_observation(fn.get())

    apply(1, "one")
    assert (await seen(1, "ready")).revision == "fn-00001"
    apply(2, "broken", percent=50, stable_revision="fn-00001")
    failed = await seen(2, "failed_since")
    assert failed.ready is False
    assert "cannot import the parser" in failed.message
    assert await fn.versions() == {"one": 10}
    apply(3, "one", percent=0, stable_revision="fn-00001")
    await seen(3, "ready")

    with fn.closed("start"):
        apply(4, "two", percent=20, stable_revision="fn-00001")
        assert await fn.versions() == {"one": 10}
    await seen(4, "ready")
    assert await fn.versions() == {"one": 8, "two": 2}
    assert await fn.versions(1, host=f"canary-fn.{NS}") == {"two": 1}
    apply(4, "two", percent=100, pending=False)
    await until(lambda: len(fn["traffic"]) == 1)
    assert await fn.versions() == {"two": 10}


async def test_the_name_of_a_pod_tells_its_revision_however_long_that_is(fn):
    revision, name = (await fn.deploy()).get(), f"{'f' * 50}-00001"
    pod = pod_of(revision | {"metadata": revision["metadata"] | {"name": name}}, {"user-container": "x:1"})
    assert pod["metadata"]["name"].rpartition("-deployment-")[0] == name


async def test_a_revision_that_was_ready_fails_and_blocks_the_route_until_it_is_left_out(fn):
    old = await fn.deploy("one")
    with fn.closed("one"):  # this version exits at every start
        await fn.send("/crash")
        await old.has("conditions.ContainerHealthy.status", "False")
        fn.apply(
            "two", traffic=[{"latestRevision": True, "percent": 100}, {"revisionName": old.name, "tag": "a"}]
        )
        await fn.has("latestReadyRevisionName", "fn-00002")
        assert fn["conditions.RoutesReady.message"] == 'Revision "fn-00001" failed to become ready.'
        assert [one["revisionName"] for one in fn["traffic"]] == [old.name]

        await fn.deploy("two")
        assert await fn.versions(2) == {"two": 2}
