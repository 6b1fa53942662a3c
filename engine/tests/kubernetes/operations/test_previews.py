"""Optional previews with server-side dry runs."""

import pytest

from engine.kubernetes import KubernetesProviders
from engine.provider import ProviderError
from engine.tests.kubernetes.sample_config_map import ENTRY, URN, inputs, live, outputs, own_managed_fields
from engine.values.model import UNKNOWN
from tests.support.tinyserver import Response, status

WEBHOOK = "admission webhook w does not support dry run"


@pytest.fixture
def asking(server):
    providers = KubernetesProviders(server_previews=True)
    provider = providers()
    provider.configure({"kubeconfig": server.kubeconfig()})
    yield provider
    providers.close()


def update(provider, news, recorded):
    return provider.update(
        urn=URN,
        id="default/settings",
        old_inputs=inputs(a="1"),
        old_outputs=recorded,
        news=news,
        preview=True,
    )


def test_create_preview_uses_dry_run(asking, server):
    live_object = live(inputs(a="1", defaulted="x"), ENTRY, creationTimestamp="now")
    server.answers = [Response(201, {**live_object, "status": {"phase": ""}})]
    result = asking.create(urn=URN, inputs=inputs(a="1"), preview=True)

    (request,) = server.requests
    assert (request.method, request.query["dryRun"]) == ("POST", "All")
    assert result.id == ""
    assert result.outputs["data"] == {"a": "1", "defaulted": "x"}
    assert result.outputs["metadata"] == inputs()["metadata"]
    assert "status" not in result.outputs


@pytest.mark.parametrize(
    "answer",
    [
        pytest.param(status(403, "Forbidden", "may not"), id="without the right"),
        pytest.param(status(404, "NotFound", 'namespaces "default" not found'), id="before its namespace"),
        pytest.param(status(409, "AlreadyExists", "exists"), id="while its predecessor is there"),
        pytest.param(status(400, "BadRequest", WEBHOOK), id="past a webhook without dry runs"),
    ],
)
def test_create_preview_falls_back_to_local(asking, server, answer):
    server.answers = [answer]

    assert asking.create(urn=URN, inputs=inputs(a="1"), preview=True).outputs == inputs(a="1")


def test_preview_fails_on_server_validation(asking, server):
    server.answers = [status(422, "Invalid", "data.a: Invalid value")]
    with pytest.raises(ProviderError, match=r"cannot create .*Invalid value"):
        asking.create(urn=URN, inputs=inputs(a="1"), preview=True)

    server.answers = [status(422, "Invalid", "data.a: Invalid value")]
    with pytest.raises(ProviderError, match=r"cannot update .*Invalid value"):
        update(asking, inputs(a="2"), outputs(inputs(a="1"), own_managed_fields()))


def test_unknown_values_skip_dry_run(asking, server):
    asking.create(urn=URN, inputs=inputs(a=UNKNOWN), preview=True)

    assert server.requests == []


@pytest.mark.parametrize(("owner", "force"), [(own_managed_fields(), None), (ENTRY, "true")])
def test_update_dry_run_assumes_ownership(asking, server, owner, force):
    server.answers = [Response(200, live(inputs(a="2"), own_managed_fields(), version="9"))]
    result = update(asking, inputs(a="2"), outputs(inputs(a="1"), owner))

    (request,) = server.requests
    assert (request.method, request.query["dryRun"]) == ("PATCH", "All")
    assert request.query.get("force") == force
    assert request.query["fieldManager"] == "pulumi-kubernetes-12345678"
    assert result["data"] == {"a": "2"}
    assert result["metadata"]["uid"] == "u1"
    assert "resourceVersion" not in result["metadata"]


def test_forbidden_dry_run_falls_back_to_local(asking, server):
    server.answers = [status(403, "Forbidden", "may not")]

    assert update(asking, inputs(a="2"), outputs(inputs(a="1"), own_managed_fields()))["data"] == {"a": "2"}


def test_previews_send_no_requests_by_default(provider, server):
    provider.create(urn=URN, inputs=inputs(a="1"), preview=True)
    update(provider, inputs(a="2"), outputs(inputs(a="1"), own_managed_fields()))

    assert server.requests == []


def test_environment_enables_server_previews(monkeypatch, server):
    monkeypatch.setenv("PULUMI_K8S_SERVER_PREVIEWS", "true")
    provider = KubernetesProviders()()
    provider.configure({"kubeconfig": server.kubeconfig()})
    server.answers = [Response(201, live(inputs(a="1")))]
    provider.create(urn=URN, inputs=inputs(a="1"), preview=True)

    assert len(server.requests) == 1
