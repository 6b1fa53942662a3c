"""Tests for the defaults and parsed values of stack keys."""

import dataclasses
import json
import re

import pulumi
import pytest
import yaml
from botocore.loaders import create_loader

from components.manifests.aws_regions import cloud_from_registry_host, is_aws
from components.manifests.flux import FluxResource
from components.manifests.function_connections import Connection
from components.settings import ENVIRONMENTS, KEYS, PlatformSettings, SettingsError
from components.settings.scan import SCANNER_IMAGE
from tests.components.every_key import EVERY_KEY, QUOTAS, TABLE
from tests.components.examples import ACCOUNT
from tests.components.manifest_assertions import at
from tests.components.pulumi_mocks import ROOT, configured, declare, parse
from tests.docs.generate import stack_keys

STACKS = ROOT / "stacks"
SECRETS = {name: object() for name, key in KEYS.items() if key.is_secret}
PARSED_VALUES = {
    "awsAccountId": "210987654321",
    "functionRolloutSteps": (10, 50),
    "gitopsLifecycleResources": (
        FluxResource(kind="Kustomization", name="one"),
        FluxResource(kind="OCIRepository", name="two", namespace="flux"),
    ),
    "gitopsSecurityResources": (FluxResource(kind="HelmRelease", name="three"),),
    "knativeGatewayAnnotations": (("example.com/scheme", "public"),),
    "observabilityDashboardLabels": (("dashboards", "1"),),
    "observabilityLabels": (("release", "kps"), ("a.b/c", "d")),
    "observabilityOtlpEndpoint": "http://alloy.observability.svc:4317",
    "tenantQuotas": json.dumps({"*": QUOTAS | {"functions": 5}}),
}
"""Expected values for EVERY_KEY entries that are not plain words, numbers, flags or word lists."""
ON_ITS_REGISTRY = {"registryAddress": "registry.test", "buildExecutorImage": "registry.test/kaniko"}
ONLY_ITS_REGISTRY = {**ON_ITS_REGISTRY, "allowedRegistries": "registry.test"}


def by_key(settings):
    groups = {name: getattr(settings, key.group) if key.group else settings for name, key in KEYS.items()}
    return {name: getattr(group, KEYS[name].field) for name, group in groups.items()}


def expected_value(key, default, text):
    if key in PARSED_VALUES or not text:
        return PARSED_VALUES.get(key, default)
    if isinstance(default, tuple):
        return tuple(part.strip() for part in text.split(","))
    return text if isinstance(default, str) else json.loads(text)


def settings_from_config(config):
    """Return the settings that a program reads from a stack configuration."""
    read = []
    declare(lambda: read.append(PlatformSettings.from_config(pulumi.Config())), config)
    return read[0]


def test_every_key_has_its_default():
    defaults = {key: default for key, (default, _) in TABLE.items()}
    assert by_key(parse(environment="stg")) == defaults | dict.fromkeys(SECRETS)


def test_every_key_reaches_its_setting():
    expected = {key: expected_value(key, *row) for key, row in TABLE.items()}
    assert by_key(PlatformSettings.parse(EVERY_KEY, SECRETS)) == expected | SECRETS


@pytest.mark.parametrize(
    ("keys", "following"),
    [
        ({"environment": "local"}, {"rabbitmqManaged": False, "knativeManaged": False, "tlsEnabled": False}),
        ({"environment": "local"}, {"storageProvider": "s3-compatible", "registryProvider": "oci"}),
        ({"environment": "local", "storageProvider": "aws"}, {"storageProvider": "aws"}),
        ({"environment": "dev"}, {"registryRetentionDays": 0, "serviceLogLevel": "debug"}),
        ({"environment": "prd"}, {"registryRetentionDays": 0, "serviceLogLevel": "warn"}),
        (
            {"storageEndpoint": "http://m", "storageExpiry": "false"},
            {"storageProvider": "s3-compatible", "registryProvider": "ecr"},
        ),
        ({"registryAddress": "ghcr.io"}, {"storageProvider": "aws", "registryProvider": "oci"}),
        ({"registryPullConfig": "{}"}, {"registryProvider": "ecr"}),
        ({"servingNamespace": "knative"}, {"ingressNamespace": "knative"}),
        ({"environment": "local", "allowedRegistries": '["a", "b"]'}, {"allowedRegistries": ("a", "b")}),
    ],
)
def test_derived_defaults(keys, following):
    assert following.items() <= by_key(parse(**keys)).items()


