"""How waiting for an object ends."""

import queue
import time

import pytest

from engine.provider import PartialFailure
from tests.support.tinyserver import Response, status

pytestmark = pytest.mark.virtual_clock

URN = "urn:pulumi:dev::project::kubernetes:batch/v1:Job::build"


def job(**annotations):
    metadata = {"name": "build", "namespace": "default", "annotations": annotations}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": {}}


def live(version="1", *conditions, **annotations):
    document = job(**annotations)
    document["metadata"] |= {"uid": "u", "resourceVersion": version}
    return {**document, "status": {"startTime": "t", "conditions": list(conditions)}}


def events(*objects):
    lines = queue.Queue()
    for item in objects:
        lines.put({"type": "MODIFIED", "object": item})
    lines.put(None)
    return lines


COMPLETE = {"type": "Complete", "status": "True"}
FAILED = {"type": "Failed", "status": "True", "reason": "DeadlineExceeded", "message": "too slow"}


def test_create_returns_ready_object(provider, server):
    server.answers = [Response(201, live("1")), Response(stream=events(live("2"), live("3", COMPLETE)))]
    server.handler = lambda request: Response(stream=events(live("3", COMPLETE)))
    result = provider.create(urn=URN, inputs=job())

    assert result.outputs["status"]["conditions"] == [COMPLETE]
    assert server.requests[1].query["fieldSelector"] == "metadata.name=build"


def test_failed_object_is_recorded_with_reasons(provider, server):
    server.answers = [Response(201, live("1", FAILED))]

    with pytest.raises(PartialFailure) as caught:
        provider.create(urn=URN, inputs=job())
    assert caught.value.id == "default/build"
    assert caught.value.reasons == ("Job default/build failed", "[DeadlineExceeded] too slow")
    assert caught.value.outputs["metadata"]["uid"] == "u"
    assert caught.value.outputs["__inputs"] == job()


def test_waiting_ends_at_the_annotations_timeout(provider, server):
    text = {"pulumi.com/timeoutSeconds": "1"}
    server.answers = [Response(201, live("1", **text))]
    server.handler = lambda request: (
        time.sleep(int(request.query["timeoutSeconds"])) or Response(stream=events())
    )
    started = time.monotonic()

    with pytest.raises(
        PartialFailure, match="Job default/build was not ready after 1 s; the Job has not completed"
    ):
        provider.create(urn=URN, inputs=job(**text))
    assert time.monotonic() - started == pytest.approx(1, abs=0.1)


def test_objects_with_skip_await_are_not_watched(provider, server):
    server.answers = [Response(201, live("1", **{"pulumi.com/skipAwait": "true"}))]
    provider.create(urn=URN, inputs=job(**{"pulumi.com/skipAwait": "true"}))

    assert [request.method for request in server.requests] == ["POST"]


def test_wait_for_overrides_builtin_rule(provider, server):
    text = {"pulumi.com/waitFor": "jsonpath={.status.startTime}=t"}
    server.answers = [Response(201, live("1", **text))]
    provider.create(urn=URN, inputs=job(**text))

    assert [request.method for request in server.requests] == ["POST"]


def test_timeout_includes_condition_message(provider, server):
    text = {"pulumi.com/waitFor": "condition=Ready", "pulumi.com/timeoutSeconds": "0"}
    condition = {"type": "Ready", "status": "False", "message": "the store has no such entry"}
    server.answers = [Response(201, live("1", condition, **text))]

    with pytest.raises(PartialFailure) as unready:
        provider.create(urn=URN, inputs=job(**text))

    assert unready.value.reasons[1:] == (
        "waiting for condition=Ready",
        "[Ready] the store has no such entry",
    )


def test_deletion_during_wait_fails(provider, server):
    gone = queue.Queue()
    gone.put({"type": "DELETED", "object": live("2")})
    gone.put(None)
    server.answers = [Response(201, live("1")), Response(stream=gone)]

    with pytest.raises(PartialFailure, match="was deleted before it was ready"):
        provider.create(urn=URN, inputs=job())


def test_expired_watch_falls_back_to_get(provider, server):
    expired = queue.Queue()
    expired.put({"type": "ERROR", "object": {"code": 410, "reason": "Expired", "message": "too old"}})
    expired.put(None)
    server.answers = [Response(201, live("1")), Response(stream=expired), Response(200, live("9", COMPLETE))]
    result = provider.create(urn=URN, inputs=job())

    assert result.outputs["metadata"]["resourceVersion"] == "9"


def test_watch_resumes_from_last_version(provider, server):
    server.answers = [
        Response(201, live("1")),
        Response(stream=events(live("2"))),
        Response(stream=events()),
        Response(stream=events(live("3", COMPLETE))),
    ]
    provider.create(urn=URN, inputs=job())

    versions = [request.query.get("resourceVersion") for request in server.requests[1:]]
    assert versions == ["1", "2", "2"]


@pytest.mark.parametrize("code", [403, 500])
def test_failed_watch_falls_back_to_polling(provider, server, code):
    versions = iter([live("2"), live("3", COMPLETE)])

    def respond(request):
        if request.method == "POST":
            return Response(201, live("1"))
        return status(code, "Refused", "no") if request.query.get("watch") else Response(200, next(versions))

    server.handler = respond

    assert provider.create(urn=URN, inputs=job()).outputs["metadata"]["resourceVersion"] == "3"


def test_job_progress_resets_timeout(provider, server):
    """Each change comes 0.6 s after the last one, and the limit is 1 s."""
    changes = iter([live("2"), live("3"), live("4", COMPLETE)])

    def respond(request):
        if request.method == "POST":
            return Response(201, live("1", **{"pulumi.com/timeoutSeconds": "1"}))
        time.sleep(0.6)
        return Response(stream=events(next(changes)))

    server.handler = respond
    document = job(**{"pulumi.com/timeoutSeconds": "1"})

    assert provider.create(urn=URN, inputs=document).outputs["metadata"]["resourceVersion"] == "4"


def test_replace_unready_replaces_incomplete_job(provider, server):
    document = job(**{"pulumi.com/replaceUnready": "true"})
    recorded = {**live("1"), "__inputs": document}
    server.answers = [
        Response(200, live("2")),
        Response(200, live("3", COMPLETE)),
        status(404, "NotFound", "gone"),
    ]
    verdicts = [
        provider.diff(urn=URN, id="default/build", old_inputs=document, old_outputs=recorded, news=document)
        for _ in range(3)
    ]

    assert [bool(verdict.replaces) for verdict in verdicts] == [True, False, True]


def test_canceled_wait_returns_current_object(provider, server):
    """On Ctrl-C the operation must end, and the next one needs the object's state."""

    def respond(request):
        if request.method == "POST":
            return Response(201, live("1"))
        provider.cancel()
        return Response(stream=events(live("2")))

    server.handler = respond

    with pytest.raises(PartialFailure, match="waiting for Job default/build was canceled") as caught:
        provider.create(urn=URN, inputs=job())
    assert caught.value.id == "default/build"
    assert caught.value.outputs["metadata"]["resourceVersion"] == "2"
