"""The engine resumes from every state that Pulumi recorded, and matches or improves on each flow."""

import itertools
import json
import multiprocessing
from typing import Any

import pytest

from engine import ConcurrentUpdateError, Engine, FileBackend, UpdateFailed
from engine.kubernetes import KubernetesProviders
from engine.tests.golden.compare import Json, comparable, differences, golden_steps
from engine.tests.golden.conftest import MakeSite
from engine.tests.golden.edits import await_image
from engine.tests.golden.golden_stack import FLOWS, PASSPHRASE, STACK, GoldenStack, recorded
from engine.tests.golden.program import from_namespace, program
from kn_common.kubernetes_client.rest import NotFound
from tests.support.waiting import eventually

SAME: Json = {"changes": {"same": 28}, "steps": []}
NEW_IMAGE = "registry.local/nothing:2"


@pytest.fixture
def site(make_site: MakeSite) -> GoldenStack:
    return make_site()


def expected(flow: Json, site: GoldenStack) -> Json:
    """Return a recorded flow for as many parts as the cluster has."""
    changes = dict(flow["changes"])
    biggest = max(changes, key=lambda op: changes[op])
    changes[biggest] -= site.missing
    return {"changes": changes, "steps": sorted(flow.get("steps", []), key=lambda step: step["name"])}


def summarize(result: Any, site: GoldenStack) -> Json:
    """Return an operation's result in the form of the golden files, with its steps sorted by name."""
    steps = from_namespace(golden_steps(result.steps), site.namespace)
    return {"changes": result.changes, "steps": sorted(steps, key=lambda step: step["name"])}


def base_program(site: GoldenStack) -> Any:
    """Return the program without any edit."""
    return program(only=site.only, namespace=site.namespace)


def unready_program(site: GoldenStack, image: str, seconds: int) -> Any:
    """Returns the program with an awaited Deployment whose image does not exist."""
    change = {"deployment": await_image(image, seconds)}
    return program(only=site.only, namespace=site.namespace, change=change)


@pytest.mark.parametrize(
    ("state", "flow"),
    [
        pytest.param("created", SAME, id="after the first update"),
        pytest.param("refreshed-after-drift", FLOWS["up-after-refresh"], id="after a refresh"),
        pytest.param("healed", SAME, id="after the drift was taken back"),
        pytest.param("not-ready", FLOWS["up-after-not-ready"], id="after a deployment did not get ready"),
        pytest.param("recovered", SAME, id="after a killed run was carried on"),
    ],
)
def test_resumes_from_pulumi_state(state: str, flow: Json, site: GoldenStack) -> None:
    site.install(state)

    preview = site.engine.preview(STACK, base_program(site))
    update = site.engine.up(STACK, base_program(site))

    assert summarize(preview, site) == summarize(update, site) == expected(flow, site)
    assert site.engine.up(STACK, base_program(site)).changes == {"same": 28 - site.missing}
    assert update.outputs == {"configmap": "cm", "password": {"password": "aHVudGVyMg=="}}
    assert update.secret_names == {"password"}
    site.assert_valid_state()


def test_recovers_operations_of_killed_pulumi(site: GoldenStack) -> None:
    """Better than Pulumi, whose next update says that all is the same while the cluster has the new image."""
    site.install("killed")
    path = site.path("apps/v1", "Deployment", "builder")
    [pending] = site.engine.export(STACK)["deployment"]["pending_operations"]
    [deployment] = [item for item in recorded("killed") if _part(item) == "deployment"]
    manager = deployment["outputs"]["__fieldManager"]
    site.client.patch(path, pending["resource"]["inputs"], "apply", fieldManager=manager)

    assert FLOWS["up-after-cancel"] == SAME
    update = site.engine.up(STACK, base_program(site))

    [step] = summarize(update, site)["steps"]
    assert (step["name"], step["op"]) == ("deployment", "update")
    assert step["detailed"] == {
        "metadata.annotations": "add",
        "spec.template.spec.containers[0].image": "update",
    }
    [user] = site.client.get(path)["spec"]["template"]["spec"]["containers"]
    assert user["image"] == deployment["inputs"]["spec"]["template"]["spec"]["containers"][0]["image"]
    assert site.engine.up(STACK, base_program(site)).changes == {"same": 28 - site.missing}


