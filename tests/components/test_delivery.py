"""Tests for event delivery through the Broker or the consumer, and for the dead letter sink."""

import re

import pytest

from automation.dead_letters.rabbitmq_connections import CONNECT_SECONDS
from components.broker import Broker, BrokerArgs
from components.manifests.amqp_variables import MAX_STORE_RETRY_SECONDS
from components.manifests.function import START_EVENT
from components.settings import EVENT_TYPES
from service.config.settings import read as read_service
from service.consumer.settings import read as read_consumer
from service.dead_letters.settings import read as read_sink
from tests.components.manifest_assertions import RESTRICTED, labels, secret_at, that, variables
from tests.components.pulumi_mocks import declare, environment, environment_with, is_secret

SINK = "knative-lambda-dlq-handler"
SERVICE = "http://knative-lambda-builder.knative-lambda-dev.svc.cluster.local"
RABBITMQ = "amqps://rabbitmq-cluster-dev.rabbitmq-dev.svc.cluster.local:5671"
AMQP = {"eventingDelivery": "amqp"}


def container_env(declared, program):
    return variables(declared.pod(program)["containers"][0], lambda _: "ns")


def test_broker_uses_rabbitmq_and_long_timeout():
    that(environment()).has(f"""
        eventing-broker metadata annotations:
            pulumi.com/deletionPropagationPolicy: background
            pulumi.com/waitFor: condition=Ready
            eventing.knative.dev/broker.class: RabbitMQBroker
            rabbitmq.eventing.knative.dev/cpu-request: 50m
            rabbitmq.eventing.knative.dev/cpu-limit: 1000m
            rabbitmq.eventing.knative.dev/memory-request: 32Mi
            rabbitmq.eventing.knative.dev/memory-limit: 400Mi
        eventing-broker spec delivery:
            retry: 5
            backoffPolicy: exponential
            backoffDelay: PT1S
            timeout: PT330S
            deadLetterSink:
                ref: {{apiVersion: v1, kind: Service, name: {SINK}, namespace: knative-lambda-dev}}
        eventing-broker spec config:
            apiVersion: eventing.knative.dev/v1alpha1
            kind: RabbitmqBrokerConfig
            name: knative-lambda-broker-dev
            namespace: knative-lambda-dev
        eventing-config spec rabbitmqClusterReference: {{name: rabbitmq-cluster-dev, namespace: rabbitmq-dev}}
        eventing-config spec queueType: quorum
    """)


@pytest.mark.parametrize(("name", "kind"), [("commands", "build.start"), ("invocations", "job.start")])
def test_control_plane_has_two_triggers(name, kind):
    """A dead-letter sink of their own would add a dispatcher."""
    service = {"apiVersion": "v1", "kind": "Service", "name": "knative-lambda-builder"}
    assert environment_with("schedulerUri")[f"eventing-knative-lambda-{name}-trigger"]["spec"] == {
        "broker": "knative-lambda-broker-dev",
        "filter": {"attributes": {"type": f"network.notifi.lambda.{kind}"}},
        "subscriber": {"ref": {**service, "namespace": "knative-lambda-dev"}},
    }


def test_routes_custom_and_rejected_events():
    that(environment()).has(f"""
        eventing-foreign-events-trigger spec subscriber: {{uri: {SERVICE}:8082/foreign-events}}
        eventing-foreign-events-trigger spec filter: null
        eventing-refused-trigger spec filter attributes type: io.knative.lambda.response.error
        eventing-refused-trigger spec filter attributes deadletter: "true"
        eventing-refused-trigger spec subscriber ref name: {SINK}
        eventing-refused-trigger metadata annotations rabbitmq.eventing.knative.dev/parallelism: "10"
        eventing-refused-trigger metadata annotations rabbitmq.eventing.knative.dev/cpu-request: 10m
    """)
    that(container_env(environment(), "service")).has(
        '{BROKER_PORT: "8082", FUNCTION_REPORT_REFUSED: "true"}'
    )


