"""Platform and FunctionComponent inside other programs."""

import contextlib
import json
from dataclasses import replace

import pulumi
import pulumi_aws
import pulumi_kubernetes
import pytest
from pulumi.output import UNKNOWN

from components.composition import component_args
from components.function import FunctionArgs, FunctionComponent
from components.platform import Platform
from components.roles import Roles, RolesArgs
from components.settings import PlatformSettings, SettingsError
from components.settings.inputs import OUTPUT_KEYS
from engine import Engine, FileBackend, StackRef
from engine.kubernetes import KubernetesProviders
from tests.cluster.release_mirror import write_mirror
from tests.components.examples import ECR, ELSEWHERE, KEY, PROVIDER, ROLE, UNWATCHED
from tests.components.pulumi_mocks import declare, environment, parse

to_output = pulumi.Output.from_input
OUTPUT_CASES = (
    ({}, {"awsOidcProviderArn": PROVIDER, "storageKmsKeyArn": KEY, "registryKmsKeyArn": KEY}),
    ({}, {"awsOidcIssuerUrl": "https://issuer.test/", "buildRoleArn": ROLE, "serviceImage": f"{ECR}/a:1"}),
    ({"stores": "cluster"}, {"rabbitmqStorageClass": "a", "storesStorageClass": "b", "serviceRoleArn": ROLE}),
)


def create_platform(keys, **options):
    settings = parse(observabilityEnabled=False, **keys)
    return Platform("platform", settings, pulumi.ResourceOptions(**options))


def list_inputs(declared):
    return {name: declared[name] for name in declared.requests}


def test_typed_values_mean_the_same_as_their_text():
    typed = parse(
        knativeManaged=False, quotaFunctions=50, operators=["all"], tenantQuotas={"a": {"stages": 1}}
    )
    texts = {"knativeManaged": "false", "quotaFunctions": "50", "tenantQuotas": '{"a": {"stages": 1}}'}

    assert typed == parse(**texts, operators="all", mesh=None)
    assert not parse(tenantIsolation=False).tenants.isolation


@pytest.mark.parametrize(("keys", "values"), OUTPUT_CASES)
def test_outputs_declare_the_same_as_their_values(keys, values, monkeypatch):
    monkeypatch.setattr("secrets.token_hex", lambda size: "ab" * size)

    composed = declare(lambda: create_platform(keys | {key: to_output(text) for key, text in values.items()}))

    assert list_inputs(composed) == list_inputs(declare(lambda: create_platform(keys | values)))
    assert {key for _, tested in OUTPUT_CASES for key in tested} == {*OUTPUT_KEYS}


@pytest.mark.parametrize(
    ("key", "message"),
    [
        ("namespace", "is not a plain value.* accept outputs"),
        ("buildRoleArn", "is 'x': expected an IAM role"),
    ],
)
def test_unusable_output_names_its_key(key, message):
    with pytest.raises(SettingsError, match=f"{key} {message}"):
        declare(lambda: parse(**{key: to_output("x")}))


def test_output_of_a_secret_key_becomes_a_secret():
    def program():
        keys = {"environment": "dev", "servicePassphrase": to_output("phrase"), **UNWATCHED}
        Platform("platform", PlatformSettings.parse(keys))

    assert declare(program).is_secret("platform-service-state")


def test_protect_reaches_everything_that_an_upgrade_keeps():
    requests = declare(lambda: create_platform({}, protect=True)).requests
    unprotected = {name for name, request in requests.items() if request.custom and not request.protect}

    assert unprotected == {name for name in requests if name.startswith("platform-image-")}


@pytest.mark.parametrize("is_explicit", [True, False])
def test_provider_of_another_region_moves_no_bucket(is_explicit):
    def program():
        create_platform(
            {}, providers=[pulumi_aws.Provider("aws", region="eu-central-1")] if is_explicit else []
        )

    declared = declare(program, {} if is_explicit else {"aws:region": "eu-central-1"})

    assert declared["storage-source-bucket"]["region"] == "us-west-2"
    assert sum("set awsRegion to eu-central-1" in warning for warning in declared.warnings) == 1


def test_retained_volumes_are_in_the_cluster_of_the_explicit_provider():
    def program():
        provider = pulumi_kubernetes.Provider("cluster", kubeconfig=to_output("own"), context="second")
        create_platform({"stores": "cluster"}, providers=[provider])

    retained = declare(program, {"kubernetes:context": "first"})["stores-retained"]

    assert (retained["kubeconfig"], retained["context"]) == ("own", "second")


def test_preview_does_not_need_a_cluster_that_the_update_creates(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KUBECONFIG", "/nowhere")
    keys = {**ELSEWHERE, "operators": "all", "operatorsMirror": str(write_mirror(tmp_path / "mirror"))}

    def program():
        provider = pulumi_kubernetes.Provider("cluster", kubeconfig=to_output(UNKNOWN))
        create_platform(keys, providers=[provider])

    with contextlib.closing(KubernetesProviders()) as providers:
        engine = Engine(FileBackend(str(tmp_path)), {"kubernetes": providers})
        steps = engine.preview(StackRef("own", "dev"), program).steps

    (retained,) = (step.new_inputs for step in steps if step.urn.endswith("operators-retained"))
    assert not isinstance(retained["kubeconfig"], str)
    assert "context" not in retained


@pytest.mark.parametrize("schedule_image", ["", "sender:1"])
def test_function_accepts_outputs(schedule_image):
    values = {"namespace": "ns", "broker": "b", "broker_url": "http://b", "image": "registry.test/f:1"}
    args = FunctionArgs(function_name="f", third_party_id="t", parser_id="p", **values)
    args = replace(args, schedules=(("daily", "0 0 * * *", "", "{}"),), schedule_image=schedule_image)

    def create(wrap):
        wrapped = {name: wrap(value) for name, value in values.items()}
        function = FunctionComponent("f", replace(args, **wrapped, variables=(("DB", wrap("$(PASSWORD)")),)))
        pulumi.export("url", function.url)

    composed = declare(lambda: create(to_output))

    assert list_inputs(composed) == list_inputs(declare(lambda: create(str)))
    assert composed.exports == {"url": "http://f.ns.svc.cluster.local"}


def test_roles_are_for_pod_identity_without_an_oidc_provider():
    declared = environment()
    (statement,) = json.loads(declared["roles-build-role"]["assumeRolePolicy"])["Statement"]

    assert statement["Principal"] == {"Service": "pods.eks.amazonaws.com"}
    assert [*statement["Condition"]["StringEquals"].values()] == ["knative-lambda-dev", "kaniko-builder"]
    assert declared.exports["build_role_arn"].endswith("knative-lambda-kaniko-dev")
    assert "role-arn" not in str(declared.of_kind("ServiceAccount"))
    assert "roles-build-role" not in environment(awsPodIdentity="false")


def test_pod_identity_roles_are_associated_in_a_named_cluster():
    args = RolesArgs(
        environment="dev",
        namespace="ns",
        gitops_namespace="flux-system",
        places=component_args.places(parse()),
        build_role_arn=ROLE,
        pod_identity=True,
        eks_cluster="main",
    )

    associations = declare(lambda: Roles("roles", args)).of_kind("PodIdentityAssociation").values()

    assert {(item["clusterName"], item["serviceAccount"], item["roleArn"]) for item in associations} == {
        ("main", "kaniko-builder", ROLE),
        ("main", "knative-lambda-builder", "arn:aws:iam:::knative-lambda-builder-dev"),
    }
