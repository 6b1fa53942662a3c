"""Tests for the manifests of functions and Job runs."""

import json
import subprocess
from dataclasses import replace

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from automation.events.job_limits import MAX_PAYLOAD_BYTES
from components.function import FunctionComponent
from components.manifests import amqp_program, function, function_connections, job_run, kaniko
from components.manifests.containers import Compute, plain_values
from components.manifests.observability import telemetry
from components.manifests.scan import ScanArgs
from local.emulator.node.environment_variables import expand
from tests.components.examples import BUILD, FUNCTION, IDS
from tests.components.manifest_assertions import RESTRICTED, at, labels, that
from tests.components.pulumi_mocks import declare

LABELS = labels("function") | IDS
OURS = "namespace: knative-lambda-dev"
RUN = job_run.RunArgs(
    name="run-1",
    run_id="r",
    function=FUNCTION,
    event='{"specversion": "1.0", "id": "1", "data": {"payload": {}}}',
    number=1,
    last=3,
    asked_at="2026-01-31T00:00:00Z",
    timeout_seconds=7200,
    cpu="2",
    memory="4Gi",
    devices=(("nvidia.com/gpu", 1),),
    monitor_image="registry.test/monitor:1",
)


def declared(**values):
    return declare(lambda: FunctionComponent("fn", replace(FUNCTION, **values)))


def test_resource_identities_and_order_are_stable():
    resources = declared()
    assert resources.identities() == [
        ("knative-lambda:components:FunctionComponent", "fn", "knative-lambda-test"),
        ("kubernetes:core/v1:ConfigMap", "fn-config", "fn"),
        ("kubernetes:core/v1:ServiceAccount", "fn-identity", "fn"),
        ("kubernetes:serving.knative.dev/v1:Service", "fn-service", "fn"),
        ("kubernetes:eventing.knative.dev/v1:Trigger", "fn-trigger", "fn"),
    ]
    assert resources.depends_on("fn-service") == ["fn-config", "fn-identity"]
    assert resources.depends_on("fn-trigger") == ["fn-service"]
    assert "fn-trigger" not in declared(trigger=False), "without Knative Eventing"
    assert resources.outputs["fn"] == {
        "service_name": "lambda-tp1-p1",
        "url": f"http://lambda-tp1-p1.{FUNCTION.namespace}.svc.cluster.local",
    }
    assert resources.outputs["fn"].keys() == FunctionComponent.__annotations__.keys()


def test_service_account_and_config_map():
    that(declared()).has(f"""
        fn-identity metadata: {{name: lambda-tp1-p1, {OURS}, labels: {LABELS}}}
        fn-identity automountServiceAccountToken: false
        fn-identity imagePullSecrets: null
        fn-config metadata name: lambda-tp1-p1-config
        fn-config data:
            THIRD_PARTY_ID: tp1
            PARSER_ID: p1
            FUNCTION_NAME: lambda-tp1-p1
            FUNCTION_NAMESPACE: knative-lambda-dev
            HANDLER: parser.handler
            TIMEOUT_SECONDS: "60"
            LOG_LEVEL: info
            BROKER_URL: http://broker.test
            DURABLE: ""
            REPORT_CONTEXT: ""
            REPORT_REFUSED: ""
    """)
    that(declared(pull_secret="pull")).has("fn-identity imagePullSecrets: [name: pull]")


@pytest.mark.parametrize(
    ("values", "told"),
    [
        ({"report_context": True}, {"REPORT_CONTEXT": "true"}),
        ({"report_refused": True}, {"REPORT_REFUSED": "true"}),
        ({"container_concurrency": 1}, {"MAX_CONCURRENCY": "1"}),
        ({"log_level": "debug"}, {"LOG_LEVEL": "debug"}),
    ],
)
def test_configuration_change_creates_revision(values, told):
    def revision(args):
        return function.knative_service(args)["spec"]["template"]["metadata"]

    changed = replace(FUNCTION, **values)
    assert function.environment(changed) == function.environment(FUNCTION) | told
    assert revision(FUNCTION) == revision(FUNCTION) != revision(changed)


