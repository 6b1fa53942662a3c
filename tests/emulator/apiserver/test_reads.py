"""Lists, watches, tables, discovery and logs, and who may read them."""

import asyncio
import itertools
from dataclasses import replace
from types import SimpleNamespace

import pytest

from local.emulator.apiserver import etcd, pod_logs
from local.emulator.apiserver.tokens import Tokens
from tests.emulator.apiserver.client import JOBS, RBAC, SIDE, WEB, Api, binding, configmap, job, make_object
from tests.emulator.apiserver.server_thread import local_server
from tests.support.waiting import eventually

NOTHING = {"fieldSelector": "metadata.name=none", "timeoutSeconds": 1}
TABLE = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io,application/json"}


def changes(events, count):
    return [f"{event['type']} {event['object.metadata.name']}" for event in itertools.islice(events, count)]


def test_lists_are_sorted_and_filtered(api):
    for name, labels in [("c", {}), ("b", {"tier": "db"}), ("a", {"tier": "web"})]:
        api.post("configmaps", configmap(name, labels=labels | {"mine": api.namespace}))
    by_labels = {"tier=web": "a", "tier!=web": "bc", "tier in (web, db)": "ab", "tier notin (web)": "bc"}
    by_labels |= {"tier": "ab", "!tier": "c", "tier=db,mine": "b"}
    by_fields, listed = {"metadata.name=b": "b", "metadata.name!=b": "ac"}, api.get("configmaps")

    assert {
        selector: "".join(api.get("configmaps", labelSelector=selector).names) for selector in by_labels
    } == by_labels
    assert {
        selector: "".join(api.get("configmaps", fieldSelector=selector).names) for selector in by_fields
    } == by_fields
    api.post(JOBS, job())
    assert [api.get(JOBS, fieldSelector=f"status.successful={n}").names for n in "01"] == [["a"], []]
    assert (listed["kind"], listed["apiVersion"], listed.version.isdecimal()) == ("ConfigMapList", "v1", True)
    assert api.get("/api/v1/configmaps", labelSelector=f"mine={api.namespace}").names == ["a", "b", "c"]


def test_watch_sends_initial_missed_and_selected_events(api):
    mine, start = {"mine": api.namespace}, api.post("configmaps", configmap("before")).version
    everywhere = api.watch("/api/v1/configmaps", resourceVersion=start, labelSelector=f"mine={api.namespace}")
    with api.watch("configmaps", fieldSelector="metadata.name=before") as initial, everywhere as selected:
        api.post("configmaps", configmap())
        for labels in (mine, {"mine": "no"}):
            api.patch("configmaps/a", {"metadata": {"labels": labels}})
        api.delete("configmaps/a")
        assert (changes(initial, 1), changes(selected, 2)) == (["ADDED before"], ["ADDED a", "DELETED a"])

    with api.watch("configmaps", resourceVersion=start) as resumed:
        missed = list(itertools.islice(resumed, 4))
    versions = [int(event["object.metadata.resourceVersion"]) for event in missed]
    assert changes(missed, 4) == ["ADDED a", "MODIFIED a", "MODIFIED a", "DELETED a"]
    assert versions == sorted({*versions})
    assert (missed[1]["object.kind"], missed[1]["object.metadata.labels"]) == ("ConfigMap", mine)


def test_watch_ends_on_timeout(api):
    with api.watch("configmaps", **NOTHING) as events:
        assert list(events) == []


def test_watch_ends_on_410_or_disconnect(pool, monkeypatch):
    monkeypatch.setattr(etcd, "MAX_HISTORY", 1)
    with local_server() as running:
        api = Api(running.server.url, running.server.tokens.admin_token, pool, "default")
        first, *_ = (api.post("configmaps", configmap(name)).version for name in "abc")
        with api.watch("configmaps", resourceVersion=first) as events:
            assert [(event["type"], event["object.code"]) for event in events] == [("ERROR", 410)]
        with api.watch("configmaps", resourceVersion="") as events:
            assert (changes(events, 1), len(running.server.verbs.watches)) == (["ADDED a"], 1)
        eventually(lambda: not running.server.verbs.watches)
        events = (watching := api.watch("configmaps")).__enter__()
    assert {event["type"] for event in events} == {"ADDED"}
    watching.__exit__(None, None, None)


def test_serves_objects_as_tables(api):
    api.post("configmaps", configmap("a", {"x": "1", "y": "2"}))
    api.post(JOBS, job())
    jobs, single = api.get(JOBS, headers=TABLE), api.get("configmaps/a", headers=TABLE)
    columns = [column["name"] for column in jobs["columnDefinitions"]]
    assert columns[:5] == ["Name", "Status", "Completions", "Duration", "Age"]
    assert (jobs["rows.0.cells"][:3:2], jobs["rows.0.object.metadata.name"]) == (["a", "0/1"], "a")
    assert (single["kind"], single["rows.0.cells"][:2]) == ("Table", ["a", 2])
    with api.watch("configmaps", headers=TABLE) as events:
        assert next(events)["object.kind"] == "Table"


