"""Control plane settings in a build's Job and a function's objects, and pod wait reasons."""

import itertools
from dataclasses import replace

from automation.events.configuration import Configuration, Durable, SecretVariable
from automation.functions.pod_status import rejection_message, unschedulable_reason
from automation.functions.program import build_args, function_args
from automation.functions.spec import Spec
from automation.functions.state import Deployment, FunctionId, FunctionState
from components.manifests import function_connections
from components.manifests.function import container, environment, knative_service, pod_labels, start_trigger
from components.manifests.kaniko import executor_arguments
from components.settings.functions import FunctionSettings
from components.settings.tenants import TenantSettings
from tests.automation import factories
from tests.automation.environments import settings
from tests.automation.factories import NOW
from tests.automation.functions.scenarios import Function, code, failed, start
from tests.automation.tables import cases

STATE = FunctionState(function=FunctionId("t1", "p1"))
BUILD = factories.build(job="job")
DEPLOYMENT = Deployment(image="registry.test/functions@sha256:1", handler="parser.handler", deployed_at=NOW)
SETTINGS = settings(cache_repository="c", pull_secret="pull", push_secret="push", durable_url="http://own")
TRACED = replace(SETTINGS, function_otlp_endpoint="http://collector.test:4318", function_trace_ratio=0.1)
TRUSTING = TenantSettings(isolation=False)
"""Events then reach a function without the control plane."""


def args(config=SETTINGS, **configuration):
    spec = Spec(configuration=Configuration(**configuration))
    return function_args(STATE, replace(DEPLOYMENT, spec=spec, polls_rarely=True), config)


def test_environment_secrets_cache_and_collector_are_applied():
    build, traced = build_args(STATE, BUILD, SETTINGS), environment(args(TRACED))
    assert (build.push_secret, build.cache_repository) == ("push", "registry.test/c")
    assert args().pull_secret == "pull"
    assert not [name for name in environment(args()) if name.startswith("OTEL_")]
    assert traced["OTEL_EXPORTER_OTLP_ENDPOINT"] == "http://collector.test:4318"
    assert traced["OTEL_SERVICE_NAME"] == "lambda-t1-p1"
    assert traced["OTEL_TRACES_SAMPLER"] == "parentbased_traceidratio"
    assert traced["OTEL_TRACES_SAMPLER_ARG"] == "0.1"
    assert "deployment.environment=dev" in traced["OTEL_RESOURCE_ATTRIBUTES"]


def test_function_settings_are_applied():
    function = args(min_scale=1, memory_limit="64Mi", timeout_seconds=5)
    assert (function.min_scale, function.timeout_seconds, dict(function.variables)["TIMEOUT_SECONDS"]) == (
        1,
        5,
        "5",
    )
    assert {quantities["memory"] for quantities in container(function)["resources"].values()} == {"64Mi"}
    function = args(secrets=(SecretVariable(name="TOKEN", secret="function-x", key="token"),))
    assert function.secret_variables == (("TOKEN", "function-x", "token"),)


@cases(("X-Real-IP", "X-Real-IP"), ("none", None), ("", None))
def test_client_address_header_needs_no_new_revision(key, expected):
    function = args(replace(TRACED, functions=FunctionSettings(client_address_header=key)))
    assert environment(function).get("FUNCTION_CLIENT_ADDRESS_HEADER") == expected
    assert knative_service(function) == knative_service(args(TRACED))


def test_notifi_variables_are_optional_and_yield_to_the_function():
    assert "NOTIFI_" not in str((container(args()), environment(args())))
    secret = SecretVariable(name="NOTIFI_FETCH_PROXY_URL", secret="function-x", key="url")
    function = args(
        replace(SETTINGS, function_notifi_namespace="chain"),
        env=(("NOTIFI_GRPC_INSECURE", "false"),),
        secrets=(secret,),
    )
    entries = [entry for entry in container(function)["env"] if entry["name"].startswith("NOTIFI_")]
    assert sorted((entry["name"], entry.get("value", "from a Secret")) for entry in entries) == [
        ("NOTIFI_BLOCKCHAIN_MANAGER_URL", "http://notifi-blockchain-manager.chain.svc.cluster.local:4000"),
        ("NOTIFI_FETCH_PROXY_URL", "from a Secret"),
        ("NOTIFI_GRPC_INSECURE", "false"),
        ("NOTIFI_NAMESPACE", "chain"),
        ("NOTIFI_STORAGE_MANAGER_URL", "http://notifi-storage-manager.chain.svc.cluster.local:4000"),
        (
            "NOTIFI_SUBSCRIPTION_MANAGER_URL",
            "http://notifi-subscription-manager.chain.svc.cluster.local:4000",
        ),
    ]


FREE = ("AWS_REGION", "AWS_ACCESS_KEY_ID", "LOG_LEVEL", "OTEL_SERVICE_NAME", "HANDLER_EVENT", "durable")


