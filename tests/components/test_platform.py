"""An environment as a whole: its resources, outputs and order, and what importing its program costs."""

import importlib.util
import inspect
import json
import subprocess
import sys

import pytest

from components import earlier_names
from components.settings import ENVIRONMENTS, SettingsError
from tests.components.declaring import ROOT, environment, having
from tests.components.examples import ECR, ELSEWHERE
from tests.components.facts import that


@pytest.mark.parametrize("name", ENVIRONMENTS)
def test_types_names_and_parents_are_a_contract(name):
    """Each line is a resource: changed on purpose only, with aliases where a resource must survive it."""
    lines = [f"{resource}  {kind}  in {parent}" for kind, resource, parent in environment(name).identities()]
    golden = ROOT / f"tests/components/golden/{name.replace('stg', 'prd')}.txt"
    assert lines == golden.read_text().splitlines()


@pytest.mark.parametrize("name", ["dev", "stg", "prd"])
def test_outputs_of_an_environment_are_exported(name):
    made, inside = environment(name), f"knative-lambda-{name}.svc.cluster.local"
    assert made.exports == {**made.outputs["platform"], "engine": "embedded"}
    assert made.outputs["platform"] == {
        "namespace": f"knative-lambda-{name}",
        "broker_name": f"knative-lambda-broker-{name}",
        "broker_url": f"http://knative-lambda-broker-{name}-broker-ingress.{inside}",
        "dead_letter_sink": f"http://knative-lambda-dlq-handler.{inside}",
        "amqp_host": f"rabbitmq-cluster-{name}.rabbitmq-{name}.svc.cluster.local",
        "amqp_publisher_secret": "notifi-publisher-user-credentials",
        "build_account": "kaniko-builder",
        "service_account": "knative-lambda-builder",
        "webhook_paths": {},
        "gitops_role_arn": "",
        "source_bucket": f"knative-lambda-{name}-fusion-modules-tmp",
        "context_bucket": f"knative-lambda-{name}-context-tmp",
        "state_url": f"s3://knative-lambda-{name}-state?region=us-west-2",
        "registry": ECR,
        "repository": f"knative-lambdas-{name}",
        "cache_repository": f"knative-lambdas-{name}-cache",
        "service_repository": f"knative-lambda-builder-{name}",
        "base_images": "",
    }


def test_the_local_environment_has_a_broker_and_no_rabbitmq():
    that(environment("local").exports).has("""
        broker_url: http://knative-lambda-broker-local-broker-ingress.knative-lambda-local.svc.cluster.local
        dead_letter_sink: ""
        amqp_host: ""
        amqp_publisher_secret: ""
    """)


@pytest.mark.parametrize("key", ["awsOidcIssuerUrl", "secretsStore", "eventingDelivery"])
def test_each_component_has_the_outputs_that_its_class_declares(key):
    made = having(key)
    modules = [module for name, module in sys.modules.items() if name.startswith("components.")]
    classes = {name: each for module in modules for name, each in inspect.getmembers(module, inspect.isclass)}
    for kind, name, _ in made.identities():
        if kind.startswith("knative-lambda:") and not kind.endswith(":Repository"):
            component = classes[kind.rpartition(":")[2].replace("Backing", "Dependencies")]
            assert made.outputs[name].keys() == component.__annotations__.keys(), name


def test_namespaced_objects_wait_for_the_namespace():
    made, parts = environment(), ("access", "eventing", "quotas", "network", "observability")
    for name in (name for _, name, parent in made.identities() if parent.removeprefix("platform-") in parts):
        assert made[name]["metadata"]["namespace"] == "knative-lambda-dev"
        assert "platform-space-namespace" in made.depends_on(name)