def test_drift_is_repaired_only_after_refresh(site: GoldenStack) -> None:
    site.install("created")
    labels = {"metadata": {"labels": {"drift": "yes", "parser-id": "drifted"}}}
    site.client.patch(site.path("v1", "ConfigMap", "cm"), labels, "merge", fieldManager="kubectl-label")
    site.delete(site.path("rbac.authorization.k8s.io/v1", "Role", "fn"))

    unseen = site.engine.up(STACK, base_program(site))
    refresh = site.engine.refresh(STACK)
    seen = {item["urn"]: item for part in _names(site) for item in site.entries(part)}
    update = site.engine.up(STACK, base_program(site))

    assert summarize(unseen, site) == expected(FLOWS["up-after-drift-without-refresh"], site)
    assert summarize(refresh, site) == expected(FLOWS["refresh-after-drift"], site)
    theirs = {item["urn"]: item for item in recorded("refreshed-after-drift") if _part(item) in _names(site)}
    assert seen.keys() == theirs.keys()
    for urn, item in seen.items():
        assert differences(_refreshed_fields(item), _refreshed_fields(theirs[urn])) == []
    assert summarize(update, site) == expected(FLOWS["up-after-refresh"], site)
    [healed] = [item for item in recorded("healed") if _part(item) == "configmap"]
    labels = site.live("v1", "ConfigMap", "cm")["metadata"]["labels"]
    assert labels == healed["outputs"]["metadata"]["labels"]


def test_kubectl_scale_conflicts_after_refresh(site: GoldenStack) -> None:
    if site.only:
        pytest.skip("the local API server does not record scaling as an ownership of its own")
    site.install("created")
    path = site.path("apps/v1", "Deployment", "builder")
    site.client.patch(f"{path}/scale", {"spec": {"replicas": 3}}, "merge", fieldManager="kubectl")
    assert summarize(site.engine.up(STACK, base_program(site)), site) == expected(
        FLOWS["scaled-by-kubectl-up"], site
    )
    site.engine.refresh(STACK)
    preview = site.engine.preview(STACK, base_program(site))

    with pytest.raises(
        UpdateFailed, match=r'\.spec\.replicas \(conflict with "kubectl" with subresource "scale"'
    ):
        site.engine.up(STACK, base_program(site))

    theirs = FLOWS["scaled-by-kubectl-refresh-up"]
    assert 'conflict with "kubectl" with subresource "scale"' in theirs["failed"][0]
    assert summarize(preview, site)["steps"] == theirs["steps"]
    assert site.client.get(path)["spec"]["replicas"] == 3


def test_conflict_names_owning_controller(site: GoldenStack) -> None:
    site.install("created")
    path = site.path("apps/v1", "Deployment", "builder")
    theirs = {"apiVersion": "apps/v1", "kind": "Deployment", "spec": {"replicas": 3}}
    site.client.patch(path, theirs, "apply", fieldManager="their-autoscaler", force="true")
    site.engine.refresh(STACK)

    with pytest.raises(UpdateFailed, match=r"their-autoscaler"):
        site.engine.up(STACK, base_program(site))

    assert site.client.get(path)["spec"]["replicas"] == 3
    site.assert_valid_state()


def test_deleted_deployment_is_recreated_after_refresh(site: GoldenStack) -> None:
    site.install("created")
    site.delete(site.path("apps/v1", "Deployment", "builder"))

    site.engine.refresh(STACK)
    update = site.engine.up(STACK, base_program(site))

    assert summarize(update, site) == expected(FLOWS["deployment-deleted-refresh-up"], site)


def test_unready_deployment_state_matches_pulumi(site: GoldenStack) -> None:
    site.install("created")

    with pytest.raises(UpdateFailed, match=r"not ready after \d s"):
        site.engine.up(STACK, unready_program(site, "registry.local/nothing:1", seconds=2))
    [entry] = site.entries("deployment")
    update = site.engine.up(STACK, base_program(site))

    [theirs] = FLOWS["not-ready"]["state"]
    assert entry["initErrors"]
    assert differences(_unready(entry), _unready(theirs)) == []
    assert summarize(update, site) == expected(FLOWS["up-after-not-ready"], site)
    [healed] = site.entries("deployment")
    assert "initErrors" not in healed


def run_stuck_update(site: GoldenStack) -> None:
    """Update the stack in a process of its own, with a deployment that never gets ready."""
    engine = Engine(FileBackend(site.root), {"kubernetes": KubernetesProviders()}, passphrase=PASSPHRASE)
    engine.up(STACK, unready_program(site, NEW_IMAGE, 300))


