"""Connects the adapters of the external systems."""

from typing import Final

from automation.concurrency.resources import Resources
from automation.dependencies import Dependencies
from automation.durable import journal
from automation.invocations.custom_events import MAX_CONCURRENT_DELIVERIES
from automation.invocations.local_statistics import InvocationCounter
from automation.invocations.statistics import StatisticsSource
from automation.periodic.polled_objects import PolledObjects
from automation.plans import pending_plan_index
from automation.ports import NULL_TRACER, Tracer
from automation.retention.volume import StorageVolume
from automation.runs.pods import PodIdentity
from automation.settings import AutomationSettings
from components import naming

POLLED_PREFIXES: Final = (
    journal.DUE,
    naming.AUDIT_EVENTS,
    naming.DELAYED_EVENTS,
    naming.SECRET_CHANGES,
    naming.TEMPORARY_STAGES,
    naming.WAITING_OUTCOMES,
    pending_plan_index.FOLDER,
)
"""What periodic tasks list to find their work."""


def connect(
    settings: AutomationSettings, tracer: Tracer = NULL_TRACER, pod_identity: type[PodIdentity] = PodIdentity
) -> Dependencies:
    """Return the clients of the external systems in the settings."""
    # Imported here, because the adapters load boto3, which is slow.
    from automation.adapters import ecr, engine_factory
    from automation.adapters.http import event_sinks
    from automation.adapters.http.dead_letters import HttpDeadLetterSink
    from automation.adapters.http.delivery_reports import HttpDeliveryReports
    from automation.adapters.http.function_client import HttpFunctions
    from automation.adapters.kubernetes.api_server import KubernetesApiServer
    from automation.adapters.kubernetes.build_logs import KubernetesBuildLogs
    from automation.adapters.kubernetes.builds import KubernetesBuilds
    from automation.adapters.kubernetes.function_logs import KubernetesFunctionLogs
    from automation.adapters.kubernetes.job_runs import KubernetesJobRuns
    from automation.adapters.kubernetes.rabbitmq_topology import KubernetesTopology
    from automation.adapters.kubernetes.rollouts import KubernetesRollouts
    from automation.adapters.kubernetes.secret_storage import KubernetesSecretStorage
    from automation.adapters.kubernetes.subscriptions import KubernetesSubscriptions
    from automation.adapters.kubernetes.task_cursor import KubernetesTaskCursor
    from automation.adapters.kubernetes.token_storage import KubernetesTokenStorage
    from automation.adapters.kubernetes.workloads import KubernetesWorkloads
    from automation.adapters.loki import Loki
    from automation.adapters.prometheus import PrometheusCalls
    from automation.adapters.s3 import S3Store
    from automation.adapters.s3_retention import S3AgingObjects
    from automation.adapters.storage_check import StorageCheck
    from automation.builds import wrappers

    dead_letter_url = settings.refused_events_url
    prometheus, broker_uri = settings.functions.prometheus_uri, settings.delivery.broker_uri
    stacks, objects = engine_factory.create(settings), S3AgingObjects(settings)
    services = KubernetesRollouts(settings)
    volume = StorageVolume(objects.measure_volume) if settings.has_cluster_storage else StorageVolume()
    loki = settings.functions.loki_uri
    pods = KubernetesFunctionLogs(settings)
    has_reports = settings.environment == "local" or settings.sends_to_consumer
    resources = Resources()
    deps: Dependencies = Dependencies(
        resources=resources,
        settings=settings,
        tracer=tracer,
        wrappers=wrappers.read_wrappers(settings.runtimes_folder),
        stacks=stacks,
        store=resources.add(S3Store(settings, require_room=volume.require_room_for_code)),
        objects=PolledObjects(objects, POLLED_PREFIXES),
        aging_objects=objects,
        volume=volume,
        images=resources.add(ecr.create(settings)),
        builds=resources.add(KubernetesBuilds(settings)),
        build_logs=resources.add(KubernetesBuildLogs(settings)),
        services=resources.add(services),
        pod_logs=pods,
        pod_identity=pod_identity,
        pod_poller=pods.poll_pods,
        pod_lifetimes=pods.lifetimes,
        jobs=resources.add(KubernetesJobRuns(settings)),
        task_cursor=lambda task: resources.add(KubernetesTaskCursor(settings, task)),
        subscriptions=KubernetesSubscriptions(settings),
        functions=HttpFunctions(settings),
        broker=event_sinks.create_trigger_sink(settings),
        fan_out=resources.add(event_sinks.create_fan_out_sink(settings)),
        outbox=event_sinks.create_outbox(settings) if settings.outbox_kinds else None,
        scheduler=event_sinks.scheduler_sink(settings),
        outcome_sink=event_sinks.create_outcome_sink(settings),
        dead_letters=resources.add(HttpDeadLetterSink(dead_letter_url, connections=MAX_CONCURRENT_DELIVERIES))
        if dead_letter_url
        else None,
        delivery_reports=resources.add(HttpDeliveryReports(broker_uri)) if has_reports else None,
        topology=resources.add(None if settings.environment == "local" else KubernetesTopology(settings)),
        call_counts=resources.add(PrometheusCalls(prometheus, settings.namespace) if prometheus else None),
        calls=resources.add(_create_statistics_source(settings)),
        collected_logs=resources.add(
            Loki(
                settings,
                lambda function: deps.state(function),
                lambda function: deps.tenants.read(function.owner).recreated_at,
            )
        )
        if loki
        else None,
        token_storage=resources.add(KubernetesTokenStorage(settings)),
        secret_storage=resources.add(KubernetesSecretStorage(settings)),
        workloads=resources.add(KubernetesWorkloads(settings)),
        is_ipv6_eks=resources.add(KubernetesApiServer(settings)).is_ipv6_eks,
        find_storage_problem=StorageCheck(settings, objects).find_problem,
    )
    return deps


def _create_statistics_source(settings: AutomationSettings) -> StatisticsSource | None:
    """Return the source of invocation statistics.

    This is Prometheus if it is configured. Otherwise, the local platform scrapes the function pods.
    """
    from automation.adapters.pod_metrics import PodMetrics
    from automation.adapters.prometheus import PrometheusHistory

    if settings.functions.prometheus_uri:
        return PrometheusHistory(settings.functions.prometheus_uri, settings.namespace)
    if settings.environment == "local":
        return InvocationCounter(PodMetrics(settings))
    return None
