"""Tests the endpoint for invocation records: who may send them, how they are stored, and its limits."""

import dataclasses
import datetime
import itertools
import json
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

from automation.dependencies import Dependencies
from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.logs.lines import PodLine
from automation.retention.volume import StorageVolume
from automation.runs import history_buffer
from automation.runs.failure_samples import MAX_SIMILAR_FAILURES, PROCESS_ENDED
from automation.runs.pods import Peer
from automation.runs.record import FAILURE_RESPONSE, milliseconds
from automation.runs.store import Query
from automation.settings import AutomationSettings
from components.manifests import invocation_records, job_run
from components.manifests.function import START_EVENT
from components.manifests.metadata import function_labels
from service.app import create_app
from service.endpoints import record_endpoint
from service.http.rate_limits import Rate
from tests.automation.fakes import Pods
from tests.automation.tables import cases
from tests.service.clients import Client, error_text, settings_of_app
from tests.service.rest_harness import BEARER, RestHarness

ADDRESS, OTHER_ADDRESS = "10.0.0.1", "10.0.0.2"
OTHER = FunctionId("tp2", "p2")
DROPPED = "knative_lambda_dropped_invocation_records_total"
_batch_ids = itertools.count()


class AddressedPods(Pods):
    """Pods with addresses. Their logs have absolute times."""

    def __init__(self):
        super().__init__()
        self.manifests, self.lines = {}, []

    def add(self, name, function, address, *, sends_records=True):
        metadata = {
            "name": name,
            "creationTimestamp": "2020-01-01T00:00:00Z",
            "labels": function_labels(function.third_party_id, function.parser_id, "function"),
            "annotations": invocation_records.annotations(sends_records=sends_records),
        }
        spec = {"serviceAccountName": function.name, "containers": [{"name": "function"}]}
        self.manifests[name] = {"metadata": metadata, "spec": spec, "status": {"podIP": address}}
        return self.manifests[name]

    def pods(self, function, address=""):
        return [
            pod
            for pod in self.manifests.values()
            if address in ("", pod["status"]["podIP"]) and function in (None, FunctionId.from_labels(pod))
        ]

    def read(self, pod, *, since, tail, limit, previous):
        return "".join(f"{at:%Y-%m-%dT%H:%M:%S.%fZ} {text}\n" for at, text in self.lines).encode()


class Replica:
    """One replica of the control plane. It runs background tasks only when a test calls `store`."""

    def __init__(self, site):
        site.restart()
        self.site, self.records = site, site.automation.records
        self.automation = site.automation
        settings = settings_of_app(api_tokens_file=site.tokens, console=True)
        self.client = Client(create_app(site.automation, settings), BEARER)

    async def post(self, body, pod="pod", address=ADDRESS, **headers):
        client = Client(self.client.app, {record_endpoint.POD_HEADER: pod, **headers}, address=address)
        return await client.post(invocation_records.PATH, content=body)

    async def send(self, pod="pod", address=ADDRESS, **content):
        response = await self.post(batch(**content), pod, address)
        assert response.status_code == 204, response.text
        return response

    def store(self):
        self.records.store_failures()
        self.records.store_histories()

    async def runs(self, **query):
        page = await self.client.json("/runs", **{"limit": 100} | query)
        return {run["event"]["id"]: run for run in page["runs"]}


class Site(RestHarness):
    """A deployed function with one pod, and another tenant's pod."""

    def __init__(self, folder, **settings):
        self.addressed = AddressedPods()
        super().__init__(
            folder,
            holder="rights=read,data",
            settings={"environment": "dev", **settings},
            parts={"pod_logs": self.addressed},
        )
        self.pod = self.addressed.add("pod", self.function, ADDRESS)
        self.addressed.add("other", OTHER, OTHER_ADDRESS)

    def record(self, event_id, seconds_ago=1.0, **fields):
        at = milliseconds(self.clock.ago(seconds=seconds_ago))
        return {"at": at, "ms": 2.5, "event": {"id": event_id, "source": "shop", "type": "paid"}, **fields}

    def failure(self, event_id, seconds_ago=1.0, message="KeyError: 'vat'", **fields):
        error = {"code": "RUNTIME_ERROR", "message": message, "stack": "trace"}
        return self.record(event_id, seconds_ago, error=error, **fields)

    def sample(self, event_id, seconds_ago=1.0):
        return self.record(event_id, seconds_ago, subject="", body='{"order": 17}', answer="1", mask=[])


