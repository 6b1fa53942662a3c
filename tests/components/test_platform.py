"""Tests for a whole environment: resources, outputs, dependencies and import cost."""

import importlib.util
import inspect
import json
import re
import subprocess
import sys

import pytest

from components.settings import ENVIRONMENTS, SettingsError
from tests.components.examples import ACCOUNT, ECR, ELSEWHERE, PROVIDER, ROLE, UNWATCHED
from tests.components.manifest_assertions import that
from tests.components.pulumi_mocks import ROOT, environment, environment_with, is_secret, unwrap_secrets


@pytest.mark.parametrize("name", ENVIRONMENTS)
def test_resource_identities_are_stable(name):
    """Each line is a resource. Change it only on purpose, and add aliases for resources that must survive."""
    rows = (row for row in environment(name).identities() if "-image-source-" not in row[1])  # named by hash
    lines = [f"{resource}  {kind}  in {parent}" for kind, resource, parent in rows]
    golden = ROOT / f"tests/components/golden/{name.replace('stg', 'prd')}.txt"
    assert lines == golden.read_text().splitlines()


@pytest.mark.parametrize("name", ["dev", "stg", "prd"])
def test_outputs_of_an_environment_are_exported(name):
    declared, inside = environment(name), f"knative-lambda-{name}.svc.cluster.local"
    assert declared.exports == {**unwrap_secrets(declared.outputs["platform"]), "engine": "embedded"}
    outputs, has_broker = dict(declared.outputs["platform"]), name == "dev"
    ingress = "broker-dev-broker-ingress" if has_broker else "consumer"
    assert is_secret(outputs.pop("api_token"))
    assert outputs == {
        "namespace": f"knative-lambda-{name}",
        "broker_name": f"knative-lambda-broker-{name}" if has_broker else "",
        "broker_url": f"http://knative-lambda-{ingress}.{inside}",
        "dead_letter_sink": f"http://knative-lambda-dlq-handler.{inside}",
        "amqp_host": f"rabbitmq-cluster-{name}.rabbitmq-{name}.svc.cluster.local",
        "amqp_publisher_secret": "notifi-publisher-user-credentials",
        "build_account": "kaniko-builder",
        "service_account": "knative-lambda-builder",
        "webhook_paths": {},
        "service_role_arn": f"arn:aws:iam:::knative-lambda-builder-{name}",
        "build_role_arn": f"arn:aws:iam:::knative-lambda-kaniko-{name}",
        "gitops_role_arn": f"arn:aws:iam:::knative-lambda-gitops-{name}",
        "source_bucket": f"knative-lambda-{name}-fusion-modules-tmp",
        "context_bucket": f"knative-lambda-{name}-context-tmp",
        "state_url": f"s3://knative-lambda-{name}-state?region=us-west-2",
        "registry": ECR,
        "repository": f"knative-lambdas-{name}",
        "cache_repository": f"knative-lambdas-{name}-cache",
        "service_repository": f"knative-lambda-builder-{name}",
        "base_images": "",
    }


def test_local_environment_has_no_rabbitmq():
    that(environment("local").exports).has("""
        broker_url: http://knative-lambda-broker-local-broker-ingress.knative-lambda-local.svc.cluster.local
        dead_letter_sink: ""
        amqp_host: ""
        amqp_publisher_secret: ""
    """)


@pytest.mark.parametrize("key", ["awsOidcIssuerUrl", "secretsStore", "eventingDelivery"])
def test_component_outputs_match_annotations(key):
    declared = environment_with(key)
    modules = [module for name, module in sys.modules.items() if name.startswith("components.")]
    classes = {name: each for module in modules for name, each in inspect.getmembers(module, inspect.isclass)}
    for kind, name, _ in declared.identities():
        if kind.startswith("knative-lambda:") and not kind.endswith(":Repository"):
            component = classes[kind.rpartition(":")[2].replace("Backing", "Dependencies")]
            assert declared.outputs[name].keys() == component.__annotations__.keys(), name


def test_namespaced_objects_wait_for_the_namespace():
    made, parts = environment(), ("access", "eventing", "quotas", "network", "observability")
    for name in (name for _, name, parent in made.identities() if parent.removeprefix("platform-") in parts):
        assert made[name]["metadata"]["namespace"] == "knative-lambda-dev"
        assert "platform-space-namespace" in made.depends_on(name)


DEPENDENCIES = """
    secretsStore quotas-quota quotas-limits
    secretsStore admission-builds-binding admission-builds-policy
    secretsStore backing-certificates-service backing-certificates-issuer
    secretsStore backing-rabbitmq-cluster backing-certificates-rabbitmq
    secretsStore backing-topology-events-queue backing-rabbitmq-cluster
    secretsStore backing-topology-events-io-binding backing-topology-events-queue
    secretsStore backing-topology-fallback-binding backing-topology-events-exchange
    secretsStore backing-topology-notifi-publisher-user backing-secrets-notifi-publisher-rabbitmq
    secretsStore eventing-config backing-rabbitmq-cluster
    secretsStore eventing-broker eventing-config
    secretsStore service-deployment access-service-identity
    gitopsEnabled gitops-role space-namespace
    awsOidcIssuerUrl roles-build-role roles-oidc
    awsOidcIssuerUrl storage-state-policy storage-state-public-access
    awsOidcIssuerUrl storage-state-lifecycle storage-state-versioning
"""


