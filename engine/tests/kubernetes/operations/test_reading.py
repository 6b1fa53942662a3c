"""Refreshes and imports."""

import pytest

from engine.kubernetes.operations.reading import SINGLE_READS
from engine.tests.kubernetes.sample_config_map import PATH, URN, inputs, live, outputs
from tests.support.tinyserver import Response, status


def test_refresh_reports_missing_object(provider, server):
    server.answers = [status(404, "NotFound", "gone")]

    assert (
        provider.read(urn=URN, id="default/settings", inputs=inputs(), outputs=outputs(inputs())).id is None
    )


def refresh(provider, name):
    document = {**inputs(a="1"), "metadata": {"name": name, "namespace": "default"}}
    return provider.read(urn=URN, id=f"default/{name}", inputs=document, outputs=outputs(document))


class Namespace:
    """Serves the ConfigMaps of one namespace, singly and in pages. `listed` is the list status code."""

    def __init__(self, names, listed=200):
        self.objects = {
            name: live({**inputs(a="1"), "metadata": {"name": name, "namespace": "default"}})
            for name in names
        }
        self.listed = listed

    def __call__(self, request):
        name = request.path.removeprefix(PATH).lstrip("/")
        if name:
            config_map = self.objects.get(name)
            return Response(200, config_map) if config_map else status(404, "NotFound", "gone")
        if self.listed != 200:
            return status(self.listed, "Refused", "no")
        first, limit = int(request.query.get("continue", 0)), int(request.query["limit"])
        items = [
            {key: value for key, value in item.items() if key not in ("apiVersion", "kind")}
            for item in list(self.objects.values())[first : first + limit]
        ]
        more = {"continue": str(first + limit)} if first + limit < len(self.objects) else {}
        return Response(200, {"metadata": {"resourceVersion": "9", **more}, "items": items})


def lists(server):
    return [request.query for request in server.requests if request.path == PATH]


def test_many_objects_use_one_list(provider, server):
    names = [f"settings-{index}" for index in range(100)]
    server.handler = Namespace(names)
    results = [refresh(provider, name) for name in names]

    assert [result.id for result in results] == [f"default/{name}" for name in names]
    assert {result.outputs["kind"] for result in results} == {"ConfigMap"}
    assert len(lists(server)) == 1
    assert len(server.requests) == 1 + SINGLE_READS


def test_few_objects_use_single_reads(provider, server):
    server.handler = Namespace([f"settings-{index}" for index in range(SINGLE_READS)])
    for name in server.handler.objects:
        refresh(provider, name)

    assert lists(server) == []


def test_crowded_namespace_costs_one_page(provider, server):
    server.handler = Namespace([f"settings-{index:05}" for index in range(2000)])
    ours = [f"settings-{index:05}" for index in range(1990, 2000)]
    assert all(refresh(provider, name).id for name in ours)

    assert [query.get("continue") for query in lists(server)] == [None]
    assert len(server.requests) == 1 + len(ours)


def test_reads_more_pages_when_needed(provider, server):
    names = [f"settings-{index:05}" for index in range(700)]
    server.handler = Namespace(names)
    assert all(refresh(provider, name).id for name in names)

    assert [query.get("continue") for query in lists(server)] == [None, "500"]
    assert len(server.requests) == 2 + SINGLE_READS


@pytest.mark.parametrize("code", [403, 410])
def test_failed_list_falls_back_to_single_reads(provider, server, code):
    server.handler = Namespace([f"settings-{index}" for index in range(20)], listed=code)

    assert all(refresh(provider, name).id for name in server.handler.objects)
    assert len(lists(server)) == 1


def test_object_missing_from_list_is_fetched(provider, server):
    server.handler = Namespace([f"settings-{index}" for index in range(20)])
    for name in list(server.handler.objects)[:10]:
        refresh(provider, name)
    late = live({**inputs(a="1"), "metadata": {"name": "late", "namespace": "default"}})
    server.handler.objects["late"] = late

    assert refresh(provider, "late").id == "default/late"
    assert refresh(provider, "never").id is None


def test_list_cache_is_invalidated(provider, server):
    server.handler = Namespace([f"settings-{index}" for index in range(20)])
    names = list(server.handler.objects)
    for name in names[:10]:
        refresh(provider, name)
    server.handler.objects[names[9]]["data"] = {"a": "again"}
    assert refresh(provider, names[9]).outputs["data"] == {"a": "again"}

    single = server.handler
    server.handler = lambda request: (
        Response(200, {"kind": "Status", "status": "Success"})
        if request.method == "DELETE"
        else single(request)
    )
    document = {**inputs(a="1"), "metadata": {"name": names[10], "namespace": "default"}}
    provider.delete(urn=URN, id=f"default/{names[10]}", old_inputs=document, old_outputs=outputs(document))
    del single.objects[names[10]]

    assert refresh(provider, names[10]).id is None


def job(**conditions):
    entries = [{"type": name, "status": value, "message": "why"} for name, value in conditions.items()]
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": "build", "namespace": "default", "uid": "u", "resourceVersion": "1"},
        "spec": {"template": {}},
        "status": {"startTime": "then", "conditions": entries},
    }


def read_job(provider, recorded, **metadata):
    document = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {**job()["metadata"], **metadata}}
    urn = "urn:pulumi:dev::project::kubernetes:batch/v1:Job::build"
    outputs = {**document, "__inputs": document} if recorded is None else recorded
    return provider.read(urn=urn, id="default/build", inputs=document if outputs else {}, outputs=outputs)


def test_refresh_reports_unready_reasons(provider, server):
    server.handler = lambda request: (
        Response(200, {"items": []}) if request.path.endswith("/pods") else Response(200, job(Failed="True"))
    )
    result = read_job(provider, None)

    assert result.id == "default/build"
    assert result.reasons == ("Job default/build is not ready", "[Failed] why")


def test_ready_object_has_no_reasons(provider, server):
    server.answers = [Response(200, job(Complete="True"))]

    assert read_job(provider, None).reasons == ()


def test_import_skips_readiness_check(provider, server):
    server.answers = [Response(200, job(Failed="True"))]

    assert read_job(provider, {}).reasons == ()


def test_objects_with_skip_await_have_no_reasons(provider, server):
    skipped = job(Failed="True")
    skipped["metadata"]["annotations"] = {"pulumi.com/skipAwait": "true"}
    server.answers = [Response(200, skipped)]

    assert read_job(provider, None).reasons == ()