def batch(failed=(), samples=(), succeeded=(), **header):
    header = {"id": str(next(_batch_ids)), "failed": len(failed), "samples": len(samples), **header}
    return "\n".join(map(json.dumps, (header, *failed, *samples, *succeeded))).encode()


@pytest.fixture
async def site(tmp_path):
    site = Site(tmp_path)
    site.begun = [site.automation]
    await site.deploy()
    yield site
    for automation in site.begun:
        await automation.close(5)


@pytest.fixture
def replica(site):
    return Replica(site)


@pytest.fixture
def storage_outage(site, monkeypatch):
    """Makes writes fail. Returns the function that ends the outage."""

    def fail(*_):
        raise DependencyUnavailable("the storage is unavailable")

    monkeypatch.setattr(site.objects, "put", fail)
    return monkeypatch.undo


async def test_failure_is_stored_before_the_response(site, replica):
    claims = {"function": ["tp2", "p2"], "third_party_id": "tp2", "revision": 9, "pod": "other"}
    await replica.post(batch(failed=[site.failure("e1", correlation_id="c-1", **claims)], **claims))

    run = (await Replica(site).runs())["e1"]
    assert (run["third_party_id"], run["parser_id"], run["revision"]) == ("tp1", "p1", 1)
    assert (run["state"], run["error"]["message"], run["correlation_id"]) == (
        "failed",
        "KeyError: 'vat'",
        "c-1",
    )


async def test_run_stays_listed_while_its_next_entry_is_stored(site, replica):
    await replica.send(failed=[site.failure("e1")])
    (run,) = site.parts.runs.page(Query()).runs
    response = dataclasses.replace(run.entry, kind=FAILURE_RESPONSE, at=site.clock())
    site.objects.put(response.key, response.dumps(), "application/json")  # its index keys follow

    assert set(await replica.runs()) == {"e1"}


@cases(("10.0.0.9", "pod"), (OTHER_ADDRESS, "pod"), (ADDRESS, "other"), (ADDRESS, ""), ("127.0.0.1", "pod"))
async def test_address_and_name_must_belong_to_one_pod(address, pod, site, replica):
    response = await replica.post(batch(failed=[site.failure("e1")]), pod, address)

    assert f"{address} is not the function pod" in error_text(response, 403)
    assert await replica.runs() == {}


@cases(("127.0.0.1", "tp1", 204), ("127.0.0.1", "tp2", 403), (OTHER_ADDRESS, "tp1", 403))
async def test_only_the_local_mesh_proxy_can_vouch_for_a_pod(address, tenant, status, site, replica):
    account = (site.function if tenant == "tp1" else OTHER).name
    identity = f"{account}.{site.settings.namespace}.serviceaccount.identity.linkerd.cluster.local"

    assert (await replica.post(batch(), "pod", address, **{"l5d-client-id": identity})).status_code == status


async def test_long_pod_name_is_matched_by_its_host_name(site, replica):
    site.addressed.add("p" * 62 + "-suffix", site.function, "10.0.0.3")

    assert (await replica.post(batch(), "p" * 62, "10.0.0.3")).status_code == 204


async def test_environment_name_does_not_relax_pod_identity(site):
    site.connect = partial(site.connect, pod_identity=Dependencies.pod_identity)
    site.reconfigure(environment="local")
    peer, lookups = Peer("127.0.0.1", "", "pod"), site.automation.lookups

    assert await site.automation.records.identify(peer) is None
    assert not await lookups.is_pod_of(peer, site.function)
    assert not await lookups.may_invoke(peer.address, site.function.third_party_id)


async def test_local_platform_identifies_pods_by_name(site):
    site.reconfigure(environment="local")
    replica = Replica(site)
    await replica.send("other", "127.0.0.1", failed=[site.failure("e1")])

    assert (await replica.runs())["e1"]["third_party_id"] == "tp2"