def test_standalone_broker_derives_custom_event_uri():
    args = BrokerArgs(
        broker_name="b", namespace="ns", rabbitmq_cluster="r", rabbitmq_namespace="r", event_types=()
    )
    alone, local = (
        declare(lambda: Broker("eventing", args)),
        environment_with("subscriberUri", environment="local"),
    )
    uri = "eventing-foreign-events-trigger spec subscriber uri"
    that(alone).has(f"{uri}: http://knative-lambda-builder.ns.svc.cluster.local:8082/foreign-events")
    that(local).has(f"{uri}: http://127.0.0.1:1/foreign-events")


def test_uri_settings_replace_subscriber_and_sink():
    """An external sink accepts only complete dead letters, so it gets no events that functions reject."""
    declared = environment_with(subscriberUri="http://service.test/", deadLetterUri="http://letters.test/")
    assert declared.exports["dead_letter_sink"] == "http://letters.test/"
    that(declared).has(f"""
        eventing-knative-lambda-commands-trigger spec subscriber: {{uri: http://service.test/}}
        eventing-foreign-events-trigger spec subscriber: {{uri: {SERVICE}:8082/foreign-events}}
        eventing-broker spec delivery deadLetterSink: {{uri: http://letters.test/}}
        eventing-foreign-events-trigger spec delivery deadLetterSink: {{uri: http://letters.test/}}
        eventing-refused-trigger: null
        dead-letters: null
    """)
    assert "FUNCTION_REPORT_REFUSED" not in container_env(declared, "service")
    assert "DeliveryPartDown" not in str(declared["observability-rules"]), "no pod of ours can be missed"


def test_consumer_replaces_knative_eventing():
    declared, url = (
        environment_with(**AMQP),
        "http://knative-lambda-consumer.knative-lambda-dev.svc.cluster.local",
    )
    service, kinds = container_env(declared, "service"), " ".join(kind for kind, *_ in declared.identities())
    automation = read_service(service).automation
    assert not re.search(r"eventing\.knative|sources\.knative|KnativeEventing", kinds)
    assert "KnativeServing" in kinds
    assert declared.outputs["platform-consumer"]["url"] == url
    assert declared.exports["broker_url"] == service["BROKER_URL"] == url
    assert declared.exports["broker_name"] == ""
    assert automation.triggers is False
    assert automation.refused_events_url == ""
    assert "FUNCTION_REPORT_REFUSED" not in service, "the consumer keeps them"


def test_consumer_variables_match_its_settings():
    pod, settings = (
        environment_with(**AMQP).pod("consumer"),
        read_consumer(container_env(environment_with(**AMQP), "consumer")),
    )
    route, routes = settings.route, settings.route.routes
    start = {"type": "network.notifi.lambda.parser.start", "source": "network.notifi.a", "subject": "b"}
    assert (settings.server.url, route.dead_letter_exchange) == (RABBITMQ, "knative-lambda-dlq")
    assert (route.queue, {settings.exchange, route.reply_exchange}) == ("lambda-events-dev", {"cloud-events"})
    assert (routes.service_url, routes.service_types) == (SERVICE, set(EVENT_TYPES))
    assert [each.url for each in routes.destinations(start)] == [
        "http://lambda-a-b.knative-lambda-dev.svc.cluster.local"
    ]
    assert [each.url for each in routes.destinations({"type": "order.paid"})] == [
        f"{SERVICE}:8082/foreign-events"
    ]
    assert settings.http.shutdown_grace_seconds < pod["terminationGracePeriodSeconds"]
    that(container_env(environment_with("subscriberUri", **AMQP), "consumer")).has(f"""
        SUBSCRIBER_URL: http://elsewhere.test/
        FOREIGN_EVENTS_URL: {SERVICE.replace("-dev", "-prd")}:8082/foreign-events
    """)


def test_start_events_go_only_to_their_function():
    variables = container_env(environment(**AMQP), "consumer")
    assert START_EVENT not in variables["SUBSCRIBER_TYPES"].split(",")
    assert not [name for name in environment().requests if START_EVENT in name]


