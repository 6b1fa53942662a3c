"""Maps an environment's configuration to the arguments of its components.

There is one function per component. `arguments` copies each setting to the argument of the same name, so only
derived values are listed. No resources are created here.
"""

from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import urlsplit

import pulumi

from components import naming
from components.access import Access, AccessArgs
from components.admission import AdmissionArgs
from components.broker import BrokerArgs
from components.consumer import ConsumerArgs
from components.dead_letters import DeadLettersArgs
from components.dependencies import Dependencies, tls_secret
from components.gitops import GitopsArgs, consumer_webhooks
from components.manifests import aws_regions, flux
from components.manifests import consumer as consumer_manifests
from components.manifests import stores as stores_manifests
from components.manifests.capacity import Capacity
from components.manifests.control_plane_variables import ControlPlaneVariables
from components.manifests.dead_letters import sink_url as dead_letters_url
from components.manifests.external_secrets import REGISTRY, STATE, STORAGE
from components.manifests.iam import Buckets, Places, Repositories
from components.manifests.image_mirror import mirrored
from components.manifests.knative import CALLER_ADDRESS_HEADER, EXTERNAL_GATEWAY_NAMESPACES, GATEWAY_LABELS
from components.manifests.network_policies import amqp_port
from components.manifests.observability import telemetry
from components.manifests.observability.promql import Scope
from components.manifests.rabbitmq_cluster import MANAGEMENT, MANAGEMENT_TLS, SIZES, amqp_host
from components.manifests.service import NAME as SERVICE
from components.manifests.service import custom_events_url
from components.manifests.service_image import BASE_IMAGE, ServiceImageArgs
from components.network import NetworkArgs
from components.observability import ObservabilityArgs
from components.quotas import QuotasArgs
from components.registry import PULL_SECRET, PUSH_SECRET, Registry, RegistryArgs
from components.service import ServiceArgs
from components.settings import RESPONSES, PlatformSettings
from components.settings.delivery import CDEVENTS, EVENT_TYPES, DeliverySettings, group_by_trigger
from components.settings.fields import arguments
from components.settings.functions import SHORTEN, FunctionSettings
from components.settings.registry import ECR
from components.settings.storage import AWS
from components.storage import Storage, StorageArgs
from components.stores import Stores, StoresArgs, merge_docker_configs
from kn_common.variables import to_variables


@dataclass(frozen=True, kw_only=True)
class RoleArns:
    """ARNs of the IAM roles. An empty string means that there is no role."""

    service: pulumi.Input[str]
    build: pulumi.Input[str]
    gitops: pulumi.Input[str] = ""


def places(args: PlatformSettings) -> Places:
    """Return the environment's buckets and repositories in AWS."""
    storage, registry = args.storage, args.registry
    buckets = Buckets(
        source=storage.source_bucket,
        context=storage.context_bucket,
        state=storage.state_bucket,
        kms_key_arn=storage.kms_key_arn,
    )
    repositories = Repositories(
        functions=registry.repository,
        cache=registry.cache_repository,
        service=registry.service_repository,
        upstream_prefix=naming.upstream_prefix(args.environment) if registry.upstream else "",
        kms_key_arn=registry.kms_key_arn,
    )
    return Places(
        cloud=args.aws.cloud,
        buckets=buckets if storage.provider == AWS else None,
        repositories=repositories if registry.provider == ECR else None,
        service_pushes=args.builds.by_service,
        builds_service_image=args.service.builds_image,
        isolates_builds=args.tenants.isolation,
    )


def list_ungranted_stores(args: PlatformSettings) -> list[str]:
    """Return the stores that pods reach with an IAM role, but that `places` omits."""
    storage, registry = args.storage, args.registry
    has_key = storage.access_key_id or args.secrets.holds(STORAGE)
    has_login = registry.push_config is not None or _pull_secret(args)
    is_ungranted = {
        "buckets": storage.provider != AWS and aws_regions.is_aws(storage.endpoint) and not has_key,
        "repositories": aws_regions.cloud_from_registry_host(registry.address) and not has_login,
    }
    return [name for name, ungranted in is_ungranted.items() if ungranted]


