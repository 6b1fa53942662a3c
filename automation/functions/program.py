"""The program of a function's stack, which declares the components for a state.

The stack's outputs are the recorded state and values for users. They depend on every resource, so a stack
never records a state that was not reached. Further outputs describe the settings with which the objects were
applied. Only a program sets those, and a write that changes only the record retains them.
"""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import replace
from operator import attrgetter
from typing import Any, Final

from automation.events import cron
from automation.events.configuration import SCALARS, Configuration
from automation.events.model import Reply
from automation.functions import public_access, reused_images, serialization, tenant_images
from automation.functions.serialization import RECORD
from automation.functions.state import Build, BuildStatus, Deployment, FunctionState, has_wrapper
from automation.settings import AutomationSettings
from automation.source import proxy_builds
from automation.source.protocols import LAMBDA
from components import naming
from components.manifests import invocation_records, public_address, replay_test
from components.manifests.build_args import BuildArgs, BuildIsolation
from components.manifests.function import SERVING, WEB, FunctionArgs, knative_service, max_concurrent_events
from components.manifests.function_connections import FUNCTIONS, FUNCTIONS_URL
from components.manifests.function_variables import (
    RESERVED,
    RESERVED_IF_DURABLE,
    SECRET_NAMES,
    DurableVariables,
    PublicVariables,
    default_aws_variables,
)
from components.manifests.invocation_history import HistorySettings
from components.manifests.invocation_records import RecordSupport
from components.manifests.notifi import build_notifi_variables
from components.manifests.observability import telemetry
from components.manifests.public_address import PublicAddress
from components.naming import stages
from components.naming.event_paths import BUILD_RESULTS_PATH, SINGLE_ATTEMPT_QUERY
from components.resources.declarations import Program, type_token
from components.resources.function_stack import build_component, function_component
from components.settings import function_roles
from components.settings.tenant_placement import Workload
from kn_common import quantities

START_EVENTS: Final = "start_events"
"""Stack output with the URL that receives a durable function's start events."""
DEAD_LETTERS: Final = "dead_letters"
"""Stack output with the dead letter sink, for a function whose Trigger may not inherit the Broker's."""
SWITCHING_TO: Final = "switching_to"
"""Output with the new delivery mode, while the environment runs both."""
TENANT_ISOLATION: Final = "tenant_isolation"
"""Stack output of a function that publishes and responds through the control plane's check."""
SCHEDULE_IMAGE: Final = "schedule_image"
"""Stack output with the image of a function's CronJobs."""
PLACEMENT: Final = "placement"
"""Stack output with the pod fields that `tenantPlacement` sets for the function, as JSON."""
ROLE_ARN: Final = "role_arn"
"""Stack output with the IAM role that `functionRoles` grants to the function."""
SCHEDULER: Final = "scheduler"
"""Stack output of a function whose responses repeat the scheduler's `contextId`."""
OUTCOME_RELAY: Final = "outcome_relay"
"""Stack output of a function whose response events the platform creates."""
TEMPLATE: Final = "template"
"""Stack output with a digest of the Knative Service's revision template."""
OLD_INSTANCES: Final = "old_instances"
"""Stack output of a function that instances of an earlier template serve, until the new ones are ready."""
APPLIED_OUTPUTS: Final = frozenset(
    {
        START_EVENTS,
        DEAD_LETTERS,
        SWITCHING_TO,
        TENANT_ISOLATION,
        SCHEDULE_IMAGE,
        PLACEMENT,
        ROLE_ARN,
        SCHEDULER,
        OUTCOME_RELAY,
        TEMPLATE,
        OLD_INSTANCES,
    }
)
"""The outputs that describe the objects, so that only an update of the objects may change them."""
PUBLIC_URL: Final = "public_url"
"""Output of a stack whose public address is open."""
SERVICE_TYPE: Final = type_token(SERVING, "Service")
ADDRESS_TYPE: Final = type_token(public_address.API_VERSION, public_address.KIND)
"""Type of the resource that is a function's public address."""


