"""How events are delivered: by Broker and Triggers or by the consumer, and to the dead letter sink."""

import re

import pytest

from components.broker import Broker, BrokerArgs
from components.settings import EVENT_TYPES
from service.consumer.settings import read as read_consumer
from service.dead_letters.settings import MAX_STORE_RETRY_SECONDS
from service.dead_letters.settings import read as read_sink
from service.settings import read as read_service
from tests.components.declaring import declare, environment, having
from tests.components.facts import RESTRICTED, labels, secret_at, that, variables

SINK = "knative-lambda-dlq-handler"
SERVICE = "http://knative-lambda-builder.knative-lambda-dev.svc.cluster.local"
RABBITMQ = "amqps://rabbitmq-cluster-dev.rabbitmq-dev.svc.cluster.local:5671"
AMQP = {"eventingDelivery": "amqp"}


def told(made, program):
    return variables(made.pod(program)["containers"][0], lambda _: "ns")


def test_the_broker_is_backed_by_rabbitmq_and_waits_longer_than_any_function_takes():
    that(environment()).has(f"""
        eventing-broker metadata annotations:
            pulumi.com/deletionPropagationPolicy: background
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


@pytest.mark.parametrize(
    "kind", [*EVENT_TYPES, *(f"io.knative.lambda.response.{end}" for end in ("success", "error", "timeout"))]
)
def test_the_service_gets_every_event_that_it_serves_and_answers_that_a_scheduler_waits_for(kind):
    """Of PingSources only functions' schedules. A `delivery` of its own would cost another dispatcher."""
    ours = {"knativelambda": "schedule"} if kind == "dev.knative.sources.ping" else {}
    service = {"apiVersion": "v1", "kind": "Service", "name": "knative-lambda-builder"}
    assert having("schedulerUri")[f"eventing-{kind}-trigger"]["spec"] == {
        "broker": "knative-lambda-broker-dev",
        "filter": {"attributes": {"type": kind, **ours}},
        "subscriber": {"ref": {**service, "namespace": "knative-lambda-dev"}},
    }


def test_events_of_others_come_to_the_port_that_only_the_broker_reaches_and_refused_ones_to_the_sink():
    that(environment()).has(f"""
        eventing-foreign-events-trigger spec subscriber: {{uri: {SERVICE}:8082/foreign-events}}
        eventing-foreign-events-trigger spec filter: null
        eventing-refused-trigger spec filter attributes type: io.knative.lambda.response.error
        eventing-refused-trigger spec filter attributes deadletter: "true"
        eventing-refused-trigger spec subscriber ref name: {SINK}
        eventing-refused-trigger metadata annotations rabbitmq.eventing.knative.dev/parallelism: "10"
        eventing-refused-trigger metadata annotations rabbitmq.eventing.knative.dev/cpu-request: 10m
    """)
    that(told(environment(), "service")).has('{BROKER_PORT: "8082", FUNCTION_REPORT_REFUSED: "true"}')


def test_a_broker_alone_finds_the_same_port_but_for_a_service_elsewhere():
    args = BrokerArgs(
        broker_name="b", namespace="ns", rabbitmq_cluster="r", rabbitmq_namespace="r", event_types=()
    )
    alone, local = declare(lambda: Broker("eventing", args)), having("subscriberUri", environment="local")
    uri = "eventing-foreign-events-trigger spec subscriber uri"
    that(alone).has(f"{uri}: http://knative-lambda-builder.ns.svc.cluster.local:8082/foreign-events")
    that(local).has(f"{uri}: http://127.0.0.1:1/foreign-events")


def test_addresses_of_subscriber_and_dead_letter_sink_replace_services():
    """Such a sink knows whole letters only, and gets none of the events that functions refuse."""
    made = having(subscriberUri="http://service.test/", deadLetterUri="http://letters.test/")
    assert made.exports["dead_letter_sink"] == "http://letters.test/"
    that(made).has(f"""
        eventing-network.notifi.lambda.build.start-trigger spec subscriber: {{uri: http://service.test/}}
        eventing-foreign-events-trigger spec subscriber: {{uri: {SERVICE}:8082/foreign-events}}
        eventing-broker spec delivery deadLetterSink: {{uri: http://letters.test/}}
        eventing-refused-trigger: null
        dead-letters: null
    """)
    assert "FUNCTION_REPORT_REFUSED" not in told(made, "service")
    assert "DeliveryPartDown" not in str(made["observability-rules"]), "no pod of ours can be missed"


def test_the_consumer_takes_the_place_of_knative_eventing():
    made, url = having(**AMQP), "http://knative-lambda-consumer.knative-lambda-dev.svc.cluster.local"
    service, kinds = told(made, "service"), " ".join(kind for kind, *_ in made.identities())
    automation = read_service(service).automation
    assert not re.search(r"eventing\.knative|sources\.knative|KnativeEventing", kinds)
    assert "KnativeServing" in kinds
    assert made.outputs["platform-consumer"]["url"] == url
    assert made.exports["broker_url"] == service["BROKER_URL"] == url
    assert made.exports["broker_name"] == ""
    assert automation.triggers is False
    assert automation.refused_events_url == ""
    assert "FUNCTION_REPORT_REFUSED" not in service, "the consumer keeps them"


def test_variables_of_the_consumer_are_those_that_its_program_reads():
    pod, settings = having(**AMQP).pod("consumer"), read_consumer(told(having(**AMQP), "consumer"))
    route, routes = settings.route, settings.route.routes
    start = {"type": "network.notifi.lambda.parser.start", "source": "network.notifi.a", "subject": "b"}
    assert (settings.letters.server.url, settings.letters.exchange) == (RABBITMQ, "knative-lambda-dlq")
    assert (route.queue, {settings.exchange, route.reply_exchange}) == ("lambda-events-dev", {"cloud-events"})
    assert (routes.service_url, routes.service_types) == (SERVICE, set(EVENT_TYPES))
    assert routes.destinations(start)[1].url == "http://lambda-a-b.knative-lambda-dev.svc.cluster.local"
    assert [each.url for each in routes.destinations({"type": "order.paid"})] == [
        f"{SERVICE}:8082/foreign-events"
    ]
    assert settings.http.shutdown_grace_seconds < pod["terminationGracePeriodSeconds"]
    that(told(having("subscriberUri", **AMQP), "consumer")).has(f"""
        SUBSCRIBER_URL: http://elsewhere.test/
        FOREIGN_EVENTS_URL: {SERVICE.replace("-dev", "-prd")}:8082/foreign-events
    """)


def test_variables_of_the_sink_are_those_that_its_program_reads():
    pod, settings = environment().pod("dead-letters"), read_sink(told(environment(), "dead-letters"))
    queues = settings.rabbitmq
    assert (queues.server.url, queues.exchange) == (RABBITMQ, "knative-lambda-dlq")
    assert (queues.queue, queues.poison_queue) == ("lambda-dlq-queue-dev", "lambda-dlq-queue-dev-poison")
    assert (queues.target_exchange, queues.target_queue) == ("cloud-events", "lambda-events-dev")
    assert (settings.replay_seconds, settings.retries, settings.http.port) == (300, 5, 8080)
    assert settings.patience_seconds == MAX_STORE_RETRY_SECONDS < 30 < pod["terminationGracePeriodSeconds"]
    assert settings.http.api_tokens_file is None
    assert read_sink(told(having(deadLetterReplaySeconds="0"), "dead-letters")).replay_seconds == 0


@pytest.mark.parametrize(
    ("program", "name"), [("dead-letters", SINK), ("consumer", "knative-lambda-consumer")]
)
def test_pods_at_rabbitmq_have_no_rights_and_are_those_that_services_and_policies_select(program, name):
    made = having(environment="prd", **AMQP)
    that(made).has(f"""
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
    that(made.pod(program)).has(f"""
        serviceAccountName: {name}
        automountServiceAccountToken: false
        containers * securityContext: [{RESTRICTED}]
        containers 0 command: [python, -m, service.{program.replace("-", "_")}]
        containers 0 startupProbe httpGet path: /health
        containers 0 livenessProbe httpGet path: /health
        containers 0 readinessProbe httpGet path: /ready
        volumes credentials secret secretName: knative-lambda-{program}-user-credentials
    """)
    assert name not in str(made.of_kind("RoleBinding"))


@pytest.mark.parametrize(("name", "replicas"), [("dev", 1), ("stg", 2), ("prd", 2)])
def test_the_sink_has_the_contracts_size(name, replicas):
    that(environment(name)["dead-letters-deployment"]).has(f"""
        spec replicas: {replicas}
        spec template spec containers 0 resources requests: {{cpu: 100m, memory: 128Mi}}
        spec template spec containers 0 resources limits: {{cpu: 100m, memory: 128Mi}}
    """)


def test_credentials_and_certificates_of_the_sink_are_files_from_secrets():
    pod = environment().pod("dead-letters")
    server = read_sink(told(environment(), "dead-letters")).rabbitmq.server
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


def test_the_sink_has_the_tokens_of_the_service_and_no_certificates_without_tls():
    made = having("serviceApiTokens", tlsEnabled="false")
    pod, settings = made.pod("dead-letters"), read_sink(told(made, "dead-letters"))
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
def test_a_certificate_that_rabbitmq_may_not_know_is_shown_only_if_it_asks_for_one(keys, shown):
    assert ("RABBITMQ_CERT_FILE" in told(having(**keys), "dead-letters")) is shown