@pytest.mark.parametrize(
    ("key", "later", "earlier"), [row.split() for row in DEPENDENCIES.strip().splitlines()]
)
def test_resource_dependencies(key, later, earlier):
    assert f"platform-{earlier}" in environment_with(key).depends_on(f"platform-{later}")


def test_namespace_pod_security_and_mesh_labels():
    that(environment()).has("""
        space-namespace metadata labels pod-security.kubernetes.io/enforce: baseline
        space-namespace metadata labels pod-security.kubernetes.io/warn: restricted
        space-namespace metadata annotations: null
        backing-rabbitmq-space-namespace metadata name: rabbitmq-dev
        backing-rabbitmq-space-namespace metadata labels pod-security.kubernetes.io/enforce: baseline
    """)
    that(environment_with(mesh="istio")).has(
        "space-namespace metadata labels istio.io/dataplane-mode: ambient"
    )
    that(environment_with(mesh="linkerd")).has(
        "space-namespace metadata annotations: {linkerd.io/inject: enabled}"
    )


def test_custom_namespace_is_used_throughout():
    declared, namespace = environment_with("namespace"), "a-namespace-with-a-name-that-is-cut"
    that(declared).has(f"""
        backing-rabbitmq-cluster metadata annotations rabbitmq.com/topology-allowed-namespaces: {namespace}
        backing-certificates-issuer metadata name: {namespace}
    """)
    assert (
        declared.exports["dead_letter_sink"]
        == f"http://knative-lambda-dlq-handler.{namespace}.svc.cluster.local"
    )
    assert f".{namespace}.svc." in declared.exports["broker_url"]


def test_warns_about_missing_aws_roles():
    (of_identity, of_rabbitmq), (of_one, _) = (
        environment().warnings,
        environment_with("buildRoleArn").warnings,
    )
    assert "the IAM roles are for EKS Pod Identity" in of_identity
    assert (
        "or set serviceRoleArn and buildRoleArn to existing"
        in environment(awsPodIdentity="false").warnings[0]
    )
    assert "or set serviceRoleArn to existing roles" in of_one
    assert environment_with("awsOidcIssuerUrl").warnings == environment(**UNWATCHED).warnings == [of_rabbitmq]


EXISTING_BUCKETS = {"storageEndpoint": "", "storageProvider": "s3-compatible"}
OWN_ROLES = {"serviceRoleArn": ROLE, "buildRoleArn": ROLE}
BOTH_KEYS = "serviceRoleArn and buildRoleArn"


@pytest.mark.parametrize(
    ("keys", "expected"),
    [
        (EXISTING_BUCKETS, [("buckets", BOTH_KEYS)]),
        (
            EXISTING_BUCKETS
            | {"registryAddress": "", "awsAccountId": ACCOUNT, "awsOidcProviderArn": PROVIDER},
            [("buckets", BOTH_KEYS)],
        ),
        ({"storageEndpoint": "https://s3.us-west-2.amazonaws.com"}, [("buckets", BOTH_KEYS)]),
        ({"registryAddress": ECR}, [("repositories", BOTH_KEYS)]),
        (
            EXISTING_BUCKETS | {"registryAddress": ECR, "buildRoleArn": ROLE},
            [("buckets and repositories", "serviceRoleArn")],
        ),
        (EXISTING_BUCKETS | OWN_ROLES | {"registryAddress": ECR}, []),
        (
            EXISTING_BUCKETS
            | {"registryAddress": ECR, "secretsStore": "vault", "secretsStored": "storage,registry"},
            [],
        ),
    ],
)
def test_warns_about_stores_that_no_role_can_reach(keys, expected):
    warnings = "\n".join(environment(**UNWATCHED | keys).warnings)

    assert re.findall(r"the (.+) are in AWS, but .+; set (.+) to existing roles", warnings) == expected


def test_aws_environment_requires_sdk(monkeypatch):
    monkeypatch.setattr(importlib.util, "find_spec", lambda name: None)
    with pytest.raises(SettingsError, match="pulumi-aws is not installed; run `make aws`"):
        environment(namespace="without-sdk")


IMPORT_PROBE = f"""
import json, runpy, socket, sys, time

def refused(*arguments, **settings):
    raise AssertionError(f"the import opens a socket: {{arguments}}")

for name in ("connect", "connect_ex", "bind", "sendto"):
    setattr(socket.socket, name, refused)
socket.create_connection = socket.getaddrinfo = refused

began = time.process_time()
import pulumi
of_pulumi = time.process_time() - began
import components.function, components.build
runpy.run_path("__main__.py", run_name="imported")
spent = (time.process_time() - began) / of_pulumi

import automation.functions.program
from tests.components.pulumi_mocks import environment
environment("local"), environment("prd", **{ELSEWHERE})
print(json.dumps([spent, [*sys.modules]]))
"""


@pytest.mark.long
def test_import_has_no_network_or_cloud_sdks():
    """Importing the AWS SDK takes 1 s, so import pulumi_aws only where it is used."""
    ended = subprocess.run([sys.executable, "-c", IMPORT_PROBE], cwd=ROOT, capture_output=True, text=True)
    assert ended.returncode == 0, ended.stderr
    spent, loaded = json.loads(ended.stdout)
    assert not {"boto3", "kubernetes", "pulumi_aws"} & set(loaded)
    assert spent < 2.5, "CPU time in imports of Pulumi's SDK, as seconds depend on the machine; usual is 1.8"