def deployed_places(args: PlatformSettings, storage: Storage, registry: Registry) -> pulumi.Output[Places]:
    """Return `places` with the names that the resources have. See `aws_names` for why they can differ."""
    configured = places(args)

    def rename(names: dict[str, Any]) -> Places:
        return replace(
            configured,
            buckets=configured.buckets and replace(configured.buckets, **names["buckets"]),
            repositories=configured.repositories
            and replace(configured.repositories, **names["repositories"]),
        )

    state_bucket = storage.state_url.apply(lambda url: urlsplit(url).netloc)
    return pulumi.Output.all(
        buckets={"source": storage.source_bucket, "context": storage.context_bucket, "state": state_bucket},
        repositories={
            "functions": registry.repository,
            "cache": registry.cache_repository,
            "service": registry.service_repository,
        },
    ).apply(rename)


def stores(args: PlatformSettings) -> StoresArgs | None:
    """Return the arguments of Stores, or None if the stack runs neither store."""
    options, storage = args.stores, args.storage
    if not (args.runs_registry or args.runs_storage):
        return None
    return StoresArgs(
        client_namespace=args.namespace,
        buckets=(storage.source_bucket, storage.context_bucket, storage.state_bucket)
        if args.runs_storage
        else (),
        node_port=options.stores_node_port if args.runs_registry else 0,
        volume_gib=options.stores_volume_gib,
        storage_class=options.stores_storage_class,
        requests_millicores=options.stores_requests_millicores,
        unused_image_minutes=args.registry.unused_image_minutes or 0,
        cache_repository=args.registry.expiring_repository,
        image_mirror=args.installation.image_mirror,
    )


def with_store_credentials(
    args: PlatformSettings, stores_args: StoresArgs, stores: Stores
) -> PlatformSettings:
    """Return the configuration with the credentials that Stores has generated."""
    if stores_args.node_port:
        registry, generated = args.registry, stores.docker_config
        pull_config = (
            generated if registry.pull_config is None else _merge_logins(registry.pull_config, generated)
        )
        push_config = None if registry.push_config is None else _merge_logins(registry.push_config, generated)
        args = replace(args, registry=replace(registry, pull_config=pull_config, push_config=push_config))
    if stores_args.buckets:
        storage = replace(
            args.storage, access_key_id=stores_manifests.ACCOUNT, secret_access_key=stores.secret_access_key
        )
        args = replace(args, storage=storage)
    return args


def _merge_logins(configured: pulumi.Output[str], generated: pulumi.Output[str]) -> pulumi.Output[str]:
    """Keep the credentials of other registries, such as those of private base images."""
    return pulumi.Output.all(configured, generated).apply(lambda texts: merge_docker_configs(*texts))


def service_image(args: PlatformSettings, namespace: pulumi.Output[str]) -> ServiceImageArgs:
    """Return the arguments of ServiceImage."""
    builds, registry = args.builds, args.registry
    has_push_secret = registry.push_config is not None or args.secrets.holds(REGISTRY)
    return ServiceImageArgs(
        namespace=namespace,
        repository=f"{args.registry_address}/{registry.service_repository}",
        target=args.engine,
        base_image=_service_base_image(args),
        executor_image=builds.executor_image,
        push_registry=registry.push_address,
        insecure_registry=registry.insecure,
        insecure_hosts=registry.insecure_hosts,
        push_secret=PUSH_SECRET if has_push_secret else _pull_secret(args),
        packages_secret=builds.packages_secret,
        python_index_url=builds.python_index_url,
        region=args.aws.region if registry.provider == ECR else "",
        architecture=args.functions.architecture,
        executor=builds.executor,
        deadline_seconds=builds.deadline_seconds,
    )