def test_killed_update_leaves_lock_and_recovers(site: GoldenStack) -> None:
    site.install("created")
    path = site.path("apps/v1", "Deployment", "builder")
    process = multiprocessing.get_context("fork").Process(target=run_stuck_update, args=(site,))
    process.start()
    try:
        eventually(lambda: NEW_IMAGE in json.dumps(site.client.get(path)["spec"]) or not process.is_alive())
        assert process.is_alive(), "the run ended before it could be killed"
    finally:
        process.kill()
        process.join()

    with pytest.raises(ConcurrentUpdateError, match=rf"\(pid {process.pid}\)"):
        site.engine.up(STACK, base_program(site))
    assert site.engine.cancel(STACK) == 1
    [pending] = site.engine.export(STACK)["deployment"]["pending_operations"]
    update = site.engine.up(STACK, base_program(site))

    assert (pending["type"], _part(pending["resource"])) == ("updating", "deployment")
    assert [step["op"] for step in summarize(update, site)["steps"]] == ["update"]
    assert NEW_IMAGE not in json.dumps(site.client.get(path)["spec"])
    assert site.engine.up(STACK, base_program(site)).changes == {"same": 28 - site.missing}
    assert "pending_operations" not in site.engine.export(STACK)["deployment"]


def test_create_and_destroy_follow_dependency_order(site: GoldenStack) -> None:
    events: list[Json] = []
    created = site.engine.up(STACK, base_program(site), on_event=events.append)
    up = _order(events)
    preview = site.engine.preview(STACK, base_program(site))
    events.clear()
    destroyed = site.engine.destroy(STACK, on_event=events.append)

    count = 28 - site.missing
    assert (created.changes, destroyed.changes) == ({"create": count}, {"delete": count})
    assert preview.changes == {"same": count}
    assert _groups(up) == _groups(_recorded_order("up-from-nothing", site))
    assert _groups(_order(events)) == _groups(_recorded_order("destroy", site))
    assert site.engine.resources(STACK) == []
    with pytest.raises(NotFound):
        site.live("v1", "ConfigMap", "cm")


def test_recreates_stack_destroyed_by_pulumi(site: GoldenStack) -> None:
    site.install("destroyed")

    preview = site.engine.preview(STACK, base_program(site))
    update = site.engine.up(STACK, base_program(site))

    count = {"create": 28 - site.missing}
    assert FLOWS["preview-from-nothing"]["changes"] == {"create": 28}
    assert preview.changes == update.changes == count


def _part(item: Json) -> str:
    return str(item["urn"]).rsplit("::", 1)[-1]


def _names(site: GoldenStack) -> list[str]:
    """Return the parts that the site can have."""
    names = [_part(item) for item in recorded("created")]
    return [name for name in names if not site.only or name in site.only]


def _refreshed_fields(entry: Json) -> Json:
    """Returns the fields of an entry that a refresh must detect on any server."""
    normalized = comparable(entry)
    metadata = {key: normalized["outputs"]["metadata"].get(key) for key in ("name", "namespace", "labels")}
    if normalized["type"].endswith("Job") or "knative" in normalized["type"]:
        metadata.pop("labels")  # set by controllers, where there are any
    return {
        "inputs": normalized["inputs"],
        "__inputs": normalized["outputs"]["__inputs"],
        "metadata": metadata,
    }


def _unready(entry: Json) -> Json:
    """Returns the fields that matter after a partial failure: old inputs and new `__inputs`."""
    normalized = comparable(entry)
    sent = normalized["outputs"]["__inputs"]
    sent["metadata"]["annotations"].pop("pulumi.com/timeoutSeconds")
    return {
        "id": normalized["id"],
        "inputs": normalized["inputs"],
        "__inputs": sent,
        "managed": normalized["managed"],
    }


def _order(events: list[Json]) -> list[str]:
    """Return the names of the resources in the order in which their steps began."""
    begun = [event["resourcePreEvent"]["metadata"] for event in events if "resourcePreEvent" in event]
    return [_part(item) for item in begun]


def _recorded_order(flow: str, site: GoldenStack) -> list[str]:
    names = [name for _, name in FLOWS[flow]["order"]]
    missing = {_part(item) for item in recorded("created")} - set(_names(site))
    return [name for name in names if name not in missing]


def _groups(names: list[str]) -> list[set[str]]:
    """Groups adjacent resources that have no dependencies on each other."""
    return [set(group) for _, group in itertools.groupby(names, _group)]


def _group(name: str) -> str:
    """Return what a resource has no dependencies on: the other parts, or the component and the provider."""
    if name in _PARTS:
        return "parts"
    return "parents" if name == "golden" or name.startswith("default_") else name


_PARTS = {_part(item) for item in recorded("created")} - {"namespace"}