WAITS = """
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


@pytest.mark.parametrize(("key", "later", "earlier"), [row.split() for row in WAITS.strip().splitlines()])
def test_a_resource_waits_for_what_it_needs(key, later, earlier):
    assert f"platform-{earlier}" in having(key).depends_on(f"platform-{later}")


def test_namespaces_refuse_privileged_pods_and_join_their_mesh():
    that(environment()).has("""
        space-namespace metadata labels pod-security.kubernetes.io/enforce: baseline
        space-namespace metadata labels pod-security.kubernetes.io/warn: restricted
        space-namespace metadata annotations: null
        backing-rabbitmq-space-namespace metadata name: rabbitmq-dev
        backing-rabbitmq-space-namespace metadata labels pod-security.kubernetes.io/enforce: baseline
    """)
    that(having(mesh="istio")).has("space-namespace metadata labels istio.io/dataplane-mode: ambient")
    that(having(mesh="linkerd")).has("space-namespace metadata annotations: {linkerd.io/inject: enabled}")


def test_an_environment_with_a_namespace_of_its_own_is_named_by_it_throughout():
    made, own = having("namespace"), "a-namespace-with-a-name-that-is-cut"
    that(made).has(f"""
        backing-rabbitmq-cluster metadata annotations rabbitmq.com/topology-allowed-namespaces: {own}
        backing-certificates-issuer metadata name: {own}
    """)
    assert made.exports["dead_letter_sink"] == f"http://knative-lambda-dlq-handler.{own}.svc.cluster.local"
    assert f".{own}.svc." in made.exports["broker_url"]


def test_pods_without_rights_in_aws_are_warned_of():
    (of_both,), (of_one,) = environment().warnings, having("buildRoleArn").warnings
    assert "or set serviceRoleArn and buildRoleArn to existing roles" in of_both
    assert "or set serviceRoleArn to existing roles" in of_one
    assert having("awsOidcIssuerUrl").warnings == having(**ELSEWHERE).warnings == []


def test_an_environment_in_aws_without_its_sdk_is_refused(monkeypatch):
    monkeypatch.setattr(importlib.util, "find_spec", lambda name: None)
    with pytest.raises(SettingsError, match="pulumi-aws is not installed; run `make aws`"):
        environment(namespace="without-sdk")


LOOK = f"""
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
from tests.components.declaring import environment
environment("local"), environment("prd", **{ELSEWHERE})
print(json.dumps([spent, [*sys.modules]]))
"""


@pytest.mark.long
def test_importing_talks_to_nobody_and_only_an_environment_in_aws_loads_the_sdk_of_a_cloud():
    """The SDKs of Kubernetes and AWS take half a second and a whole one: declare objects by
    components.kubernetes_objects, and import pulumi_aws where an environment with AWS uses it."""
    ended = subprocess.run([sys.executable, "-c", LOOK], cwd=ROOT, capture_output=True, text=True)
    assert ended.returncode == 0, ended.stderr
    spent, loaded = json.loads(ended.stdout)
    assert not {"boto3", "kubernetes", "pulumi_aws", "pulumi_kubernetes"} & set(loaded)
    assert spent < 2.5, "CPU time in imports of Pulumi's SDK, as seconds depend on the machine; usual is 1.8"


@pytest.mark.parametrize("name", earlier_names.MODULES)
def test_each_earlier_module_is_found_and_says_what_it_lacks(name):
    with pytest.raises(AttributeError, match=f"'components.{name}' has no attribute 'absent'"):
        _ = importlib.import_module(f"components.{name}").absent


def test_earlier_names_lead_to_the_same_objects_and_to_nobody_elses():
    from components.backing import Backing
    from components.capacity import EXECUTOR
    from components.drift import KINDS

    from components.dependencies import Dependencies
    from components.manifests.kaniko import EXECUTOR_COMPUTE
    from components.settings.drift import REPAIRABLE_KINDS

    finders = len(sys.meta_path)
    earlier_names.install()  # as by a program that is run again
    assert (Backing, EXECUTOR, KINDS) == (Dependencies, EXECUTOR_COMPUTE, REPAIRABLE_KINDS)
    assert (len(sys.meta_path), importlib.util.find_spec("backing")) == (finders, None)