async def test_history_is_visible_at_once_and_then_on_other_replicas(site, replica):
    await replica.send(samples=[site.sample("e1")], succeeded=[site.record("e1"), site.record("e2")])
    query = {"all": "true", **vars(site.function)}
    buffered = await replica.runs(**query)
    replica.store()

    assert await Replica(site).runs(**query) == buffered
    assert {name: (run["data_preview"], run["revision"]) for name, run in buffered.items()} == {
        "e1": ('{"order": 17}', 1),
        "e2": (None, 1),
    }


async def test_replicas_add_to_one_history(site):
    replicas = [Replica(site) for _ in range(4)]
    for number, replica in enumerate(replicas):
        await replica.send(succeeded=[site.record(f"e{number}")])
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(Replica.store, replicas))

    assert set(await Replica(site).runs(all="true")) == {"e0", "e1", "e2", "e3"}


async def test_busy_history_is_stored_rarely_and_on_shutdown(site, replica):
    stored = []
    for number in range(20):
        await replica.send(succeeded=[site.record(f"e{number}")])
        stored.append(replica.records.store_histories())
    await replica.automation.close(5)

    assert sum(stored) == history_buffer.STORE_BURST
    assert len(await Replica(site).runs(all="true")) == 20


async def test_records_cannot_be_dated_ahead(site, replica):
    await replica.send(failed=[site.failure("e1", -9e9)], samples=[site.sample("e2", -600)])

    runs = await replica.runs(all="true", **vars(site.function))
    assert [run["ended_at"] for run in runs.values()] == [site.clock().isoformat()] * 2


async def test_secrets_in_errors_are_masked(site, replica):
    await replica.send(failed=[site.failure("e1", message="no access: postgres://app:hunter2secret@db/x")])
    replica.store()

    stored = b"".join(site.objects.objects.values())
    assert (b"no access" in stored, b"hunter2secret" in stored) == (True, False)


async def test_similar_failures_are_sampled_and_all_are_counted(site, replica):
    await replica.send(failed=[site.failure(f"e{number}", 100 - number) for number in range(50)])
    await replica.send(failed=[site.failure("new", message="OSError: other"), site.failure("e49")])
    stored_at_once = set(await replica.runs())
    replica.store()

    assert stored_at_once == {"e0", "e1", "e2", "new"}
    assert len(await replica.runs()) <= 2 * MAX_SIMILAR_FAILURES + 1
    assert site.parts.runs.failures([site.function])[site.function].count == 51


@pytest.mark.parametrize("is_same_replica", [True, False])
async def test_successful_retry_ends_the_failed_run(site, replica, is_same_replica):
    await replica.send(failed=[site.failure("retried", 5), site.failure("failed later", 5)])
    other = replica if is_same_replica else Replica(site)
    await other.send(
        succeeded=[site.record("retried", 3), site.record("failed later", 7), site.record("new")]
    )
    other.store()

    states = {name: run["state"] for name, run in (await replica.runs()).items()}
    assert states == {"retried": "succeeded", "failed later": "failed"}


async def test_retry_is_found_if_its_failure_is_stored_later(site, replica):
    other = Replica(site)
    await other.send(succeeded=[site.record("e1", 1)])
    other.store()
    await replica.send(failed=[site.failure("e1", 2)])
    other.store()

    assert (await replica.runs())["e1"]["state"] == "succeeded"


async def test_crash_has_the_reason_from_the_pod_status(site, replica):
    await replica.send()  # the pod is cached before it restarts
    termination = {"exitCode": 137, "reason": "OOMKilled", "finishedAt": site.clock().isoformat()}
    container = {"name": "function", "state": {"running": {}}, "lastState": {"terminated": termination}}
    restarted = site.addressed.add("pod", site.function, ADDRESS)
    restarted["status"]["containerStatuses"] = [{**container, "restartCount": 1}]
    await replica.send(failed=[site.failure("e1", message=PROCESS_ENDED)])

    assert (await replica.runs())["e1"]["error"]["message"].startswith(f"{PROCESS_ENDED}: out of memory")