def function_program(
    state: FunctionState,
    settings: AutomationSettings,
    before: FunctionState | None = None,
    *,
    has_old_instances: bool = False,
) -> Program:
    """Return the program that declares the components for a state.

    `before` is the state that the stack has recorded. If it is None, that state is assumed to have the same
    build.
    """
    builds = state.build, before.build if before else state.build
    is_same_build = len({build and (build.job_name, build.image) for build in builds}) == 1
    components, template = [], ""
    if state.build and state.has_job:
        build = replace(build_args(state, state.build, settings), begun=is_same_build)
        components.append(build_component("build", build))
    if state.applied:
        function = function_args(state, state.applied, settings)
        components.append(function_component("function", function))
        template = template_digest_of(knative_service(function))
    # Knative deletes revisions together with their Service.
    must_exist = (SERVICE_TYPE,) if state.names_revisions and not state.is_stopped else ()
    observed = must_exist if before and _ready_revision(state) not in ("", _ready_revision(before)) else ()
    applied = {
        **environment_outputs(state, settings),
        TEMPLATE: template,
        OLD_INSTANCES: "true" if has_old_instances else "",
    }
    return Program(
        components=tuple(components),
        outputs=record_outputs(state, settings) | {name: value for name, value in applied.items() if value},
        must_exist=must_exist,
        observed=observed,
    )


def _ready_revision(state: FunctionState) -> str:
    return state.deployment.revision if state.deployment else ""


def record_outputs(state: FunctionState, settings: AutomationSettings) -> dict[str, str]:
    """Return the outputs that follow from the state: the record, and values for users."""
    name = state.function.name
    outputs = {
        RECORD: serialization.dumps(state),
        "third_party_id": state.function.third_party_id,
        "parser_id": state.function.parser_id,
        "phase": state.visible_phase.value,
        "image": state.deployment.image if state.deployment else "",
        "service_name": name if state.deployment else "",
        "url": settings.url_of(name) if state.deployment else "",
        PUBLIC_URL: public_access.public_url(state, settings),
        "job_name": state.build.job_name if state.build and state.has_job else "",
    }
    return {key: value for key, value in outputs.items() if value}


def retain_applied_outputs(outputs: Mapping[str, str], current: Mapping[str, Any]) -> dict[str, str]:
    """Return the outputs for a write that applies no objects, to a stack with the `current` outputs."""
    written = {name: value for name, value in outputs.items() if name not in APPLIED_OUTPUTS}
    return written | {name: value for name, value in current.items() if name in APPLIED_OUTPUTS}


def template_digest(state: FunctionState, settings: AutomationSettings) -> str:
    """Return a digest of a state's revision template, or an empty string if it has no Knative Service."""
    if state.applied is None:
        return ""
    return template_digest_of(knative_service(function_args(state, state.applied, settings)))


def template_digest_of(service: Mapping[str, Any]) -> str:
    """Return a digest of the part of a Knative Service whose change creates a revision."""
    return hashlib.sha256(json.dumps(service["spec"]["template"], sort_keys=True).encode()).hexdigest()[:16]


def environment_outputs(state: FunctionState, settings: AutomationSettings) -> dict[str, str]:
    """Return the outputs that follow the environment. A stack with other values must be updated."""
    placement = settings.tenants.placement_of(state.function.owner, Workload.FUNCTIONS).pod_fields()
    has_attempts = settings.triggers and state.applied and state.applied.configuration.retry_attempts
    return {
        START_EVENTS: start_events_url(state, settings),
        DEAD_LETTERS: settings.refused_events_url
        if has_attempts or start_events_url(state, settings)
        else "",
        SCHEDULE_IMAGE: schedule_image(state, settings),
        # Functions must get the new BROKER_URL while the old one still exists.
        SWITCHING_TO: settings.switching_to if state.deployment else "",
        TENANT_ISOLATION: "true" if state.deployment and settings.tenants.isolation else "",
        PLACEMENT: json.dumps(placement) if placement and state.applied else "",
        SCHEDULER: "true" if state.applied and settings.delivery.scheduler_uri else "",
        OUTCOME_RELAY: "true" if state.applied and _needs_outcome_relay(state.applied, settings) else "",
        ROLE_ARN: _resolve_role(state, settings) if state.applied else "",
    }