def _service_base_image(args: PlatformSettings) -> str:
    return args.service.image_base or mirrored(BASE_IMAGE, args.installation.image_mirror)


def storage(args: PlatformSettings) -> StorageArgs:
    """Return the arguments of Storage."""
    return arguments(
        StorageArgs,
        args.storage,
        cloud=args.aws.cloud,
        region=args.storage_region,
        delete_contexts=args.environment != "prd",
        delete_all=args.environment == "dev",
    )


def registry(args: PlatformSettings, namespace: pulumi.Output[str]) -> RegistryArgs:
    """Return the arguments of Registry."""
    return arguments(
        RegistryArgs,
        args.registry,
        cloud=args.aws.cloud,
        namespace=namespace,
        address=args.registry_address,
        force_delete=args.environment == "dev",
        upstream_prefix=naming.upstream_prefix(args.environment),
    )


def access(args: PlatformSettings, namespace: pulumi.Output[str], roles: RoleArns) -> AccessArgs:
    """Return the arguments of Access."""
    if args.uses_pod_identity:  # An annotation would make the pods use the OIDC provider instead.
        roles = RoleArns(service="", build="")
    return AccessArgs(
        namespace=namespace,
        engine=args.engine,
        build_role_arn=roles.build,
        service_role_arn=roles.service,
        pull_secret=_pull_secret(args),
        # A key from an external store needs no Secret from the stack.
        access_key_id="" if args.secrets.holds(STORAGE) else args.storage.access_key_id,
        secret_access_key=args.storage.secret_access_key,
        public_functions=args.functions.needs_certificates,
    )


def service(
    args: PlatformSettings,
    capacity: Capacity,
    namespace: pulumi.Output[str],
    storage: Storage,
    registry: Registry,
    access: Access,
) -> ServiceArgs:
    """Return the arguments of Service."""
    return arguments(
        ServiceArgs,
        args.service,
        storage,
        registry,
        access,
        namespace=namespace,
        environment=args.environment,
        capacity=capacity,
        image=args.service_image,
        priority_class=args.priority_class,
        wait_for_ready=args.installation.wait_for_ready,
        broker_name=naming.broker_name(args.environment),
        registry=registry.address,
        pull_secret=_pull_secret(args) or registry.pull_secret,
        registry_login=_registry_login_secret(args),
        push_secret=PUSH_SECRET if args.secrets.holds(REGISTRY) else registry.push_secret,
        tls=args.tls.enabled,
        variables={
            **args.variables(),
            **_delivery_variables(args),
            **to_variables(
                FunctionSettings,
                # With this issuer, Knative requests a certificate for each host, so long host names have
                # never worked.
                long_hosts=(args.functions.long_hosts or SHORTEN) if args.knative.issuer else None,
                client_address_header=_client_address_header(args),
            ),
            **to_variables(
                ControlPlaneVariables, closed_url="" if args.joined_mesh else _management_url(args)
            ),
            **telemetry.control_plane_tracing_variables(
                args.observability.otlp_endpoint, args.observability.trace_ratio
            ),
        },
        static_keys=bool(args.storage.access_key_id) or args.secrets.holds(STORAGE),
        passphrase_stored=args.secrets.holds(STATE),
        outcome_key=args.delivery.outcome_callback_key,
        loki_login=args.functions.loki_login,
        telemetry=telemetry.environment(
            service="knative-lambda-builder",
            environment=args.environment,
            namespace=args.namespace,
            endpoint=args.observability.otlp_endpoint,
            trace_ratio=args.observability.trace_ratio,
        ),
    )


def _client_address_header(args: PlatformSettings) -> str:
    """Return the configured header, or Kourier's if this stack configures Kourier to overwrite it."""
    configures_kourier = args.knative.issuer and args.knative.ingress == "kourier"
    return args.functions.client_address_header or (CALLER_ADDRESS_HEADER if configures_kourier else "")