def test_service_is_private_unprivileged_and_scales_to_zero():
    service = declared()["fn-service"]
    del service["spec"]["template"]["metadata"]["annotations"]["build.notifi.network/config-hash"]
    assert service["metadata"]["labels"] == LABELS | {"networking.knative.dev/visibility": "cluster-local"}
    that(service["spec"]["template"]).has(f"""
        metadata annotations:
            autoscaling.knative.dev/class: kpa.autoscaling.knative.dev
            autoscaling.knative.dev/metric: concurrency
            autoscaling.knative.dev/target: "100"
            autoscaling.knative.dev/min-scale: "0"
            autoscaling.knative.dev/max-scale: "10"
            autoscaling.knative.dev/scale-down-delay: 30s
            autoscaling.knative.dev/target-burst-capacity: "-1"
            cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: tmp
        spec containerConcurrency: 10
        spec timeoutSeconds: 90
        spec enableServiceLinks: false
        spec automountServiceAccountToken: false
        spec serviceAccountName: lambda-tp1-p1
        spec volumes: [{{name: tmp, emptyDir: {{sizeLimit: 2Gi}}}}]
        spec containers:
            - name: function
              image: {FUNCTION.image}
              ports: [{{name: http1, containerPort: 8080}}]
              envFrom: [configMapRef: {{name: lambda-tp1-p1-config}}]
              readinessProbe:
                  httpGet: {{path: /health, port: 8080}}
                  periodSeconds: 5
                  timeoutSeconds: 5
                  failureThreshold: 6
              resources: {{requests: {{cpu: 100m, memory: 128Mi}}, limits: {{cpu: "1", memory: 512Mi}}}}
              securityContext: {RESTRICTED}
              volumeMounts: [{{name: tmp, mountPath: /tmp}}]
    """)


@pytest.mark.parametrize(("seconds", "first_byte"), [(270, None), (271, 301), (300, 330)])
def test_long_timeout_sets_response_start_timeout(seconds, first_byte):
    spec = function.knative_service(replace(FUNCTION, timeout_seconds=seconds))["spec"]["template"]["spec"]
    assert (spec["timeoutSeconds"], spec.get("responseStartTimeoutSeconds")) == (seconds + 30, first_byte)


def test_trigger_filters_start_events():
    that(declared()["fn-trigger"]).has(f"""
        metadata name: lambda-tp1-p1
        metadata annotations:
            pulumi.com/deletionPropagationPolicy: background
            rabbitmq.eventing.knative.dev/parallelism: "50"
            rabbitmq.eventing.knative.dev/cpu-request: 50m
            rabbitmq.eventing.knative.dev/cpu-limit: 500m
            rabbitmq.eventing.knative.dev/memory-request: 64Mi
            rabbitmq.eventing.knative.dev/memory-limit: 256Mi
        spec broker: knative-lambda-broker-dev
        spec filter attributes:
            {{type: network.notifi.lambda.parser.start, source: network.notifi.tp1, subject: p1}}
        spec subscriber ref:
            {{apiVersion: serving.knative.dev/v1, kind: Service, name: lambda-tp1-p1, {OURS}}}
        spec delivery: null
    """)


@pytest.mark.parametrize(
    ("scaling", "at_once"),
    [
        ({"container_concurrency": 1, "max_scale": 1}, 1),
        ({"container_concurrency": 1, "max_scale": 8}, 8),
        ({"container_concurrency": 10, "max_scale": 2}, 20),
        ({"container_concurrency": 10, "max_scale": 1, "target_concurrency": 3}, 3),
        ({"container_concurrency": 0, "max_scale": 2, "target_concurrency": 7}, 14),
        ({"container_concurrency": 0, "max_scale": 1000}, 50),
        ({"container_concurrency": 1, "max_scale": 1, "start_events_url": "http://service.test"}, 50),
    ],
)
def test_trigger_parallelism_matches_subscriber_capacity(scaling, at_once):
    trigger = function.start_trigger(replace(FUNCTION, **scaling))
    assert trigger["metadata"]["annotations"]["rabbitmq.eventing.knative.dev/parallelism"] == str(at_once)


@pytest.mark.parametrize("retries", [{"retry_attempts": 3}, {"start_events_url": "http://service.test"}])
def test_trigger_with_its_own_retries_has_a_dead_letter_sink(retries):
    """eventing-rabbitmq would otherwise drop its failed events."""
    trigger = function.start_trigger(replace(FUNCTION, dead_letter_uri="http://letters.test", **retries))
    assert trigger["spec"]["delivery"]["deadLetterSink"] == {"uri": "http://letters.test"}


@pytest.mark.parametrize("attempts", [3, FUNCTION.retry_attempts])
def test_pause_keeps_the_delivery_spec_and_so_the_dead_letter_exchange(attempts):
    active = replace(FUNCTION, retry_attempts=attempts)
    paused = replace(active, start_events_url="http://service.test", is_held=True)
    before, after = (function.start_trigger(args)["spec"].get("delivery") for args in (active, paused))
    assert before == after