async def test_failed_run_shows_the_lines_of_its_last_attempt(site, replica):
    def end_line(seconds_ago):
        at = site.clock.ago(seconds=seconds_ago)
        fields = {"timestamp": at.isoformat(), "level": "error", "message": "the event was not handled"}
        ids = {"cloudevent": {"id": "e1", "source": "shop"}, "invocation": {"id": "i", "duration_ms": 100}}
        return at, json.dumps({**fields, "logger": "wrapper", **ids})

    site.clock.now = datetime.datetime.now(datetime.UTC)
    site.addressed.lines = [
        (site.clock.ago(seconds=5.05), "first attempt"),
        end_line(5),
        (site.clock.ago(seconds=3), "another invocation"),
        (site.clock.ago(seconds=1.05), "second attempt"),
        end_line(1),
    ]
    await replica.send(failed=[site.failure("e1", 5, ms=100), site.failure("e1", 1, ms=100)])
    run = await replica.client.json(f"/runs/{(await replica.runs())['e1']['id']}")

    assert (run["attempts"], [line["text"] for line in run["lines"]]) == (2, ["second attempt"])


async def test_records_of_a_prebuilt_image_are_accepted(site, replica):
    site.addressed.add("pod", site.function, ADDRESS, sends_records=False)
    await replica.send(
        failed=[site.failure("e1")], samples=[site.sample("e2")], succeeded=[site.record("e3")]
    )

    assert set(await replica.runs(all="true", **vars(site.function))) == {"e1", "e2", "e3"}


@pytest.mark.parametrize("kind", ["job", "durable"])
async def test_jobs_and_durable_runs_record_only_failures(site, replica, kind):
    if kind == "job":
        site.pod["metadata"]["labels"][job_run.RUN] = "0123"
    else:
        site.pod["spec"]["containers"][0]["env"] = [{"name": "DURABLE", "value": "true"}]
    await replica.send(
        failed=[site.failure("e1")], samples=[site.sample("e2")], succeeded=[site.record("e3")]
    )
    replica.store()

    (key,) = site.objects.keys("runs/entries/")
    assert json.loads(site.objects.get(key)).get("is_attempt", False) == (kind == "durable")
    assert list(site.objects.keys("runs/calls/")) == []


async def test_records_survive_a_storage_outage(site, replica, storage_outage):
    await replica.send(failed=[site.failure("e1")], succeeded=[site.record("e2")], dropped=3)
    replica.store()
    storage_outage()
    replica.store()

    other = Replica(site)
    assert (set(await other.runs()), set(await other.runs(all="true"))) == ({"e1"}, {"e1", "e2"})
    assert (await other.client.json("/runs"))["dropped_records"] == 3


async def test_dropped_records_are_counted_and_shown_for_a_day(site, replica):
    await replica.send(dropped=5, failed=[{"error": {"code": "no time or event"}}])
    await replica.send("other", OTHER_ADDRESS, dropped=10)
    replica.store()
    client, page = replica.client, "/console/functions/tp1/p1/runs"

    assert [client.metric(DROPPED, location=name) for name in ("runtime", "control_plane")] == [15, 1]
    assert (await client.json("/runs", third_party_id="tp1"))["dropped_records"] == 6
    assert (await client.json("/runs", parser_id="p2", all="true"))["dropped_records"] == 10
    assert "6 invocation records were dropped" in (await client.get(page)).text
    site.clock.forward(hours=25)
    assert "dropped_records" not in await client.json("/runs")


async def test_start_events_are_counted_from_the_records(site):
    replica, body = Replica(site), batch(invocations=10, start_events=7)
    for _ in range(2):  # a batch is resent if its response is lost
        await replica.post(body)

    metric = replica.client.metric
    assert metric("knative_lambda_reported_invocations_total") == 10
    assert metric("cloudevents_received_total", type=START_EVENT, mode="binary") == 7
    assert metric("knative_lambda_events_total", event_type=START_EVENT, outcome="success") == 7


@cases(
    (b"", 400, "the first line is not a batch header"),
    (b"[" * 5000, 400, "the first line is not a batch header"),
    (b'{"id": "1", "dropped": -1}', 400, "dropped: -1 is not allowed; allowed: an integer from 0"),
    (b'{"id": "1", "invocations": "1"}', 400, "invocations: "),
    (b'{"id": "1", "failed": 2}\n{}', 400, "the header announces 2 records, but the batch has 1"),
    (b'{"id": "1"}' + b"\n{}" * 20_001, 400, "more than 20000 records"),
    (b"x" * (4 * 1024 * 1024 + 1), 413, "exceeds the limit of 4194304 bytes"),
)
async def test_invalid_batch_is_rejected(body, status, message, replica):
    assert message in error_text(await replica.post(body), status)