def _resolve_role(state: FunctionState, settings: AutomationSettings) -> str:
    """Return the ARN of the function's IAM role. It is never recorded, so no rollback can restore one."""
    function = state.function
    return function_roles.resolve(settings.functions.roles, function.third_party_id, function.parser_id)


def with_url(reply: Reply, state: FunctionState, settings: AutomationSettings) -> Reply:
    """Add the function's URL to a reply that names the function, if the function is deployed."""
    if state.deployment is None or "service_name" not in reply.fields:
        return reply
    return replace(reply, fields={**reply.fields, "url": settings.url_of(state.function.name)})


def build_args(state: FunctionState, build: Build, settings: AutomationSettings) -> BuildArgs:
    """Return the arguments of the build's Job."""
    return BuildArgs(
        job_name=build.job_name,
        namespace=settings.namespace,
        third_party_id=state.function.third_party_id,
        parser_id=state.function.parser_id,
        build_id=build.build_id,
        content_hash=build.content_hash,
        context_bucket=settings.context_bucket,
        context_key=build.context_key,
        dockerfile=proxy_builds.DOCKERFILE if build.proxy else BuildArgs.dockerfile,
        image=build.image,
        reused_image=state.reuse.image if state.reuse else "",
        cache_repository=naming.image_repository(settings.registry, settings.cache_repository),
        no_cache=build.job_name == state.uncached_build,
        compiler=reused_images.compiler_tag(state),
        executor_image=settings.build.executor_image,
        monitor_image=settings.monitor_image,
        broker_url=settings.delivery.broker_uri,
        region=settings.storage.region,
        correlation_id=build.correlation_id,
        traceparent=build.traceparent,
        tracestate=build.tracestate,
        s3_endpoint=settings.storage.endpoint,
        s3_path_style=settings.storage.path_style,
        static_keys=bool(settings.access_key_id),
        push_secret=settings.push_secret,
        packages_secret=settings.build.packages_secret,
        push_registry=settings.registry_options.push_address,
        insecure_registry=settings.registry_options.insecure,
        insecure_hosts=settings.registry_options.insecure_hosts,
        deadline_seconds=settings.build.deadline_seconds,
        start_grace_seconds=settings.build.start_grace_seconds,
        executor=settings.build.executor,
        helper_millicores=settings.functions.helper_millicores,
        architecture=build.architecture,
        placement=settings.tenants.placement_of(state.function.owner, Workload.BUILDS),
        isolation=_build_isolation(state.function.owner, settings),
        finished=build.status is BuildStatus.SUCCEEDED,
        suspended=build.is_queued,
        scan=settings.scanner if settings.scans.builds else None,
        priority=build.priority,
        queued_at=build.queued_at.isoformat() if build.queued_at else "",
    )


def _build_isolation(tenant: str, settings: AutomationSettings) -> BuildIsolation | None:
    if not settings.tenants.isolation:
        return None
    return BuildIsolation(
        results_url=settings.durable_url + BUILD_RESULTS_PATH,
        private_bases=tenant_images.list_private_bases(tenant, settings),
        has_registry=settings.environment != "local",
    )


