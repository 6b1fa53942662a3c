"""Lists, watches, tables, discovery and logs, and who may read them."""

import asyncio
import itertools
from dataclasses import replace
from types import SimpleNamespace

import pytest

from emulator.apiserver import etcd, pod_logs
from emulator.apiserver.tokens import Tokens
from tests.emulator.apiserver.client import JOBS, RBAC, SIDE, WEB, Api, binding, configmap, job, made
from tests.emulator.apiserver.running import local_server
from tests.waiting import wait_for

NOTHING = {"fieldSelector": "metadata.name=none", "timeoutSeconds": 1}
TABLE = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io,application/json"}


def changes(events, count):
    return [f"{one['type']} {one['object.metadata.name']}" for one in itertools.islice(events, count)]


def test_lists_are_sorted_by_name_and_selected_by_labels_and_fields(api):
    for name, labels in [("c", {}), ("b", {"tier": "db"}), ("a", {"tier": "web"})]:
        api.post("configmaps", configmap(name, labels=labels | {"mine": api.namespace}))
    by_labels = {"tier=web": "a", "tier!=web": "bc", "tier in (web, db)": "ab", "tier notin (web)": "bc"}
    by_labels |= {"tier": "ab", "!tier": "c", "tier=db,mine": "b"}
    by_fields, listed = {"metadata.name=b": "b", "metadata.name!=b": "ac"}, api.get("configmaps")

    assert {one: "".join(api.get("configmaps", labelSelector=one).names) for one in by_labels} == by_labels
    assert {one: "".join(api.get("configmaps", fieldSelector=one).names) for one in by_fields} == by_fields
    api.post(JOBS, job())
    assert [api.get(JOBS, fieldSelector=f"status.successful={n}").names for n in "01"] == [["a"], []]
    assert (listed["kind"], listed["apiVersion"], listed.version.isdecimal()) == ("ConfigMapList", "v1", True)
    assert api.get("/api/v1/configmaps", labelSelector=f"mine={api.namespace}").names == ["a", "b", "c"]


def test_a_watch_sends_what_is_there_what_was_missed_and_what_enters_or_leaves_its_selection(api):
    mine, start = {"mine": api.namespace}, api.post("configmaps", configmap("before")).version
    everywhere = api.watch("/api/v1/configmaps", resourceVersion=start, labelSelector=f"mine={api.namespace}")
    with api.watch("configmaps", fieldSelector="metadata.name=before") as there, everywhere as selected:
        api.post("configmaps", configmap())
        for labels in (mine, {"mine": "no"}):
            api.patch("configmaps/a", {"metadata": {"labels": labels}})
        api.delete("configmaps/a")
        assert (changes(there, 1), changes(selected, 2)) == (["ADDED before"], ["ADDED a", "DELETED a"])

    with api.watch("configmaps", resourceVersion=start) as resumed:
        missed = list(itertools.islice(resumed, 4))
    versions = [int(one["object.metadata.resourceVersion"]) for one in missed]
    assert changes(missed, 4) == ["ADDED a", "MODIFIED a", "MODIFIED a", "DELETED a"]
    assert versions == sorted({*versions})
    assert (missed[1]["object.kind"], missed[1]["object.metadata.labels"]) == ("ConfigMap", mine)


def test_a_watch_ends_when_its_time_is_up(api):
    # From any version: for the newest, a real server waits for its cache, which may take longer.
    with api.watch("configmaps", resourceVersion=0, **NOTHING) as events:
        assert list(events) == []


def test_a_watch_ends_with_a_410_its_client_or_its_server(pool, monkeypatch):
    monkeypatch.setattr(etcd, "MAX_HISTORY", 1)
    with local_server() as running:
        api = Api(running.server.url, running.server.tokens.admin_token, pool, "default")
        first, *_ = (api.post("configmaps", configmap(name)).version for name in "abc")
        with api.watch("configmaps", resourceVersion=first) as events:
            assert [(one["type"], one["object.code"]) for one in events] == [("ERROR", 410)]
        with api.watch("configmaps") as events:
            assert (changes(events, 1), len(running.server.verbs.watches)) == (["ADDED a"], 1)
        wait_for(lambda: not running.server.verbs.watches)
        events = (watching := api.watch("configmaps")).__enter__()
    assert {one["type"] for one in events} == {"ADDED"}
    watching.__exit__(None, None, None)


def test_objects_can_be_had_as_tables(api):
    api.post(JOBS, job())
    api.post("configmaps", configmap("a", {"x": "1", "y": "2"}))
    jobs, one = api.get(JOBS, headers=TABLE), api.get("configmaps/a", headers=TABLE)
    columns = [column["name"] for column in jobs["columnDefinitions"]]
    assert columns[:5] == ["Name", "Status", "Completions", "Duration", "Age"]
    assert (jobs["rows.0.cells"][:3:2], jobs["rows.0.object.metadata.name"]) == (["a", "0/1"], "a")
    assert (one["kind"], one["rows.0.cells"][:2]) == ("Table", ["a", 2])
    with api.watch("configmaps", headers=TABLE) as events:
        assert next(events)["object.kind"] == "Table"