def _management_url(args: PlatformSettings) -> str:
    """Return the URL of RabbitMQ's management API, which only its operators may reach."""
    port = MANAGEMENT_TLS if args.tls.enabled else MANAGEMENT
    return f"http://{amqp_host(args.rabbitmq.cluster, args.rabbitmq.namespace)}:{port}"


def _delivery_variables(args: PlatformSettings) -> dict[str, str]:
    """Return the control plane's variables for event delivery. A consumer stores rejected events itself."""
    delivery, handler_url = args.delivery, dead_letters_url(args.namespace)
    return to_variables(
        DeliverySettings,
        emits=tuple(_emitted_categories(args)),
        # The control plane cannot derive the consumer's URL.
        broker_uri=broker_url(args) if delivery.over_amqp else None,
    ) | to_variables(
        ControlPlaneVariables,
        triggers=delivery.has_broker,
        refused_events_url=(delivery.dead_letter_uri or handler_url) if delivery.has_broker else None,
        dead_letters_url="" if delivery.dead_letter_uri else handler_url,
        function_report_refused=stores_rejected_events(args),
        switching_to=delivery.eventing_delivery if delivery.eventing_switch else None,
    )


def broker_url(args: PlatformSettings) -> str:
    """Return the URL for events inside the cluster."""
    configured_url = args.delivery.broker_uri
    if args.delivery.over_amqp:
        return configured_url or consumer_manifests.url(args.namespace)
    return configured_url or naming.broker_url(args.environment, args.namespace)


def _emitted_categories(args: PlatformSettings) -> tuple[str, ...]:
    """Return the categories of published events.

    CDEvents are included if Flux's Receivers accept nothing else.
    """
    needs_cdevents = args.gitops.enabled and args.gitops.receiver == flux.CDEVENTS
    return tuple(dict.fromkeys((*args.delivery.emits, *([CDEVENTS] if needs_cdevents else []))))


def event_types(args: PlatformSettings) -> tuple[str, ...]:
    """Return the event types for the control plane."""
    has_callbacks = args.delivery.scheduler_uri or args.delivery.outcome_callback_uri
    return (*EVENT_TYPES, *(RESPONSES if has_callbacks else ()))


def stores_rejected_events(args: PlatformSettings) -> bool:
    """Return whether functions' replies contain the events that they reject permanently.

    The consumer and the local platform create dead letters from these events themselves.
    """
    return not args.is_local and args.delivery.has_broker and not args.delivery.dead_letter_uri


def triggers(args: PlatformSettings) -> int:
    """Return the number of dispatchers for the platform's own Triggers."""
    custom_events = 1  # delivers all events that functions can subscribe to
    dead_letters = custom_events + bool(args.delivery.outcome_callback_uri)  # of those with long retries
    own = group_by_trigger(
        event_types(args),
        is_shared=True,
        separates_responses=bool(args.delivery.outcome_callback_uri),
    )
    return len(own) + custom_events + dead_letters + args.gitops.triggers + stores_rejected_events(args)


def broker(args: PlatformSettings, namespace: pulumi.Output[str]) -> BrokerArgs:
    """Return the arguments of Broker."""
    incoming_queue = naming.incoming_queue(naming.dead_letter_queue(args.environment))
    return arguments(
        BrokerArgs,
        args.delivery,
        args.installation,
        broker_name=naming.broker_name(args.environment),
        namespace=namespace,
        rabbitmq_cluster=args.rabbitmq.cluster,
        rabbitmq_namespace=args.rabbitmq.namespace,
        event_types=event_types(args),
        shares_triggers=not args.is_local,
        foreign_events_uri="" if args.is_local else custom_events_url(args.namespace),
        separates_responses=bool(args.delivery.outcome_callback_uri),
        incoming_queue=incoming_queue if stores_rejected_events(args) else "",
        keeps_refused=stores_rejected_events(args),
    )