def test_schedule_creates_ping_source():
    resources = declared(schedules=(("nightly", "0 3 * * *", "Europe/Berlin", '{"a":1}'),))
    that(resources["fn-schedule-nightly"]).has(f"""
        metadata: {{name: lambda-tp1-p1.nightly, {OURS}, labels: {LABELS}}}
        spec schedule: 0 3 * * *
        spec timezone: Europe/Berlin
        spec contentType: application/json
        spec data namespace: tp1
        spec data functionName: p1
        spec data payload: {{a: 1}}
        spec data metadata: {{schedule: nightly}}
        spec ceOverrides extensions: {{knativelambda: schedule}}
        spec sink ref: {{apiVersion: eventing.knative.dev/v1, kind: Broker, name: {FUNCTION.broker}, {OURS}}}
    """)


def test_run_job_uses_function_as_sidecar():
    function_args = replace(FUNCTION, secret_variables=(("LOG_LEVEL", "function-a", "level"),))
    job = job_run.job(replace(RUN, function=function_args))["spec"]
    (container,) = job["template"]["spec"]["initContainers"]
    assert job["activeDeadlineSeconds"] == 7200 + 600
    assert len(set(at(container, "env", "*", "name"))) == len(container["env"])
    that(container).has(f"""
        image: {FUNCTION.image}
        restartPolicy: Always
        resources limits: {{cpu: "2", memory: 4Gi, nvidia.com/gpu: "1"}}
        env TIMEOUT_SECONDS value: "7200"
        env LOG_LEVEL valueFrom secretKeyRef: {{name: function-a, key: level}}
    """)


def event_of(job):
    (caller,) = job["spec"]["template"]["spec"]["containers"]
    return job_run.event_of(caller)


def test_retry_job_is_suspended_and_keeps_connections():
    first = job_run.job(replace(RUN, function=replace(FUNCTION, connections=("orders-db",))))
    again = job_run.retry_job(first, "run-2")
    that(again["metadata"]).has('{name: run-2, annotations build.notifi.network/try: "2"}')
    assert again["spec"]["suspend"] is True
    that(event_of(again)).has("data metadata: {retryCount: 1}")
    for job in (first, again):
        assert function_connections.names_from_labels(job["spec"]["template"]["metadata"]["labels"]) == [
            "orders-db"
        ]


@pytest.mark.parametrize("letter", "aéжשعกあ中한😀$")
def test_largest_event_fits_in_every_script(letter):
    payload = letter * (MAX_PAYLOAD_BYTES // len(letter.encode()))
    first = job_run.job(replace(RUN, event=json.dumps({"data": {"payload": payload}}, ensure_ascii=False)))
    for job in (first, job_run.retry_job(first, "run-2")):
        seen = subprocess.check_output(["/usr/bin/printenv", "CALL"], env={"CALL": event_of(job)})
        assert json.loads(seen)["data"]["payload"] == payload


def test_lone_surrogate_survives_retry():
    first = job_run.job(replace(RUN, event='{"data": {"payload": "\\ud83d"}}'))
    assert json.loads(event_of(job_run.retry_job(first, "run-2")).encode())["data"]["payload"] == "\ud83d"


@given(st.text("$$$()({}ABaz\\ \n'\"%é😀", min_size=1))
@example("pa$$word $$(A) $(A) $$$ $$HOME ${HOME}")
def test_env_values_survive_kubernetes_expansion(text):
    def containers(made):
        return made["spec"]["template"]["spec"]["containers"]

    compute = Compute(cpu_requests=1, cpu_limits=1, memory_requests=1, memory_limits=1)
    program = amqp_program.Program(
        name="p", component="c", module="m", compute=compute, shutdown_seconds=1, variables={"OWN": text}
    )
    words = dict.fromkeys(("namespace", "namespace_name", "environment", "image", "amqp_host"), "x")
    amqp = amqp_program.AmqpProgramArgs(**words, replicas=1, amqp_port=1, credentials_secret="s")
    build = replace(BUILD, correlation_id=text, region=text, scan=ScanArgs(image="trivy", database=text))
    executor, monitor, scanner = containers(kaniko.job(build))
    spans = telemetry.environment(service="s", environment="dev", namespace="n", endpoint=text, trace_ratio=1)
    for container, name in [
        (*containers(function.knative_service(replace(FUNCTION, variables=(("OWN", text),)))), "OWN"),
        (*containers(amqp_program.deployment(program, amqp)), "OWN"),
        (executor, "AWS_REGION"),
        (monitor, "CORRELATION_ID"),
        (scanner, "TRIVY_DB_REPOSITORY"),
        ({"env": spans}, "OTEL_EXPORTER_OTLP_ENDPOINT"),
    ]:
        written = at(container, "env", name, "value")
        assert expand(written, {"A": "value of A", "B": ""}) == plain_values(container)[name] == text
        assert "$" in text or written == text, "nothing is rolled out anew for an escape"