def test_serves_discovery_and_openapi(api):
    groups = {entry["name"]: entry["preferredVersion"]["version"] for entry in api.get("/apis")["groups"]}
    resources = {entry["name"]: entry for entry in api.get("/api/v1")["resources"]}
    assert (api.get("/api")["versions"], api.get("/apis/batch")["kind"]) == (["v1"], "APIGroup")
    assert groups["batch"] == groups["rbac.authorization.k8s.io"] == "v1"
    assert resources["pods"].items() >= {"kind": "Pod", "singularName": "pod", "shortNames": ["po"]}.items()
    assert {"create", "delete", "get", "list", "patch", "update", "watch"} <= set(resources["pods"]["verbs"])
    assert (resources["pods/log"]["verbs"], resources["namespaces"]["namespaced"]) == (["get"], False)

    assert api.get("/openapi/v2")["swagger"] == "2.0"
    document = api.get(api.get("/openapi/v3")["paths.apis/batch/v1.serverRelativeURL"].partition("?")[0])
    env = next(
        entry for name, entry in document["components.schemas"].items() if name.endswith("v1.Container")
    )
    env = env["properties"]["env"]
    patch = document["paths"]["/apis/batch/v1/namespaces/{namespace}/jobs/{name}"]["patch"]
    assert (env["x-kubernetes-list-map-keys"], env["x-kubernetes-patch-merge-key"]) == (["name"], "name")
    assert "application/apply-patch+yaml" in patch["requestBody"]["content"]
    assert patch["x-kubernetes-group-version-kind"] == {"group": "batch", "version": "v1", "kind": "Job"}


def test_discovered_kinds_are_listable_with_token(local_api):
    versions = [entry for group in local_api.get("/apis")["groups"] for entry in group["versions"]]
    for root in ["/api/v1", *(f"/apis/{entry['groupVersion']}" for entry in versions)]:
        for entry in (entry for entry in local_api.get(root)["resources"] if "list" in entry["verbs"]):
            assert local_api.get(f"{root}/{entry['name']}")["kind"] == f"{entry['kind']}List"
    anonymous = replace(local_api, token="")
    assert [anonymous.get(path).status for path in ("configmaps", "/api", "/version")] == [401, 401, 200]
    assert [anonymous.get(path).body for path in ("/healthz", "/livez", "/readyz")] == ["ok"] * 3


@pytest.fixture
def log(local_api, running, monkeypatch):
    """Reads the log of a two-container pod from a node that echoes the request."""

    async def logs(namespace, pod, container, follow, previous):
        for piece in log.pieces or [f"{pod} {container} {follow} {previous}\ntw".encode(), b"o\nthree\n"]:
            yield piece if namespace == local_api.namespace else b""
            await asyncio.sleep(0)

    def log(**query):
        return local_api.get("pods/a/log", **query)

    local_api.post("pods", make_object("Pod", spec={"containers": [WEB, SIDE]}))
    assert log(container="web").status == 501, "there is no node yet"
    monkeypatch.setattr(running.server, "logs", logs)
    assert log(container="web").matches(
        400, 'container "web" in pod "a" is waiting to start: ContainerCreating'
    )
    assert log().matches(400, "a container name must be specified for pod a, choose one of: [web side]")
    statuses, log.pieces = [{"name": "web", "state": {"running": {}}}], None
    local_api.patch("pods/a/status", {"status": {"phase": "Running", "containerStatuses": statuses}})
    notes = {"kubectl.kubernetes.io/default-container": "side"}
    local_api.patch("pods/a", {"metadata": {"annotations": notes}})
    return log


def test_log_honors_query_limits(log, local_api):
    for query, text in [
        ({}, "a side False False\ntwo\nthree\n"),
        ({"container": "web", "follow": "true"}, "a web True False\ntwo\nthree\n"),
        ({"previous": "true", "sinceTime": "2020-01-31T12:00:00Z"}, "a side False True\ntwo\nthree\n"),
        ({"tailLines": 2}, "two\nthree\n"),
        ({"tailLines": 0}, ""),
        ({"limitBytes": 20}, "a side False False\nt"),
        ({"sinceSeconds": 3600, "tailLines": 1}, "three\n"),
        ({"sinceTime": "2126-01-31T12:00:00Z"}, ""),
    ]:
        assert (log(**query).body, log(**query).headers["Content-Type"]) == (text, "text/plain"), query
    assert log(container="nope").matches(400, "container nope is not valid for pod a")
    assert (log(sinceTime="yesterday").status, local_api.get("pods/nope/log").status) == (400, 404)


def test_log_timestamps_are_stable(log):
    def times(*pieces):
        log.pieces = pieces
        return dict(line.split(" ", 1)[::-1] for line in log(timestamps="true").body.splitlines())

    first, again = times(b"one\ntwo\n", b"three\n"), times(b"one\ntwo\nthree\n")
    shortened = times(b"[2 earlier lines are left out]\n", b"three\nfour\n")
    assert (first, first["three"][4::6][:2]) == (again, "-T")
    assert first["one"] < first["two"] < first["three"] == shortened["three"] < shortened["four"]