def function_args(state: FunctionState, deployment: Deployment, settings: AutomationSettings) -> FunctionArgs:
    """Return the arguments of the function's component."""
    configuration, rollout = deployment.configuration, state.rollout
    scalars = _scalar_args(deployment, settings)
    handler = deployment.handler if has_wrapper(deployment) else ""
    if handler and deployment.is_web:
        handler = WEB + handler.removeprefix(WEB)
    handler_variable = {"HANDLER": handler} if handler else {}
    functions_url = f"{settings.durable_url}/functions/{state.function.third_party_id}"
    connection_variables = {FUNCTIONS_URL: functions_url} if FUNCTIONS in configuration.connections else {}
    stage_variables = {stages.VARIABLE: state.function.stage} if state.function.stage else {}
    records = deployment.records if handler else None
    records_url = settings.durable_url + invocation_records.PATH
    role_arn = _resolve_role(state, settings)
    durable_variables, defaults = _durable_variables(configuration, settings, has_role=bool(role_arn))
    address, guards = _public_address(state, deployment, settings)
    reserved = (RESERVED_IF_DURABLE if configuration.durable else RESERVED).union(guards)
    secrets = {
        reference.name: (reference.secret, reference.key)
        for reference in configuration.secrets
        if reference.name not in reserved
    }
    defaults |= build_notifi_variables(settings.function_notifi_namespace)
    if secrets and handler and deployment.redacts_secrets:
        defaults[SECRET_NAMES] = ",".join(sorted(secrets))
    variables = {
        **handler_variable,
        "TIMEOUT_SECONDS": str(scalars["timeout_seconds"]),
        **durable_variables,
        **history_settings_of(deployment, settings).variables(secrets),
        **({invocation_records.VARIABLE: records_url} if records else {}),
        **guards,
        **{
            name: value
            for name, value in {**defaults, **connection_variables, **stage_variables}.items()
            if name not in secrets
        },
        **{name: value for name, value in configuration.env if name not in reserved},
    }
    percent, stable_revision = _traffic_split(state)
    telemetry_variables = telemetry.of_function(
        service=state.function.name,
        environment=settings.environment,
        namespace=settings.namespace,
        endpoint=settings.function_otlp_endpoint,
        trace_ratio=settings.function_trace_ratio,
    )
    return FunctionArgs(
        function_name=state.function.name,
        namespace=settings.namespace,
        third_party_id=state.function.third_party_id,
        parser_id=state.function.parser_id,
        image=deployment.image,
        broker=settings.broker_name,
        broker_url=settings.broker_url_of(state.function),
        schedule_url=settings.delivery.broker_uri,
        delivery_url=_delivery_url(state, deployment, settings),
        handler=handler,
        command=deployment.proxy.command if deployment.proxy else (),
        log_level=settings.function_log_level,
        telemetry=tuple(telemetry_variables.items()),
        pull_secret=settings.pull_secret,
        role_arn=role_arn,
        trigger=settings.triggers,
        start_events_url=start_events_url(state, settings),
        is_held=state.suspended and not state.is_durable,
        dead_letter_uri=settings.refused_events_url,
        report_context=bool(settings.delivery.scheduler_uri),
        report_refused=settings.function_report_refused and not settings.checks_events_of(state.function),
        sends_records=records is RecordSupport.KNOWN,
        polls_rarely=bool(deployment.polls_rarely),
        variables=tuple(variables.items()),
        secret_variables=tuple((name, *reference) for name, reference in secrets.items()),
        schedules=tuple(
            (schedule.name, schedule.cron, schedule.time_zone, schedule.payload)
            for schedule in configuration.schedules
            if not state.suspended
        ),
        schedule_image=schedule_image(state, settings),
        schedule_architecture=settings.monitor_architecture,
        schedule_seconds=tuple(
            (schedule.name, cron.seconds_of(schedule.cron)) for schedule in configuration.schedules
        ),
        on=configuration.on,
        answers=configuration.answers,
        connections=configuration.connections,
        public=address,
        client_address_header=settings.functions.trusted_address_header,
        number=deployment.number,
        architecture=deployment.architecture,
        placement=settings.tenants.placement_of(state.function.owner, Workload.FUNCTIONS),
        pending=rollout is not None,
        restarted=state.restarted or 0,
        percent=percent,
        kept=_list_retained(state),
        stable_revision=stable_revision,
        stopped=state.is_stopped,
        copies_subscription=bool(state.shutdown),
        **scalars,
        **resource_args(configuration, settings.functions.cpu_limit),
        helper_millicores=settings.functions.helper_millicores,
        queue_proxy=settings.functions.queue_proxy,
        tmp_volume=settings.functions.tmp_volume,
        tmp_mib=settings.functions.tmp_mib,
        safe_to_evict=settings.functions.safe_to_evict,
    )


