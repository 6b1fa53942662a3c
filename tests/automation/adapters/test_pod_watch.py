"""The copy of the function pods follows the API server, and is used only while it is known to be recent."""

import contextlib
import json
import threading
import time
from collections import Counter

import pytest

from automation.adapters.kubernetes import pod_watch
from automation.adapters.kubernetes.function_logs import KubernetesFunctionLogs
from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.runs.pods import FIRST_SEEN_AT
from kn_common.kubernetes_client.rest import Client, Gone, Unreachable
from tests.automation.adapters.test_kubernetes import cluster, labels_for  # noqa: F401
from tests.support.waiting import eventually

pytestmark = pytest.mark.virtual_clock

ADDRESS = "10.244.0.7"
FUNCTION = {"name": "function", "image": "registry.test/x", "env": [{"name": "DURABLE", "value": "true"}]}
QUEUE_PROXY = {"name": "queue-proxy", "image": "registry.test/q", "env": [{"name": "A", "value": "b"}]}


class Network:
    """Counts the adapter's requests for pods, and injects faults into them."""

    def __init__(self, monkeypatch):
        self.requests, self.errors = Counter(), {}
        self.delivers_events = threading.Event()
        self.delivers_events.set()
        list_objects, watch = Client.list, Client.watch

        def faulty_list(client, path, **options):
            self._check("list")
            return list_objects(client, path, **options)

        def faulty_watch(client, path, since, **options):
            self._check("watch")
            for event in watch(client, path, since, **options):
                self.delivers_events.wait()
                yield event

        monkeypatch.setattr(Client, "list", faulty_list)
        monkeypatch.setattr(Client, "watch", faulty_watch)

    def _check(self, verb):
        self.requests[verb] += 1
        if error := self.errors.get(verb):
            raise error

    def fail(self, **errors):
        """Fail requests from now on, and wait until the watch has noticed."""
        self.errors, watches = errors, self.requests["watch"]
        eventually(lambda: self.requests["watch"] > watches)


class Pods:
    """Function pods in an API server, and an adapter whose watch is running."""

    def __init__(self, api, network):
        self._api, self.network = api, network
        self.adapter = api.adapter(KubernetesFunctionLogs)
        self.adapter.pods(None)
        eventually(lambda: network.requests["watch"])

    def add(self, name, phase="Running", containers=(FUNCTION, QUEUE_PROXY)):
        status, spec = {"phase": phase, "podIP": ADDRESS}, {"containers": containers}
        self._api.put("Pod", name, labels_for(name), status=status, spec=spec)

    def change(self, name, change, subresource=""):
        self._api.client.patch(f"{self._api.path('Pod')}/{name}{subresource}", change, "merge")

    def delete(self, name):
        self._api.client.delete(f"{self._api.path('Pod')}/{name}", {"gracePeriodSeconds": 0})

    def names(self, function=None, address=""):
        return sorted(pod["metadata"]["name"] for pod in self.adapter.pods(function, address))

    def wait_for_copy(self, *names):
        """Wait until the adapter returns these pods without a request."""

        def is_cached():
            lists = self.network.requests["list"]
            return self.names() == list(names) and self.network.requests["list"] == lists

        eventually(is_cached)


@pytest.fixture
def pods(cluster, monkeypatch):  # noqa: F811
    yield (pods := Pods(cluster, Network(monkeypatch)))
    pods.network.delivers_events.set()
    pods.adapter.close()
    pods.adapter._watch._thread.join()


def test_time_of_first_sighting_survives_changes(pods):
    pods.add("a")
    pods.wait_for_copy("a")
    seen_at = pods.adapter.pods(None)[0][FIRST_SEEN_AT]
    pods.change("a", {"metadata": {"labels": {"changed": "yes"}}})
    eventually(lambda: "changed" in pods.adapter.pods(None)[0]["metadata"]["labels"])

    assert pods.adapter.pods(None)[0][FIRST_SEEN_AT] == seen_at


def test_changes_arrive_without_list_requests(pods):
    lists = pods.network.requests["list"]
    pods.add("a")
    pods.add("b")
    pods.wait_for_copy("a", "b")
    assert pods.names(FunctionId("acme", "b")) == ["b"]
    pods.delete("a")
    pods.wait_for_copy("b")
    assert pods.names(address=ADDRESS) == ["b"]
    assert pods.network.requests["list"] == lists