def test_log_may_start_inside_long_line(log, monkeypatch):
    clock = itertools.count(1_769_860_800 * 10**9, 10**9)
    monkeypatch.setattr(pod_logs, "time", SimpleNamespace(time_ns=lambda: next(clock)))
    start = "x" * pod_logs.RECORD_BYTES
    log.pieces = [f"{start}rest\ndone\n".encode()]
    done = "2026-01-31T12:00:02.000000000Z done\n"
    for query, text in [
        ({}, f"2026-01-31T12:00:00.000000000Z {start}rest\n{done}"),
        ({"sinceTime": "2026-01-31T12:00:01Z"}, f"rest\n{done}"),
        ({"tailLines": 2}, f"2026-01-31T12:00:01.000000000Z rest\n{done}"),
    ]:
        assert log(timestamps="true", **query).body == text, query


@pytest.fixture
def bot(api):
    """A client that uses a new service account's token."""
    request = make_object("authentication.k8s.io/v1/TokenRequest", "bot", spec={"expirationSeconds": 3600})
    assert api.post("serviceaccounts/bot/token", request).status == 404
    api.post("serviceaccounts", make_object("ServiceAccount", "bot"))
    response = api.post("serviceaccounts/bot/token", request)
    assert (response.status, bool(response["status.expirationTimestamp"])) == (201, True)
    return replace(api, token=response["status.token"])


def test_role_grants_only_listed_access(api, bot):
    def review(verb):
        spec = {"resourceAttributes": {"verb": verb, "resource": "configmaps", "namespace": api.namespace}}
        body = make_object("authorization.k8s.io/v1/SelfSubjectAccessReview", "", spec=spec)
        return bot.post("/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", body)["status.allowed"]

    message = f'User "system:serviceaccount:{api.namespace}:bot" cannot get resource "configmaps"'
    message += f' in API group "" in the namespace "{api.namespace}"'
    assert bot.get("configmaps/a").matches(403, f'Forbidden: configmaps "a" is forbidden: {message}')
    assert bot.get("configmaps/a")["details"] == {"name": "a", "kind": "configmaps"}
    assert bot.get("/api/v1/namespaces").matches(403, '"namespaces" in API group "" at the cluster scope')
    assert replace(api, token="unknown").get("configmaps").matches(401, "Unauthorized")

    rules = [{"resources": ["configmaps"], "verbs": ["list"]}, {"resources": ["pods"], "verbs": ["get"]}]
    rules += [{"resources": ["configmaps"], "verbs": ["get"], "resourceNames": ["a"]}]
    api.post(
        f"{RBAC}/roles", make_object(f"{RBAC}/Role", rules=[rule | {"apiGroups": [""]} for rule in rules])
    )
    subject = {"kind": "ServiceAccount", "name": "bot", "namespace": api.namespace}
    api.post(f"{RBAC}/rolebindings", binding(subjects=[subject]))
    api.post("configmaps", configmap())
    bot.until("configmaps/a")

    denied = [bot.get(path) for path in ("configmaps/b", "secrets", "/api/v1/namespaces/default/configmaps")]
    denied += [bot.delete("configmaps/a"), bot.post("configmaps", configmap("b"))]
    denied += [bot.get("configmaps", watch=1, **NOTHING)]
    assert (bot.get("configmaps").status, {response.status for response in denied}) == (200, {403})
    assert bot.get("pods/p/log").matches(403, 'cannot get resource "pods/log" in API group ""')
    assert (review("list"), review("delete")) == (True, False)


def test_cluster_role_applies_while_bound(api, bot):
    name, rule = api.namespace, {"apiGroups": ["*"], "resources": ["namespaces"], "verbs": ["get"]}
    group = {"kind": "Group", "name": f"system:serviceaccounts:{name}"}
    api.post(f"/apis/{RBAC}/clusterroles", make_object(f"{RBAC}/ClusterRole", name, rules=[rule]))
    api.post(f"/apis/{RBAC}/clusterrolebindings", binding(name, "ClusterRole", name, [group]))
    try:
        bot.until("/api/v1/namespaces/default")
    finally:
        api.delete(f"/apis/{RBAC}/clusterrolebindings/{name}")
        api.delete(f"/apis/{RBAC}/clusterroles/{name}")
    bot.until("/api/v1/namespaces/default", lambda response: response.status == 403)


def test_token_expires_with_lifetime_or_pod():
    tokens = Tokens()
    minted = [tokens.mint("n", "a", "pod"), *(tokens.mint("n", "a", lifetime_seconds=s) for s in (0, 60))]
    assert tokens.authenticate(minted[0]).name == "system:serviceaccount:n:a"
    tokens.revoke_pod("pod")
    assert [bool(tokens.authenticate(token)) for token in minted] == [False, False, True]
