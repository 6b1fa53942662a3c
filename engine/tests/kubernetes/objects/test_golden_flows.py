"""Refresh and recovery from Pulumi's states match Pulumi."""

import pytest

from engine.kubernetes.objects.diff import equal
from engine.kubernetes.objects.normalization import normalize
from engine.values.model import unwrap
from tests.support.tinyserver import Response, status


def detailed_diff(diff):
    return {path: item.kind.value + " input" * item.input_diff for path, item in diff.detailed.items()}


def check_and_diff(provider, resource, news):
    urn = resource["urn"]
    check = provider.check(urn=urn, olds=resource["inputs"], news=news, random_seed=b"\0" * 32)
    return provider.diff(
        urn=urn,
        id=resource["id"],
        old_inputs=resource["inputs"],
        old_outputs=resource["outputs"],
        news=check.inputs,
    )


def test_diffs_after_a_refresh_are_the_drift(provider, golden):
    """The label was changed and another one added by hand; the role was deleted and is not in the state."""
    state = golden.state("refreshed")
    diffs = {
        part: check_and_diff(provider, resource, golden.inputs(part)) for part, resource in state.items()
    }

    assert "role" not in state
    assert {part: detailed_diff(diff) for part, diff in diffs.items() if diff.changes} == {
        "configmap": {"metadata.labels.parser-id": "update"}
    }


def test_refreshed_inputs_match_pulumi(provider, server, golden):
    """Every object is served as Pulumi's refresh saw it; quantities may be spelt in their own ways."""
    refreshed = golden.state("refreshed")
    for part, resource in golden.resources.items():
        after = refreshed.get(part)
        outputs = (after or resource)["outputs"]
        live = {key: value for key, value in outputs.items() if not key.startswith("__")}
        group_version = resource["type"].split(":")[1]
        kind = {"name": "things", "kind": live["kind"], "namespaced": True}
        known = status(404, "NotFound", "gone") if after is None else Response(200, unwrap(live))
        server.handler = lambda request, known=known, kind=kind, group_version=group_version: (
            Response(200, {"resources": [kind]}) if request.path == f"/apis/{group_version}" else known
        )
        result = provider.read(
            urn=resource["urn"], id=resource["id"], inputs=resource["inputs"], outputs=resource["outputs"]
        )

        assert result.id == (after["id"] if after else None), part
        if after:
            assert equal(normalize(unwrap(result.inputs)), normalize(unwrap(after["inputs"]))), part
            assert result.outputs["__fieldManager"] == after["outputs"]["__fieldManager"], part
            assert unwrap(result.outputs["metadata"]) == unwrap(after["outputs"]["metadata"]), part


def test_unready_deployment_is_updated(provider, golden):
    resource = golden.state("not-ready")["deployment"]

    assert detailed_diff(check_and_diff(provider, resource, golden.inputs("deployment"))) == {
        'metadata.annotations["pulumi.com/skipAwait"]': "add",
        'metadata.annotations["pulumi.com/timeoutSeconds"]': "delete input",
        "spec.template.spec.containers[0].image": "update",
    }


@pytest.mark.parametrize("part", ["secret", "secret-marked"])
def test_refreshed_secrets_stay_secret(provider, server, golden, part):
    resource = golden.resources[part]
    live = {key: unwrap(value) for key, value in resource["outputs"].items() if not key.startswith("__")}
    server.handler = lambda request: Response(200, live)
    result = provider.read(
        urn=resource["urn"], id=resource["id"], inputs=resource["inputs"], outputs=resource["outputs"]
    )

    assert result.inputs == resource["inputs"]
    assert result.outputs == resource["outputs"]