@cases(
    ("PARSER_ID", "p1", "p1"),
    ("TIMEOUT_SECONDS", "60", "60"),
    ("HANDLER", "parser.handler", "parser.handler"),
    ("REPORT_CONTEXT", "", ""),
    ("REPORT_REFUSED", "true", "true"),
    ("DURABLE", "", "true"),
    ("AWS_ENDPOINT_URL_LAMBDA", "theirs", "http://own"),
    *((name, "theirs", "theirs") for name in FREE),
)
def test_platform_variables_override_recorded_ones(name, usually, in_durable):
    """Earlier releases allowed specs to set some of them."""
    ways = ({"env": ((name, "theirs"),)}, {"secrets": (SecretVariable(name=name, secret="s", key="k"),)})
    for way, durable in itertools.product(ways, (None, Durable())):
        function = args(
            replace(TRACED, tenants=TRUSTING, function_report_refused=True), durable=durable, **way
        )
        variables = container(function)["env"]
        effective = {
            **environment(function),
            **{variable["name"]: variable.get("value", "theirs") for variable in variables},
        }
        assert effective[name] == (in_durable if durable else usually)
        assert len({variable["name"] for variable in variables}) == len(variables)


@cases(
    ("orders-db", (), None),
    ("functions", (), "http://own/functions/t1"),
    ("functions", (("FUNCTIONS_URL", "theirs"),), "theirs"),
)
def test_functions_connection_sets_url(connection, env, address):
    function = args(connections=(connection,), env=env)
    assert dict(function.variables).get("FUNCTIONS_URL") == address
    assert function_connections.names_from_labels(pod_labels(function)) == [connection]


def unscheduled(reason, message):
    return {"status": {"conditions": [{"type": "PodScheduled", "reason": reason, "message": message}]}}


FULL = 'Error creating: pods "run-1-x" is forbidden: exceeded quota: all, requested: pods=1'
EARLY = {"lastTimestamp": "2026-01-31T12:00:01Z", "message": "Error creating: no webhook answers"}
LATE = {"lastTimestamp": "2026-01-31T12:00:05Z", "message": FULL}


def test_reports_scheduling_and_admission_failures():
    assert (
        unschedulable_reason(unscheduled("Unschedulable", "no cpu. preemption: no victims found."))
        == "no cpu"
    )
    assert unschedulable_reason(unscheduled("SchedulingGated", "waits for a gate")) == ""
    assert (
        rejection_message([LATE, EARLY])
        == "the cluster rejected the pod: the environment's resource quota is full"
    )


@cases(
    default=({}, "-1"),
    direct=({"target_burst_capacity": 0}, "0"),
    room_for_210=({"max_scale": 21}, "-1"),
    room_for_220=({"max_scale": 22}, None),
    low_target=({"max_scale": 22, "target_concurrency": 5}, "-1"),
    unlimited_concurrency=({"container_concurrency": 0}, None),
)
def test_scraping_ends_only_where_the_activator_stays_in_the_path(settings, annotation):
    metadata = knative_service(args(**settings))["spec"]["template"]["metadata"]
    assert metadata["annotations"].get("autoscaling.knative.dev/target-burst-capacity") == annotation


@cases((None, None, False), (3, 2, False), (1, None, True))
def test_attempts_select_the_retries_and_the_subscriber_of_the_trigger(attempts, retries, is_relayed):
    assert "uri" in start_trigger(args(retry_attempts=attempts))["spec"]["subscriber"]
    spec = start_trigger(args(replace(SETTINGS, tenants=TRUSTING), retry_attempts=attempts))["spec"]
    assert (spec.get("delivery", {}).get("retry"), "uri" in spec["subscriber"]) == (retries, is_relayed)


@cases((0, {}), (500, {"sizeLimit": "500Mi"}), (2048, {"sizeLimit": "2Gi"}))
def test_environment_limits_the_size_of_tmp(mib, empty_dir):
    service = knative_service(args(replace(SETTINGS, functions=FunctionSettings(tmp_mib=mib))))
    assert service["spec"]["template"]["spec"]["volumes"] == [{"name": "tmp", "emptyDir": empty_dir}]


def test_no_cache_applies_to_one_build_and_its_retry():
    first = Function(factories.running()).after(code("v2", force=True, no_cache=True))
    retried = first.after(failed(), start(retry=True))
    for function, ttl in ((first, "1s"), (retried, "1s"), (retried.after(code("v3")), "24h")):
        state = function.state
        assert f"--cache-ttl={ttl}" in executor_arguments(build_args(state, state.build, SETTINGS))


def test_only_new_images_get_the_names_of_their_secrets(world):
    secrets = tuple(SecretVariable(name=name, secret="own", key=name) for name in "BA")
    world.roll_out()
    built = replace(world.recorded.deployment, spec=Spec(configuration=Configuration(secrets=secrets)))

    assert dict(function_args(STATE, built, SETTINGS).variables)["KNATIVE_LAMBDA_SECRETS"] == "A,B"
    assert "KNATIVE_LAMBDA_SECRETS" not in dict(args(secrets=secrets).variables)