async def test_malformed_records_do_not_affect_others(site, replica):
    fields = ("at", "ms", "event", "error", "request", "correlation_id", "mask", "headers", "body", "subject")
    values = (None, -1, 1e300, float("nan"), "\ud800\0", [], {"id": "\ud800", "code": {}}, 10**400)
    good = {**site.failure("odd"), **site.sample("odd")}
    lines = [json.dumps({**good, name: value}).encode() for name in fields for value in values]
    lines += [b"", b"1", b"\xff", b"[" * 100_000, b'{"event": 1}']
    header = json.dumps({"id": "1", "failed": len(lines), "samples": len(lines)}).encode()
    assert (await replica.post(b"\n".join([header, *lines * 3]))).status_code == 204
    replica.store()
    await replica.send(failed=[site.failure("e1")], succeeded=[site.record("e2")])
    replica.store()

    other = Replica(site)
    assert {"e1", "e2"} <= set(await other.runs(all="true"))
    for run in (await other.runs(all="true")).values():
        assert await other.client.status(f"/runs/{run['id']}") == 200


@pytest.mark.parametrize("limit", ["POD_RATE", "TENANT_RATE"])
async def test_rate_limit_affects_only_the_sender(limit, site, replica, monkeypatch):
    monkeypatch.setattr(record_endpoint, limit, Rate(1, 5 * record_endpoint.REQUEST_BYTES))
    site.addressed.add("sibling", site.function, "10.0.0.3")
    responses = [await replica.post(batch()) for _ in range(6)]

    assert [response.status_code for response in responses[:5]] == [204] * 5
    assert "tp1/p1 exceeds the rate limit for invocation records" in error_text(responses[5], 429)
    assert (await replica.post(batch(), "sibling", "10.0.0.3")).status_code == (
        204 if limit == "POD_RATE" else 429
    )
    await replica.send("other", OTHER_ADDRESS)


async def test_unknown_pod_names_are_rate_limited(replica):
    statuses = {(await replica.post(batch(), f"guess-{number}")).status_code for number in range(200)}

    assert statuses == {403, 429}
    await replica.send("other", OTHER_ADDRESS)


async def test_full_buffer_of_one_tenant_leaves_room_for_others(site, monkeypatch):
    monkeypatch.setattr(history_buffer, "MAX_BYTES", 20_000)
    replica = Replica(site)
    for number in range(100):
        await replica.send("other", OTHER_ADDRESS, succeeded=[site.record(f"flood-{number}")])
    await replica.send(succeeded=[site.record("e1")])

    assert 50 < replica.client.metric(DROPPED, location="control_plane") < 100
    assert set(await replica.runs(all="true", **vars(site.function))) == {"e1"}


@cases((1, "5"), (1000, "1"))
async def test_steady_small_batches_get_a_longer_interval(invocations, interval, replica):
    responses = [await replica.send(invocations=invocations) for _ in range(15)]

    intervals = [response.headers[record_endpoint.INTERVAL_HEADER] for response in responses]
    assert (intervals[0], intervals[-1]) == ("1", interval)


async def test_nearly_full_volume_keeps_only_counts(site, monkeypatch):
    monkeypatch.setattr(AutomationSettings, "has_cluster_storage", True)
    monkeypatch.setattr(StorageVolume, "has_room_for_detail", lambda _: False)
    replica = Replica(site)
    await replica.send(failed=[site.failure("e1")], succeeded=[site.record("e2")])
    replica.store()
    site.parts.bucket_logs.put(site.function, [PodLine(10**18, "pod", 1, "handled")])
    (listed,) = (await replica.client.json("/functions"))["functions"]
    page = await replica.client.json("/runs", all="true")
    assert (listed["failed_calls"], listed["last_failure"], page["runs"], page["dropped_records"]) == (
        1,
        None,
        [],
        3,
    )
    assert (
        "lines dropped in this hour: 1" in (await replica.client.get(f"/functions/{site.function}/logs")).text
    )