def test_pods_are_trimmed(pods):
    pods.add("a")
    pods.wait_for_copy("a")
    (pod,) = pods.adapter.pods(None)
    assert pod["spec"]["containers"][0]["env"] == FUNCTION["env"]
    assert pod["spec"]["containers"][1] == {"name": "queue-proxy"}
    assert "managedFields" not in pod["metadata"]


def test_watch_resumes_after_an_outage(pods):
    pods.add("a")
    pods.network.fail(watch=Unreachable("down"))
    pods.delete("a")
    pods.add("b")
    eventually(lambda: pods.names() == ["b"])
    pods.network.errors = {"list": Unreachable("the watch needs no list")}

    def names():
        with contextlib.suppress(DependencyUnavailable):
            return pods.names()

    assert eventually(names) == ["b"]


def test_expired_version_causes_a_new_list(pods):
    pods.add("a")
    pods.wait_for_copy("a")
    pods.network.fail(watch=Gone(410, "Expired", "too old"), list=Unreachable("down"))
    pods.delete("a")
    pods.add("b")
    pods.network.errors = {}
    pods.wait_for_copy("b")


@pytest.mark.parametrize("phase", ["Pending", "Running"])
def test_new_pod_is_found_before_its_event(pods, phase):
    pods.network.delivers_events.clear()
    pods.add("a", phase)
    assert pods.names(address=ADDRESS) == ["a"]


def test_address_is_known_only_during_a_short_outage(pods):
    pods.add("a")
    pods.wait_for_copy("a")
    eventually(lambda: pods.adapter.pods(None)[0]["status"].get("podIP"))
    pods.network.fail(watch=Unreachable("down"), list=Unreachable("down"))
    assert pods.names(address=ADDRESS) == ["a"]
    time.sleep(pod_watch.TRUST_SECONDS)
    with pytest.raises(DependencyUnavailable):
        pods.names(address=ADDRESS)


def test_address_of_a_job_is_confirmed_each_time(pods):
    pods.add("job", containers=[FUNCTION])
    eventually(lambda: any(pod["status"].get("podIP") for pod in pods.adapter.pods(None)))
    pods.network.delivers_events.clear()
    pods.change("job", {"status": {"phase": "Succeeded"}}, "/status")
    assert pods.names(address=ADDRESS) == []
    pods.add("next")
    assert pods.names(address=ADDRESS) == ["next"]


def test_reused_address_does_not_identify_the_terminating_pod(pods):
    pods.add("old")
    pods.change("old", {"metadata": {"finalizers": ["example.com/keep"]}})
    pods.delete("old")
    eventually(lambda: "deletionTimestamp" in json.dumps(pods.adapter.pods(None)))
    assert pods.names(address=ADDRESS) == ["old"]
    pods.network.delivers_events.clear()
    pods.add("new")
    assert pods.names(address=ADDRESS) == ["new"]


def test_ambiguous_address_identifies_no_pod(pods):
    pods.add("a")
    pods.add("b")
    eventually(lambda: [pod["status"].get("podIP") for pod in pods.adapter.pods(None)] == [ADDRESS] * 2)
    assert pods.names(address=ADDRESS) == []


@pytest.mark.parametrize("component", ["function", "build", "trial"])
def test_lifetimes_cover_all_pods_of_tenants_but_the_copy_only_functions(pods, cluster, component):  # noqa: F811
    status = {"phase": "Running", "podIP": ADDRESS, "startTime": "2020-01-01T00:00:00Z"}
    spec = {"containers": [{**FUNCTION, "resources": {"requests": {"cpu": "2", "memory": "1Ti"}}}]}
    cluster.put("Pod", "a", labels_for("a", component), status=status, spec=spec)
    pods.add("b")
    pods.wait_for_copy(*(["a"] if component == "function" else []), "b")
    pods.delete("a")

    snapshot = pods.adapter.lifetimes().snapshot
    (lifetime,) = eventually(lambda: [pod for pod in snapshot()[0] if pod.end <= time.time()])
    assert (lifetime.function.third_party_id, lifetime.cores, lifetime.gib) == ("acme", 2, 1024)