def dead_letters(
    args: PlatformSettings, capacity: Capacity, namespace: pulumi.Output[str], dependencies: Dependencies
) -> DeadLettersArgs:
    """Return the arguments of DeadLetters."""
    return DeadLettersArgs(
        **_amqp_program(args, capacity, namespace),
        queue=naming.dead_letter_queue(args.environment),
        target_queue=naming.events_queue(args.environment),
        replay_seconds=args.delivery.dead_letter_replay_seconds,
        has_tokens=args.service.api_tokens is not None,
        has_consumer=args.delivery.has_consumer,
        credentials_secret=dependencies.amqp_handler_secret,
    )


def consumer(
    args: PlatformSettings, capacity: Capacity, namespace: pulumi.Output[str], dependencies: Dependencies
) -> ConsumerArgs:
    """Return the arguments of Consumer."""
    return ConsumerArgs(
        **_amqp_program(args, capacity, namespace) | {"replicas": _consumer_replicas(args, capacity)},
        queue=naming.events_queue(args.environment),
        backlog_bytes=SIZES[args.environment].backlog_bytes,
        tenant_isolation=args.tenants.isolation,
        has_automatic_replay=bool(args.delivery.dead_letter_replay_seconds),
        outcome_callback_uri=args.delivery.outcome_callback_uri,
        is_draining=not args.delivery.over_amqp,
        subscriber_url=args.delivery.subscriber_uri or f"http://{SERVICE}.{args.namespace}.svc.cluster.local",
        event_types=event_types(args),
        webhooks=consumer_webhooks(gitops(args, namespace)) if args.gitops.triggers else "",
        credentials_secret=dependencies.amqp_consumer_secret,
    )


def _consumer_replicas(args: PlatformSettings, capacity: Capacity) -> int:
    return args.delivery.consumer_replicas or capacity.dead_letter_pods


def _amqp_program(
    args: PlatformSettings, capacity: Capacity, namespace: pulumi.Output[str]
) -> dict[str, Any]:
    """Return the common arguments of programs that connect to RabbitMQ."""
    return {
        "namespace": namespace,
        "namespace_name": args.namespace,
        "environment": args.environment,
        "image": args.service_image,
        "priority_class": args.priority_class,
        "wait_for_ready": args.installation.wait_for_ready,
        "replicas": capacity.dead_letter_pods,
        "amqp_host": amqp_host(args.rabbitmq.cluster, args.rabbitmq.namespace),
        "amqp_port": amqp_port(args.tls.enabled),
        "tls_secret": tls_secret(args),
        # RabbitMQ rejects a certificate that it cannot verify. It trusts the environment's own CA.
        "shows_certificate": args.tls.client_certificates or (args.rabbitmq.managed and not args.tls.issuer),
        "pull_secret": _pull_secret(args),
    }


def _registry_login_secret(args: PlatformSettings) -> str:
    """Return the Secret with which the control plane reads images, or pushes them if allowed."""
    has_push_secret = args.registry.push_config is not None or args.secrets.holds(REGISTRY)
    return PUSH_SECRET if args.builds.by_service and has_push_secret else _pull_secret(args)


def _pull_secret(args: PlatformSettings) -> str:
    """Return the name of the image pull Secret, or an empty string if there is none.

    The Secret comes from the stack or from an external store.
    """
    return PULL_SECRET if args.registry.pull_config is not None or args.secrets.holds(REGISTRY) else ""


