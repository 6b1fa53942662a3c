"""What a first `pulumi up` needs: a suitable cluster, an image that runs, and patience with webhooks."""

import datetime
import json
import re
import time
from types import SimpleNamespace

import jsonschema
import pulumi
import pytest
import yaml

from automation.source.language_versions import (
    EKS_END_OF_STANDARD_SUPPORT,
    EXPECTED_END_OF_SUPPORT,
    NOTICE_PERIOD,
    end_of_life_warnings,
    missing_release_warnings,
)
from components.constants.operator_releases import NEW_RABBITMQ_IMAGE, OPERATORS
from components.resources.webhook_retries import wait_for_webhooks
from tests.components.eks_account import CLUSTER, REGION
from tests.components.examples import UNWATCHED
from tests.components.pulumi_mocks import ROOT, environment, parse
from tests.knative.programs import Module
from tests.support.on_the_path import needs

EKSCTL = Module("github.com/weaveworks/eksctl", "v0.230.0")
CLUSTER_CONFIG = yaml.safe_load((ROOT / "stacks/eksctl.yaml").read_text())
ADDONS = {addon["name"]: addon for addon in CLUSTER_CONFIG["addons"]}
ON_ARM = UNWATCHED | {"eventingDelivery": "amqp", "functionArchitecture": "arm64"}


@pytest.mark.long
@pytest.mark.downloads
@needs("go")
def test_cluster_matches_the_schema_of_eksctl():
    schema = json.loads((EKSCTL.download() / "pkg/apis/eksctl.io/v1alpha5/assets/schema.json").read_text())
    validator = jsonschema.Draft7Validator(schema)

    validator.validate(CLUSTER_CONFIG)
    assert not validator.is_valid(CLUSTER_CONFIG | {"iam": {"withOidc": True}})


def test_cluster_meets_the_requirements():
    metadata = CLUSTER_CONFIG["metadata"]

    assert (metadata["name"], metadata["region"]) == (CLUSTER, REGION)
    assert int(metadata["version"].removeprefix("1.")) >= max(operator.kubernetes for operator in OPERATORS)
    assert CLUSTER_CONFIG["iam"]["withOIDC"]
    assert json.loads(ADDONS["vpc-cni"]["configurationValues"])["enableNetworkPolicy"] == "true"


def test_end_of_support_is_reported_for_the_pinned_knative_and_rabbitmq():
    (knative,) = (operator.release for operator in OPERATORS if operator.key == "knative-operator")
    versions = [re.search(r"\d+\.\d+", text)[0] for text in (knative, NEW_RABBITMQ_IMAGE)]
    assert list(EXPECTED_END_OF_SUPPORT) == [f"Knative {versions[0]}", f"RabbitMQ {versions[1]}"]

    for release, end in EXPECTED_END_OF_SUPPORT.items():
        assert release in str([*missing_release_warnings(datetime.date.fromisoformat(end) - NOTICE_PERIOD)])


def test_end_of_standard_support_is_reported_for_the_version_of_the_cluster():
    version = CLUSTER_CONFIG["metadata"]["version"]
    assert list(EKS_END_OF_STANDARD_SUPPORT) == [version]
    end = datetime.date.fromisoformat(EKS_END_OF_STANDARD_SUPPORT[version])
    message = f"Kubernetes {version} reaches end of standard support on EKS on {end}"

    assert message in str([*end_of_life_warnings(end - NOTICE_PERIOD)])
    assert message not in str([*end_of_life_warnings(end - NOTICE_PERIOD - datetime.timedelta(days=1))])


def test_functions_cannot_assume_the_roles_of_addons_or_nodes():
    """The IRSA roles that eksctl creates for add-ons check the token's subject only for vpc-cni.

    eksctl creates one for any other permission field, and for a storage driver without an association.
    """
    fields = {field for addon in ADDONS.values() for field in addon}
    associations = {name: addon.get("podIdentityAssociations", []) for name, addon in ADDONS.items()}
    namespaces = {name: [each["namespace"] for each in listed] for name, listed in associations.items()}

    assert fields == {"name", "configurationValues", "podIdentityAssociations"}
    assert namespaces == {"vpc-cni": [], "eks-pod-identity-agent": [], "aws-ebs-csi-driver": ["kube-system"]}
    assert all(group["disablePodIMDS"] for group in CLUSTER_CONFIG["managedNodeGroups"])


@pytest.mark.parametrize(("name", "millicores"), [("dev", (100, 50)), ("prd", (500, None))])
def test_only_dev_has_smaller_requests(name, millicores):
    settings = parse(environment=name)

    assert (
        settings.builds.requests_millicores,
        settings.operators.operators_requests_millicores,
    ) == millicores


def test_image_job_fails_only_for_reasons_that_pulumi_notices():
    spec = environment(**ON_ARM)["image-job"]["spec"]

    assert (spec["backoffLimit"], spec.get("podFailurePolicy")) == (2, None)


@pytest.mark.parametrize(
    ("keys", "selector"), [({}, {"kubernetes.io/arch": "arm64"}), ({"serviceImageBuild": "false"}, None)]
)
def test_built_image_runs_only_on_its_architecture(keys, selector):
    pods = map(environment(**ON_ARM | keys).pod, ("service", "consumer", "dead-letters"))

    assert [pod.get("nodeSelector") for pod in pods] == [selector] * 3


def test_warns_if_another_operator_chooses_the_version_of_rabbitmq():
    (warning,) = (text for text in environment(**ON_ARM).warnings if "rabbitmqImage" in text)

    assert f"in a new stack, set it to {NEW_RABBITMQ_IMAGE}" in warning


def test_every_kubernetes_object_waits_for_webhooks():
    requests = environment(**ON_ARM).requests.values()

    hooks = {tuple(request.hooks.on_error) for request in requests if request.type.startswith("kubernetes:")}

    assert hooks == {("platform waits for webhooks",)}


@pytest.mark.virtual_clock
@pytest.mark.parametrize(
    ("error", "is_preview", "seconds"),
    [("failed calling webhook", False, 180), ("failed calling webhook", True, 0), ("denied", False, 0)],
)
async def test_wait_for_a_webhook_ends(error, is_preview, seconds, monkeypatch):
    callbacks = []
    monkeypatch.setattr(pulumi, "ErrorHook", lambda name, callback: callbacks.append(callback))
    monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda: is_preview)
    wait_for_webhooks("platform")
    started_at = time.monotonic()

    while await callbacks[0](SimpleNamespace(urn="queue", errors=[error])):
        pass

    assert time.monotonic() - started_at == pytest.approx(seconds, abs=6 if seconds else 1)