def _delivery_url(state: FunctionState, deployment: Deployment, settings: AutomationSettings) -> str:
    """Return the Trigger's subscriber. A dispatcher cannot tell whether an event has reached the handler."""
    has_single_attempt = deployment.configuration.retry_attempts == 1
    needs_relay = has_single_attempt or _needs_outcome_relay(deployment, settings)
    url = settings.delivery_url_of(state.function, needs_relay=needs_relay)
    return f"{url}?{SINGLE_ATTEMPT_QUERY}" if url and has_single_attempt else url


def _needs_outcome_relay(deployment: Deployment, settings: AutomationSettings) -> bool:
    """Return whether a callback needs the responses of an image that may not send them as events."""
    is_wrapper_known = has_wrapper(deployment) and deployment.content_hash
    return bool(settings.delivery.outcome_callback_uri) and not is_wrapper_known


def _list_retained(state: FunctionState) -> tuple[tuple[int, str], ...]:
    """Return the revisions that the Route names without traffic, so that nothing deletes them.

    Durable runs finish on theirs. The stable one is needed until the rollout ends: Knative moves the traffic
    before the record says so, and a canary or an automatic rollback returns to the recorded revision.
    """
    rollout, stable = state.rollout, set[int]()
    if rollout and rollout.percent == 100 and rollout.stable_revision:
        stable = {rollout.stable, (rollout.watch or rollout).stable}
    return tuple(
        (each.number, each.revision)
        for each in state.deployments
        if each.is_tagged or (each.number in stable and each.revision and each is not state.deployment)
    )


def _traffic_split(state: FunctionState) -> tuple[int, str]:
    """Return the latest ready revision's traffic percentage, and the revision that gets the rest."""
    rollout = state.rollout
    if rollout is None or state.recreated:
        return 100, ""
    if not rollout.awaits_stable:
        return rollout.percent, rollout.stable_revision
    # While the stable revision restarts, the latest ready one is the canary, which must not get all traffic.
    old_revision = state.applied.revision if state.applied else ""
    return (0, old_revision) if old_revision else (100, "")


def replay_test_job(state: FunctionState, settings: AutomationSettings) -> dict[str, Any]:
    """Return the Job of the function's replay test.

    It is not part of the stack, because the stack's history would retain its invocations.
    """
    assert state.replay_test is not None
    assert state.serving is not None
    old, new = (
        _add_aws_placeholders(function_args(state, deployment, settings), settings)
        for deployment in (state.serving, state.replay_test.candidate)
    )
    args = replay_test.ReplayTestArgs(
        name=replay_test_job_name(state),
        old=old,
        new=new,
        monitor_image=settings.monitor_image,
        placement=settings.tenants.placement_of(state.function.owner, Workload.JOBS),
    )
    return replay_test.job(args)


def _add_aws_placeholders(function: FunctionArgs, settings: AutomationSettings) -> FunctionArgs:
    """Stand in for the variables of a function's role, so that its AWS clients load in a replay test."""
    placeholders = default_aws_variables(settings.storage.region) if function.has_role else {}
    return replace(function, variables=(*placeholders.items(), *function.variables))


def replay_test_job_name(state: FunctionState) -> str:
    """Return the name of the replay test's Job, or an empty string if there is no replay test."""
    return f"trial-{naming.digest(str(state.function))}-{state.replay_test.id}" if state.replay_test else ""


def history_settings_of(deployment: Deployment | None, settings: AutomationSettings) -> HistorySettings:
    """Return a deployment's invocation history settings. Without a deployment, history is off."""
    function_settings = (
        (deployment.configuration.calls or HistorySettings()) if deployment else HistorySettings(off=True)
    )
    return function_settings.within(settings.functions.keeping)