def network(args: PlatformSettings, namespace: pulumi.Output[str]) -> NetworkArgs:
    """Return the arguments of Network."""
    delivery, functions = args.delivery, args.functions
    # The namespace of a public gateway also has other pods, such as those that obtain its certificates.
    gateway = GATEWAY_LABELS[args.knative.ingress] if functions.domain or args.service.host else {}
    external = EXTERNAL_GATEWAY_NAMESPACES.get(args.knative.ingress, args.neighbours.ingress_namespace)
    sinks = (delivery.sink_uri, delivery.scheduler_uri, functions.prometheus_uri, functions.loki_uri)
    return arguments(
        NetworkArgs,
        args.neighbours,
        args.knative,
        args.observability,
        delivery,
        namespace=namespace,
        broker_name=naming.broker_name(args.environment),
        rabbitmq_namespace=args.rabbitmq.namespace,
        rabbitmq_cluster=args.rabbitmq.cluster,
        rabbitmq_tls=args.tls.enabled,
        gateway_labels=tuple(gateway.items()),
        api_gateway_namespace=external if args.service.host else "",
        storage_endpoint=args.storage.endpoint,
        # With roles bound by OIDC, pods need no Pod Identity agent.
        pod_identity=not (places(args).is_empty or args.aws.knows_pods),
        allowed_registries=(*args.allowed_registries, *filter(None, [args.registry.push_address])),
        scan_database=args.scan.database if args.scan.image else "",
        mesh=args.joined_mesh,
        flux_namespace=args.gitops.namespace if args.gitops.triggers else "",
        sink_uris=tuple(filter(None, (*sinks, args.identity.issuer))),
        tenant_isolation=args.tenants.isolation,
        consumer=delivery.has_consumer,
        broker=delivery.has_broker,
        connections=functions.places,
        functions_https=functions.https,
        insecure_hosts=args.registry.insecure_hosts,
        package_indexes=args.builds.package_indexes,
        image_build_registry=_service_base_image(args).partition("/")[0] if args.service.builds_image else "",
    )


def gitops(args: PlatformSettings, namespace: pulumi.Output[str]) -> GitopsArgs:
    """Return the arguments of Gitops."""
    return arguments(
        GitopsArgs,
        args.gitops,
        environment=args.environment,
        namespace=namespace,
        flux_namespace=args.gitops.namespace,
        broker_name=naming.broker_name(args.environment),
        has_triggers=args.delivery.has_broker,
        image=args.gitops.image or args.functions_image,
    )


def observability(args: PlatformSettings, namespace: pulumi.Output[str]) -> ObservabilityArgs:
    """Return the arguments of Observability."""
    scope = arguments(
        Scope,
        args.observability,
        environment=args.environment,
        namespace=args.namespace,
        rabbitmq_namespace=args.rabbitmq.namespace,
        rabbitmq_cluster=args.rabbitmq.cluster,
        builds=args.capacity.builds if args.capacity else 1,
        replay_seconds=args.delivery.dead_letter_replay_seconds,
        consumer=args.delivery.has_consumer,
        dead_letter_handler=not args.delivery.dead_letter_uri,
        runbook=args.observability.runbook_url or Scope.runbook,
        console_url=f"https://{args.service.host}/console"
        if args.service.host and args.service.console
        else "",
    )
    return ObservabilityArgs(
        namespace=namespace,
        scope=scope,
        labels=dict(args.observability.labels),
        dashboard_labels=dict(args.observability.dashboard_labels),
        rabbitmq_ca_secret=tls_secret(args),
    )


def admission(args: PlatformSettings) -> AdmissionArgs:
    """Return the arguments of Admission."""
    return arguments(
        AdmissionArgs,
        args,
        mesh=args.joined_mesh,
        tenant_isolation=args.tenants.isolation,
        function_roles=bool(args.functions.roles),
    )


def quotas(args: PlatformSettings, capacity: Capacity, namespace: pulumi.Output[str]) -> QuotasArgs:
    """Return the arguments of Quotas."""
    return QuotasArgs(
        namespace=namespace,
        capacity=capacity,
        triggers=triggers(args),
        executor=args.builds.executor,
        consumer=args.delivery.has_consumer,
        consumer_pods=_consumer_replicas(args, capacity),
        broker=args.delivery.has_broker,
        isolated=args.tenants.isolation,
        scanned=args.scan.of_builds,
        rescanned=bool(args.scan.image),
        sidecars=bool(args.joined_mesh and args.joined_mesh.registries),
        acme_solvers=args.functions.needs_certificates or bool(args.service.host),
    )