@pytest.mark.parametrize(
    ("keys", "variable", "told"),
    [
        ({}, "DRIFT_CHECKS_PER_MINUTE", "30"),
        ({"engine": "automation-api"}, "DRIFT_CHECKS_PER_MINUTE", "0"),
        ({"engine": "automation-api", "driftChecksPerMinute": "5"}, "DRIFT_CHECKS_PER_MINUTE", "5"),
        ({}, "DRIFT_HEAL", ""),
        ({"driftHeal": "Trigger, Service"}, "DRIFT_HEAL", "Trigger,Service"),
        ({}, "CONSOLE", "true"),
        ({"serviceConsole": "false"}, "CONSOLE", "false"),
        ({}, "SOURCE_RATE", ""),
        ({"environment": "prd"}, "EVENTING_STORED_DATA", "true"),
        ({"environment": "prd", "eventingStoredData": "false"}, "EVENTING_STORED_DATA", "false"),
        ({"environment": "stg", "stores": "cluster"}, "EVENTING_STORED_DATA", ""),
        ({"stores": "cluster", "eventingStoredData": "true"}, "EVENTING_STORED_DATA", "true"),
        ({"serviceSourceRate": "3"}, "SOURCE_RATE", "3"),
        ({}, "ECR_RETENTION_DAYS", ""),
        ({"buildMaxFileMib": "2"}, "SOURCE_MAX_FILE_BYTES", "2097152"),
    ],
)
def test_control_plane_variables_from_keys(keys, variable, told):
    assert parse(**keys).variables()[variable] == told


@pytest.mark.parametrize(
    ("keys", "image", "of_builds"),
    [
        (ON_ITS_REGISTRY, SCANNER_IMAGE, False),
        ({"scanImage": "none"}, "", False),
        ({"scanSeverity": "CRITICAL"}, SCANNER_IMAGE, True),
        ({"scanBuilds": "true"}, SCANNER_IMAGE, True),
        (ONLY_ITS_REGISTRY, "", False),
        ({**ONLY_ITS_REGISTRY, "scanImage": "registry.test/trivy"}, "registry.test/trivy", True),
    ],
)
def test_scan_defaults_follow_allowed_registries(keys, image, of_builds):
    scan = parse(**keys).scan
    assert (scan.image, scan.of_builds) == (image, of_builds)


@pytest.mark.parametrize(
    ("reported", "place"),
    [
        ("postgres.data.svc:25", {"service": ("data", "postgres")}),
        ("postgres.data.svc.cluster.local:25", {"service": ("data", "postgres")}),
        ("0.0.0.0/0:25", {"network": "0.0.0.0/0"}),
        ("[2001:db8::/32]:25", {"network": "2001:db8::/32"}),
        ("2001:db8::/32:25", {"network": "2001:db8::/32"}),
        ({"to": "::/0:25", "thirdParties": ["acme"]}, {"network": "::/0", "third_parties": ("acme",)}),
        ({"to": "::/0:25", "allFunctions": True}, {"network": "::/0", "all_functions": True}),
    ],
)
def test_parses_service_and_network_connections(reported, place):
    places = parse(functionConnections=json.dumps({"one": reported})).functions.places
    assert places == (Connection(name="one", port=25, **place),)


def test_keys_override_environment_capacity():
    overridden = parse(environment="stg", quotaPods="70", quotaLimitsGib="64", quotaLimitsCores="50").capacity
    fewer = parse(environment="prd", serviceMaxReplicas="2").capacity
    assert overridden == dataclasses.replace(
        parse(environment="stg").capacity, pods=70, limits_gib=64, limits_cores=50
    )
    assert (fewer.service_min_pods, fewer.service_pods) == (2, 2)
    assert parse(environment="local", quotaPods="70").capacity is None


def test_stored_secrets_require_secret_store():
    held = parse(secretsStored="storage, rabbitmq", secretsStore="vault").secrets
    assert (held.holds("storage"), held.holds("state")) == (True, False)
    assert not parse(secretsStored="storage, rabbitmq").secrets.holds("storage")