def start_events_url(state: FunctionState, settings: AutomationSettings) -> str:
    """Return the URL for a durable or suspended function's start events. Empty means the function itself."""
    return settings.start_events_url if settings.triggers and (state.suspended or state.is_durable) else ""


def schedule_image(state: FunctionState, settings: AutomationSettings) -> str:
    """Return the image of a function's CronJobs, or an empty string if it has none."""
    has_schedules = state.applied is not None and bool(state.applied.configuration.schedules)
    uses_cron_jobs = settings.environment != "local"  # Its emulator runs no CronJobs.
    return settings.monitor_image if has_schedules and uses_cron_jobs else ""


def delivery_settings(
    state: FunctionState, deployment: Deployment, settings: AutomationSettings
) -> dict[str, object]:
    """Return a function's limits, whether its events go to the control plane, and a fallback name."""
    attempts = deployment.configuration.retry_attempts
    return {
        **({"attempts": attempts} if attempts else {}),
        **({"renamed_to": state.function.name} if state.function.is_renamed else {}),
        "concurrency": max_concurrent_events(function_args(state, deployment, settings)),
        "durable": bool(state.shutdown) or state.is_durable,
    }


def _durable_variables(
    configuration: Configuration, settings: AutomationSettings, *, has_role: bool
) -> tuple[dict[str, str], dict[str, str]]:
    """Return a durable function's platform variables and default variables."""
    if configuration.durable is None:
        return {}, {}
    platform_variables = DurableVariables(AWS_ENDPOINT_URL_LAMBDA=settings.durable_url)
    return vars(platform_variables), default_aws_variables(settings.storage.region, has_role=has_role)


def _public_address(
    state: FunctionState, deployment: Deployment, settings: AutomationSettings
) -> tuple[PublicAddress | None, dict[str, str]]:
    """Return a public function's address, and the variables with which its wrapper protects it."""
    authentication, url = deployment.configuration.public, settings.public_url_of(state.function.name)
    if authentication is None or not url or not public_access.is_guarded(deployment):
        return None, {}
    variables = PublicVariables(
        FUNCTION_PUBLIC_URL=url,
        FUNCTION_TOKEN_FROM=authentication.token_from,
        FUNCTION_SIGNATURE_FROM=authentication.signature_from,
    )
    if state.configuration.public is None:  # withdrawn while the revision still runs
        return None, vars(variables)
    requires_authentication, is_open = (
        authentication.token_from or authentication.signature_from,
        public_access.public_url(state, settings),
    )
    return PublicAddress(url=url, for_anybody=not requires_authentication, is_open=bool(is_open)), vars(
        variables
    )


def _scalar_args(deployment: Deployment, settings: AutomationSettings) -> dict[str, Any]:
    """Return the scalar fields that the function or the environment sets. The component has the others."""
    defaults = {
        name: attrgetter(field.environment_default)(settings)
        for name, field in SCALARS.items()
        if field.environment_default
    }
    # Usually, no caller waits for the cold start of an event handler or of a preview.
    if not deployment.is_web or deployment.spec.is_preview:
        del defaults["keep_warm_seconds"]
    if deployment.proxy and deployment.proxy.protocol == LAMBDA:  # The program takes one event at a time.
        defaults["container_concurrency"] = 1
    return defaults | deployment.configuration.scalars


def resource_args(
    configuration: Configuration, default_cpu_limit: str = FunctionArgs.limits[0]
) -> dict[str, Any]:
    """Return the resource requests and limits. A default request is capped at the configured limit."""
    cpu_limit = configuration.cpu_limit or default_cpu_limit
    memory_limit = configuration.memory_limit or FunctionArgs.limits[1]
    cpu = configuration.cpu_request or min(FunctionArgs.requests[0], cpu_limit, key=quantities.number)
    memory = configuration.memory_request or min(
        FunctionArgs.requests[1], memory_limit, key=quantities.number
    )
    limits = max(cpu, cpu_limit, key=quantities.number), max(memory, memory_limit, key=quantities.number)
    return {"requests": (cpu, memory), "limits": limits}