def test_discovery_and_openapi_say_what_there_is_and_what_it_can(api):
    groups = {one["name"]: one["preferredVersion"]["version"] for one in api.get("/apis")["groups"]}
    resources = {one["name"]: one for one in api.get("/api/v1")["resources"]}
    assert (api.get("/api")["versions"], api.get("/apis/batch")["kind"]) == (["v1"], "APIGroup")
    assert groups["batch"] == groups["rbac.authorization.k8s.io"] == "v1"
    assert resources["pods"].items() >= {"kind": "Pod", "singularName": "pod", "shortNames": ["po"]}.items()
    assert {"create", "delete", "get", "list", "patch", "update", "watch"} <= set(resources["pods"]["verbs"])
    assert (resources["pods/log"]["verbs"], resources["namespaces"]["namespaced"]) == (["get"], False)

    document = api.get(api.get("/openapi/v3")["paths.apis/batch/v1.serverRelativeURL"].partition("?")[0])
    env = next(one for name, one in document["components.schemas"].items() if name.endswith("v1.Container"))
    env = env["properties"]["env"]
    patch = document["paths"]["/apis/batch/v1/namespaces/{namespace}/jobs/{name}"]["patch"]
    assert (env["x-kubernetes-list-map-keys"], env["x-kubernetes-patch-merge-key"]) == (["name"], "name")
    assert "application/apply-patch+yaml" in patch["requestBody"]["content"]
    assert patch["x-kubernetes-group-version-kind"] == {"group": "batch", "version": "v1", "kind": "Job"}


def test_all_that_is_discovered_can_be_listed_and_only_health_and_version_need_no_token(local_api):
    versions = [one for group in local_api.get("/apis")["groups"] for one in group["versions"]]
    for root in ["/api/v1", *(f"/apis/{one['groupVersion']}" for one in versions)]:
        for one in (one for one in local_api.get(root)["resources"] if "list" in one["verbs"]):
            assert local_api.get(f"{root}/{one['name']}")["kind"] == f"{one['kind']}List"
    nobody = replace(local_api, token="")
    assert [nobody.get(path).status for path in ("configmaps", "/api", "/version")] == [401, 401, 200]
    assert [nobody.get(path).body for path in ("/healthz", "/livez", "/readyz")] == ["ok"] * 3


@pytest.fixture
def log(local_api, running, monkeypatch):
    """Read the log of a pod with two containers, from a node that tells what it was asked for."""

    async def logs(namespace, pod, container, follow, previous):
        for piece in log.pieces or [f"{pod} {container} {follow} {previous}\ntw".encode(), b"o\nthree\n"]:
            yield piece if namespace == local_api.namespace else b""
            await asyncio.sleep(0)

    def log(**query):
        return local_api.get("pods/a/log", **query)

    local_api.post("pods", made("Pod", spec={"containers": [WEB, SIDE]}))
    assert log(container="web").status == 501, "there is no node yet"
    monkeypatch.setattr(running.server, "logs", logs)
    assert log(container="web").says(400, 'container "web" in pod "a" is waiting to start: ContainerCreating')
    assert log().says(400, "a container name must be specified for pod a, choose one of: [web side]")
    statuses, log.stream_blob = [{"name": "web", "state": {"running": {}}}], None
    local_api.patch("pods/a/status", {"status": {"phase": "Running", "containerStatuses": statuses}})
    notes = {"kubectl.kubernetes.io/default-container": "side"}
    local_api.patch("pods/a", {"metadata": {"annotations": notes}})
    return log


def test_a_log_is_plain_text_within_the_limits_that_are_asked_for(log, local_api):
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
    assert log(container="nope").says(400, "container nope is not valid for pod a")
    assert (log(sinceTime="yesterday").status, local_api.get("pods/nope/log").status) == (400, 404)


def test_lines_keep_the_time_of_their_first_reading_also_in_a_shortened_log(log):
    def times(*pieces):
        log.stream_blob = pieces
        return dict(line.split(" ", 1)[::-1] for line in log(timestamps="true").body.splitlines())

    first, again = times(b"one\ntwo\n", b"three\n"), times(b"one\ntwo\nthree\n")
    shortened = times(b"[2 earlier lines are left out]\n", b"three\nfour\n")
    assert (first, first["three"][4::6][:2]) == (again, "-T")
    assert first["one"] < first["two"] < first["three"] == shortened["three"] < shortened["four"]