def test_consumer_delivers_to_flux_what_triggers_would():
    keys = {"gitopsEnabled": "true", "gitopsToken": "very-secret"}
    with_triggers, with_consumer = environment(**keys), environment(**keys, **AMQP)
    names = [name for name in with_triggers.requests if re.fullmatch("platform-gitops-.*-trigger", name)]
    specs = [with_triggers[name]["spec"] for name in names]
    expected = {spec["filter"]["attributes"]["type"]: spec["subscriber"]["uri"] for spec in specs}

    routes = read_consumer(container_env(with_consumer, "consumer")).route.routes
    assert (dict(routes.webhooks), len(expected)) == (expected, 8)
    (deployment,) = (name for name in with_consumer.requests if name.endswith("consumer-deployment"))
    (container,) = with_consumer.raw_inputs(deployment)["spec"]["template"]["spec"]["containers"]
    assert [entry["name"] for entry in container["env"] if is_secret(entry.get("value"))] == ["WEBHOOKS"]
    assert not set(names) & set(with_consumer.requests)


@pytest.mark.parametrize("program", ["service", "consumer", "dead-letters"])
def test_lost_dns_packets_do_not_exceed_connection_timeout(program):
    options = environment_with(**AMQP).pod(program)["dnsConfig"]["options"]
    values = {option["name"]: int(option["value"]) for option in options}
    assert 2 * values["timeout"] < CONNECT_SECONDS
    assert values["timeout"] * values["attempts"] == 10, "as long as the resolver's default"
    assert values["ndots"] == "function.namespace.svc.cluster.local".count("."), "skips the search domains"


def test_sink_variables_match_its_settings():
    pod, settings = environment().pod("dead-letters"), read_sink(container_env(environment(), "dead-letters"))
    queues = settings.rabbitmq
    assert (queues.server.url, queues.exchange) == (RABBITMQ, "knative-lambda-dlq")
    assert (queues.queue, queues.poison_queue) == ("lambda-dlq-queue-dev", "lambda-dlq-queue-dev-poison")
    assert (queues.target_exchange, queues.target_queue) == ("cloud-events", "lambda-events-dev")
    assert (settings.replay_seconds, settings.retries, settings.http.port) == (300, 5, 8080)
    assert settings.patience_seconds == MAX_STORE_RETRY_SECONDS < 30 < pod["terminationGracePeriodSeconds"]
    assert str(settings.http.api_tokens_file) == "/etc/knative-lambda/api/tokens"
    assert (
        read_sink(container_env(environment_with(deadLetterReplaySeconds="0"), "dead-letters")).replay_seconds
        == 0
    )


@pytest.mark.parametrize(
    ("program", "name"), [("dead-letters", SINK), ("consumer", "knative-lambda-consumer")]
)
def test_amqp_pods_are_unprivileged_and_labeled(program, name):
    declared = environment_with(environment="prd", **AMQP)
    that(declared).has(f"""
        {program}-deployment spec replicas: 2
        {program}-deployment spec template metadata labels: {labels(program)}
        {program}-budget spec selector matchLabels: {labels(program)}
        network-{program} spec podSelector matchLabels: {labels(program)}
        {program}-service spec selector: {labels(program)}
        {program}-service spec ports: [{{name: http, port: 80, targetPort: http, protocol: TCP}}]
        {program}-service metadata name: {name}
        {program}-service metadata namespace: knative-lambda-prd
        {program}-identity automountServiceAccountToken: false
    """)
    that(declared.pod(program)).has(f"""
        serviceAccountName: {name}
        automountServiceAccountToken: false
        containers * securityContext: [{RESTRICTED}]
        containers 0 command: [python, -m, service.{program.replace("-", "_")}]
        containers 0 startupProbe httpGet path: /health
        containers 0 livenessProbe httpGet path: /health
        containers 0 readinessProbe httpGet path: /ready
        volumes credentials secret secretName: knative-lambda-{program}-user-credentials
    """)
    assert name not in str(declared.of_kind("RoleBinding"))