def test_flux_token_secret_needs_no_triggers():
    assert parse(gitopsEnabled="true", gitopsTokenSecret="from-the-store").gitops.triggers == 0


@pytest.mark.parametrize("region", ["auto", "fr-par", "gra", "fsn1", "us-west-004", "nyc3", "RegionOne"])
def test_s3_compatible_storage_accepts_any_region(region):
    settings = parse(storageEndpoint="https://s3.test", storageRegion=region, storageExpiry="false")
    assert (settings.storage_region, settings.aws.region) == (region, "us-west-2")


def test_all_aws_regions_map_to_partitions():
    load = create_loader().load_data
    for partition in load("endpoints")["partitions"]:
        end = at(load("partitions"), "partitions", partition["partition"], "outputs", "dnsSuffix")
        for region in partition["regions"]:
            cloud = (settings := parse(awsRegion=region)).aws.cloud
            assert (cloud.partition, cloud_from_registry_host(cloud.registry)) == (
                partition["partition"],
                cloud,
            )
            assert settings.allowed_registries[0] == f"{ACCOUNT}.dkr.ecr.{region}.{end}"
            assert is_aws(f"https://{cloud.host('s3')}")


@pytest.mark.parametrize(("own", "region"), [("", "eu-west-1"), ("us-east-1", "us-east-1")])
def test_region_defaults_to_provider_region(own, region):
    ours = {"knative-lambda:environment": "local", "knative-lambda:awsRegion": own}
    assert (
        settings_from_config({**ours, "aws:region": "eu-west-1", "kubernetes:context": "other"}).aws.region
        == region
    )


def test_secret_is_hidden_from_repr():
    seen = []

    def program():
        settings = PlatformSettings.from_config(pulumi.Config())
        assert "very-secret" not in repr(settings)
        settings.service.passphrase.apply(seen.append)

    configured(program, {"environment": "local", "servicePassphrase": "very-secret"})
    assert seen == ["very-secret"]


@pytest.mark.parametrize("name", ["dev", "stg", "prd"])
def test_stack_file_requires_aws_account(name):
    text = (STACKS / f"Pulumi.{name}.yaml").read_text()
    completed = re.sub(r"^  # (?=[\w-]+:\w+: )", "  ", text, flags=re.MULTILINE)
    with pytest.raises(SettingsError, match="awsAccountId is required for ECR") as refused:
        settings_from_config(yaml.safe_load(text)["config"])
    assert len(refused.value.problems) == 1
    config = yaml.safe_load(completed)["config"]
    assert settings_from_config(config).aws.eks_cluster == "my-cluster"


def test_local_stack_shares_all_sources():
    config = yaml.safe_load((STACKS / "Pulumi.local.yaml").read_text())["config"]
    assert settings_from_config(config) == parse(
        environment="local", awsAccountId="", functionSharedSources="*"
    )


def test_stack_files_are_in_configured_directory():
    project = yaml.safe_load((ROOT / "Pulumi.yaml").read_text())
    assert (project["name"], project["stackConfigDir"]) == ("knative-lambda", "stacks")
    assert {path.name.split(".")[1] for path in STACKS.glob("Pulumi.*.yaml")} == {*ENVIRONMENTS}


def test_reference_lists_every_key_once():
    documented = re.findall(r"^\| `(\w+)` \|[^|]+\|[^|]+\|[^|]+\|$", stack_keys.render(), re.MULTILINE)
    assert sorted(documented) == sorted(KEYS)


@pytest.mark.parametrize(
    ("key", "kind", "default"),
    [
        ("namespace", "Kubernetes name", "`knative-lambda-{env}`"),
        ("tlsEnabled", "boolean", "local: `false`; dev, stg, prd: `true`"),
        ("quotaBuilds", "integer, 1 to 100000", "dev: `5`; stg: `10`; prd: `20`"),
        ("scanMissing", "one of `refuse`, `allow`", "`refuse`"),
        ("gitopsToken", "secret", "none"),
    ],
)
def test_reference_shows_type_and_default(key, kind, default):
    assert f"| `{key}` | {kind} | {default} |" in stack_keys.render()