def test_a_log_may_start_with_the_rest_of_a_long_line_which_has_no_time(log, monkeypatch):
    clock = itertools.count(1_769_860_800 * 10**9, 10**9)
    monkeypatch.setattr(pod_logs, "time", SimpleNamespace(time_ns=lambda: next(clock)))
    start = "x" * pod_logs.RECORD_BYTES
    log.stream_blob = [f"{start}rest\ndone\n".encode()]
    done = "2026-01-31T12:00:02.000000000Z done\n"
    for query, text in [
        ({}, f"2026-01-31T12:00:00.000000000Z {start}rest\n{done}"),
        ({"sinceTime": "2026-01-31T12:00:01Z"}, f"rest\n{done}"),
        ({"tailLines": 2}, f"2026-01-31T12:00:01.000000000Z rest\n{done}"),
    ]:
        assert log(timestamps="true", **query).body == text, query


@pytest.fixture
def bot(api):
    """A service account of its own, by a requested token."""
    request = made("authentication.k8s.io/v1/TokenRequest", "bot", spec={"expirationSeconds": 3600})
    assert api.post("serviceaccounts/bot/token", request).status == 404
    api.post("serviceaccounts", made("ServiceAccount", "bot"))
    answer = api.post("serviceaccounts/bot/token", request)
    assert (answer.status, bool(answer["status.expirationTimestamp"])) == (201, True)
    return replace(api, token=answer["status.token"])


def test_only_a_role_allows_verbs_on_resources_and_names_in_its_namespace_and_reviews_say_so(api, bot):
    def review(verb):
        spec = {"resourceAttributes": {"verb": verb, "resource": "configmaps", "namespace": api.namespace}}
        body = made("authorization.k8s.io/v1/SelfSubjectAccessReview", "", spec=spec)
        return bot.post("/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", body)["status.allowed"]

    why = f'User "system:serviceaccount:{api.namespace}:bot" cannot get resource "configmaps"'
    why += f' in API group "" in the namespace "{api.namespace}"'
    assert bot.get("configmaps/a").says(403, f'Forbidden: configmaps "a" is forbidden: {why}')
    assert bot.get("configmaps/a")["details"] == {"name": "a", "kind": "configmaps"}
    assert bot.get("/api/v1/namespaces").says(403, '"namespaces" in API group "" at the cluster scope')
    assert replace(api, token="unknown").get("configmaps").says(401, "Unauthorized")

    rules = [{"resources": ["configmaps"], "verbs": ["list"]}, {"resources": ["pods"], "verbs": ["get"]}]
    rules += [{"resources": ["configmaps"], "verbs": ["get"], "resourceNames": ["a"]}]
    api.post(f"{RBAC}/roles", made(f"{RBAC}/Role", rules=[rule | {"apiGroups": [""]} for rule in rules]))
    subject = {"kind": "ServiceAccount", "name": "bot", "namespace": api.namespace}
    api.post(f"{RBAC}/rolebindings", binding(subjects=[subject]))
    api.post("configmaps", configmap())
    bot.until("configmaps/a")

    refused = [bot.get(path) for path in ("configmaps/b", "secrets", "/api/v1/namespaces/default/configmaps")]
    refused += [bot.delete("configmaps/a"), bot.post("configmaps", configmap("b"))]
    refused += [bot.get("configmaps", watch=1, **NOTHING)]
    assert (bot.get("configmaps").status, {one.status for one in refused}) == (200, {403})
    assert bot.get("pods/p/log").says(403, 'cannot get resource "pods/log" in API group ""')
    assert (review("list"), review("delete")) == (True, False)


def test_a_cluster_role_holds_across_the_cluster_while_it_is_bound(api, bot):
    name, rule = api.namespace, {"apiGroups": ["*"], "resources": ["namespaces"], "verbs": ["get"]}
    group = {"kind": "Group", "name": f"system:serviceaccounts:{name}"}
    api.post(f"/apis/{RBAC}/clusterroles", made(f"{RBAC}/ClusterRole", name, rules=[rule]))
    api.post(f"/apis/{RBAC}/clusterrolebindings", binding(name, "ClusterRole", name, [group]))
    try:
        bot.until("/api/v1/namespaces/default")
    finally:
        api.delete(f"/apis/{RBAC}/clusterrolebindings/{name}")
        api.delete(f"/apis/{RBAC}/clusterroles/{name}")
    bot.until("/api/v1/namespaces/default", lambda answer: answer.status == 403)


def test_a_token_is_good_for_its_lifetime_or_that_of_its_pod():
    tokens = Tokens()
    minted = [tokens.mint("n", "a", "pod"), *(tokens.mint("n", "a", lifetime_seconds=s) for s in (0, 60))]
    assert tokens.authenticate(minted[0]).name == "system:serviceaccount:n:a"
    tokens.revoke_pod("pod")
    assert [bool(tokens.authenticate(token)) for token in minted] == [False, False, True]