@pytest.mark.parametrize(("name", "replicas"), [("dev", 1), ("stg", 2), ("prd", 2)])
def test_sink_replicas_and_resources(name, replicas):
    that(environment(name)["dead-letters-deployment"]).has(f"""
        spec replicas: {replicas}
        spec template spec containers 0 resources requests: {{cpu: 100m, memory: 128Mi}}
        spec template spec containers 0 resources limits: {{cpu: 500m, memory: 256Mi}}
    """)


def test_sink_mounts_credentials_from_secrets():
    pod = environment().pod("dead-letters")
    server = read_sink(container_env(environment(), "dead-letters")).rabbitmq.server
    login, tls = "knative-lambda-dead-letters-user-credentials", "rabbitmq-cluster-dev-tls"
    for file, secret, key in [
        (server.username_file, login, "username"),
        (server.password_file, login, "password"),
        (server.ca_file, tls, "ca.crt"),
        (server.certificate_file, tls, "tls.crt"),
        (server.key_file, tls, "tls.key"),
    ]:
        assert (secret_at(pod, file)["secretName"], file.name) == (secret, key)
        assert {"key": key, "path": key} in secret_at(pod, file)["items"]
    assert "valueFrom" not in str(pod)


def test_sink_has_tokens_and_no_certificates_without_tls():
    declared = environment_with("serviceApiTokens", tlsEnabled="false")
    pod, settings = declared.pod("dead-letters"), read_sink(container_env(declared, "dead-letters"))
    tokens, server = settings.http.api_tokens_file, settings.rabbitmq.server
    assert (secret_at(pod, tokens)["secretName"], tokens.name) == ("knative-lambda-api-tokens", "tokens")
    assert server.ca_file is None
    assert server.url == "amqp://rabbitmq-cluster-dev.rabbitmq-dev.svc.cluster.local:5672"
    assert "trust" not in str(pod)


@pytest.mark.parametrize(
    ("keys", "shown"),
    [
        ({"tlsIssuer": "company"}, False),
        ({"rabbitmqManaged": "false"}, False),
        ({"tlsIssuer": "company", "tlsClientCertificates": "true"}, True),
    ],
)
def test_client_certificate_is_sent_only_when_required(keys, shown):
    assert ("RABBITMQ_CERT_FILE" in container_env(environment_with(**keys), "dead-letters")) is shown


@pytest.mark.parametrize("mode", ["amqp", "triggers"])
def test_switch_runs_both_modes_and_one_reads_the_events_queue(mode):
    declared = environment(eventingDelivery=mode, eventingSwitch="true")
    consumer, service = (container_env(declared, program) for program in ("consumer", "service"))
    kinds = {kind for kind in ("Broker", "Trigger", "RabbitmqSource") if declared.of_kind(kind)}

    assert {"Broker", "Trigger"} <= kinds
    assert read_consumer(consumer).route.is_draining == ("RabbitmqSource" in kinds) == (mode == "triggers")
    assert ("consumer" in service.get("BROKER_URL", "")) == (mode == "amqp")
    assert (service["SWITCHING_TO"], "FUNCTION_TRIGGERS" in service) == (mode, False)


def test_switch_allows_the_traffic_and_the_pods_of_both_modes():
    def allowed(declared):
        policies = declared.of_kind("NetworkPolicy").values()
        return {
            str((policy["metadata"]["name"], peer, rule.get("ports")))
            for policy in policies
            for direction, side in (("ingress", "from"), ("egress", "to"))
            for rule in policy["spec"].get(direction, ())
            for peer in rule.get(side, ())
        }

    def pods(declared):
        return int(declared["quotas-quota"]["spec"]["hard"]["pods"])

    switching = environment(**AMQP, eventingSwitch="true")
    for single in (environment(), environment(**AMQP)):
        assert allowed(single) <= allowed(switching)
        assert pods(single) < pods(switching)


def test_consumer_replicas_raise_the_quota():
    default, scaled = environment(**AMQP), environment(**AMQP, consumerReplicas="4")

    assert scaled["consumer-deployment"]["spec"]["replicas"] == 4
    pods = [int(declared["quotas-quota"]["spec"]["hard"]["pods"]) for declared in (default, scaled)]
    assert pods[1] - pods[0] == 3
