"""Assembles the Starlette application from its components, endpoints and route policies."""

import asyncio
import contextlib
import functools
import time
from collections.abc import AsyncIterator, Mapping
from typing import TYPE_CHECKING, Final

from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.responses import Response

from automation.adapters.http.dead_letters import HttpDeadLetterSink
from automation.app import Automation
from automation.concurrency.resources import Resources
from automation.concurrency.threads import FairSemaphore
from automation.events.model import Event
from automation.functions.isolation_status import POLICIES
from automation.ports import NULL_TRACER, Tracer
from automation.runs.record import Run
from automation.runs.search import RunSearch
from automation.runs.traces import Trace, find_trace
from automation.tenants import held_events
from automation.tenants.held_event_search import HeldEventSearch
from components.naming.stages import owner_of
from service.auth.data_access import DataAccess
from service.auth.event_signatures import Signatures
from service.auth.sessions import Sessions
from service.auth.tokens import Tokens
from service.clients.dead_letter_client import DeadLetterGateway
from service.clients.function_queues import HttpFunctionQueues
from service.config.http_settings import IdentitySettings
from service.config.settings import AppSettings
from service.dependencies import ServiceDependencies
from service.endpoints import durable_sdk_api, event_schemas
from service.endpoints.build_results import BuildResultEndpoint
from service.endpoints.delivery_endpoint import DeliveryEndpoint
from service.endpoints.event_endpoints import EventEndpoints, UnsubscribedEventMiddleware
from service.endpoints.publish_endpoint import PublishEndpoint
from service.endpoints.record_endpoint import RecordEndpoint
from service.events.dropped_events import DroppedEvents
from service.events.event_handler import CloudEventHandler
from service.events.event_quota import EventQuota
from service.events.rejected_events import RejectedEvents
from service.events.suspended_events import SuspendedEvents
from service.events.tenant_events import restrict_event
from service.http.rate_limits import FairRate
from service.http.request_body import MAX_IN_FLIGHT_BYTES, read_body
from service.http.throttle import Throttle
from service.observability.metrics import Metrics
from service.rest import (
    audit,
    builds,
    code,
    environment,
    event_status,
    functions,
    logs,
    outcomes,
    plans,
    releases,
    retries,
    runs,
    secrets,
    stages,
    tenants,
    traces,
)
from service.rest import tokens as token_endpoints
from service.route_policy import CONTROL_PLANE_ROUTES, Port
from service.routes import routing
from service.routes.authorization import EventAuthenticator, RequestAuthenticator
from service.routes.deleted_tenants import block_deleted_tenants
from service.routes.temporary_only import protect_permanent_stages
from service.servers.health import Health
from service.servers.middleware import create_application

if TYPE_CHECKING:
    from service.auth.identity import Identities

MIN_CLOSE_SECONDS: Final = 1.0
"""Minimum time for automation to close, even if requests have used up the grace period."""
MAX_FLUSH_SECONDS: Final = 5.0
"""Timeout for sending the last spans."""

_FORWARDED: Final = frozenset({"forwarded", "x-forwarded-for"})


def create_app(automation: Automation, settings: AppSettings, tracer: Tracer = NULL_TRACER) -> Starlette:
    """Create the application. Its lifespan closes `automation` on shutdown."""

    async def check() -> Mapping[str, str]:
        dependencies = await automation.ready()
        metrics.set_dependencies(dependencies)
        return dependencies

    async def scrape(request: Request) -> Response:
        # Metrics require no token, so function names are hidden from requests through a gateway.
        is_internal = Port.HTTP in ports.roles(request.scope) and not _FORWARDED.intersection(request.headers)
        return await metrics.scrape(request, metrics.full_registry if is_internal else None)

    def charge_returned_events(tenant_id: str, count: int, *, leaves_room: bool) -> int:
        count = min(count, 1) if throttle.is_throttled(owner_of(tenant_id)) else count
        return event_quota.charge_available(tenant_id, count, leaves_room=leaves_room)

    def restrict_to_tenant(event: Event, tenant: str) -> Event:
        return restrict_event(event, tenant, deps.settings, automation.subscribers)

    deps = automation.deps
    metrics, health = Metrics(lambda: automation.event_queues.stats), Health(check, survives_outages=True)
    event_quota = EventQuota(lambda: deps.quotas, time.monotonic)
    throttle, clients = Throttle(), Resources()
    automation.hooks.charge_returned_events = charge_returned_events
    data_access = functools.partial(
        DataAccess, live_status=automation.live_status, logs=automation.correlated_logs
    )
    cloud_events = CloudEventHandler(
        automation.handle,
        metrics,
        settings,
        tracer,
        event_quota,
        restrict_event=restrict_to_tenant,
        store_event=lambda plan_id, message: automation.readers.call(
            deps.plans.store_event, plan_id, message
        ),
    )
    letters = DeadLetterGateway(
        settings.dead_letters_url,
        data_access=data_access,
        runs=automation.runs,
        lookups=automation.lookups,
        process_exits=automation.process_exits,
        stored_events=automation.stored_events,
        audit_log=automation.audit_log,
        settings=deps.settings,
    )
    service = ServiceDependencies(
        settings=settings,
        readers=automation.readers,
        data_access=data_access,
        cloud_events=cloud_events,
        event_quota=event_quota,
        letters=clients.add(letters),
        health=health,
        metrics=metrics,
        throttle=throttle,
        read=functools.partial(
            read_body,
            limit_bytes=settings.max_body_bytes,
            timeout_seconds=settings.body_timeout_seconds,
            arriving=FairSemaphore(MAX_IN_FLIGHT_BYTES),
        ),
    )
    tokens = Tokens(
        settings.api_tokens_file,
        automation.stored_tokens,
        allows_user_tokens=bool(settings.identity and settings.identity.tokens),
    )
    automation.hooks.purge_dead_letters = functools.partial(
        service.letters.purge_stage, Sessions(tokens, time.time)
    )
    automation.hooks.function_queues = clients.add(
        HttpFunctionQueues(settings.dead_letters_url, Sessions(tokens, time.time))
    )
    if settings.dead_letters_url and not deps.dead_letters:
        sink = HttpDeadLetterSink(settings.dead_letters_url, connections=held_events.THREADS)
        automation.held_events.dead_letters = clients.add(sink)
    read_rate = FairRate(settings.read_rate, time.monotonic)
    event_authenticator = EventAuthenticator(
        tokens,
        Signatures(settings.signatures, time.time),
        allows_anonymous=settings.allows_anonymous_events,
        broker_key=settings.broker_key,
    )
    sessions = Sessions(tokens, time.time) if settings.console else None
    identities = _create_identities(settings.identity) if sessions and settings.identity else None
    rejected_events = clients.add(RejectedEvents(settings.refused_events_url))
    suspended = SuspendedEvents(
        deps.tenants,
        automation.held_events,
        automation.lookups,
        automation.readers,
        automation.stored_callbacks,
    )
    deliveries = clients.add(
        DeliveryEndpoint(
            service,
            event_authenticator,
            rejected_events,
            suspended,
            automation.lookups,
            automation.stored_events,
            deps.settings,
        )
    )
    build_results = BuildResultEndpoint(service, deps.builds, deps.state)
    dead_letters = automation.held_events.dead_letters if deps.settings.triggers else None
    dropped = (
        DroppedEvents(deps.triggers, automation.lookups, dead_letters, automation.readers, deps.system)
        if dead_letters
        else None
    )
    events = EventEndpoints(
        service,
        event_authenticator,
        rejected_events,
        lookups=automation.lookups,
        custom_events=automation.custom_events,
        stored_events=automation.stored_events,
        invoker=automation.invoker,
        suspended=suspended,
        dropped=dropped,
    )
    publishing = PublishEndpoint(
        service,
        automation.lookups,
        automation.custom_events,
        automation.stored_callbacks.require_room,
        deps.settings.namespace,
    )
    records = RecordEndpoint(
        service,
        records=automation.records,
        meter=automation.meter,
        periodic_tasks=automation.periodic_tasks,
        settings=deps.settings,
    )
    endpoints = [
        *build_results.endpoints(),
        *events.endpoints(),
        *deliveries.endpoints(),
        *publishing.endpoints(),
        *records.endpoints(),
        *health.endpoints(scrape),
        *event_schemas.endpoints(service),
        *_create_user_endpoints(automation, service, tokens, sessions, read_rate),
    ]
    ports = routing.Ports(functions=settings.durable_port, broker=settings.broker_port, api=settings.api_port)
    read_runs = functools.partial(service.read, limit_bytes=durable_sdk_api.MAX_BYTES)
    aws_endpoints = durable_sdk_api.endpoints(
        lambda: automation.durable_runs,
        read_runs,
        lambda request: not request.state.holder.sees_data,
        event_quota.charge,
    )
    routes = [
        *routing.build_routes(
            CONTROL_PLANE_ROUTES,
            endpoints,
            protect_permanent_stages(
                block_deleted_tenants(
                    RequestAuthenticator(tokens, read_rate, sessions, identities).admit, deps.tenants
                ),
                automation.stages,
            ),
            ports,
            throttle,
        ),
        *routing.build_routes(
            CONTROL_PLANE_ROUTES, aws_endpoints, durable_sdk_api.create_authenticator(tokens), ports, throttle
        ),
    ]

    @contextlib.asynccontextmanager
    async def lifespan(app: Starlette) -> AsyncIterator[None]:
        """On shutdown, close `automation` and flush the last spans.

        The grace period starts when draining begins.
        """
        loop = asyncio.get_running_loop()
        automation.hooks.process_build_result = functools.partial(build_results.report_from_thread, loop)
        try:
            yield
        finally:
            deadline = health.drain() + settings.shutdown_grace_seconds
            await service.cloud_events.drain(max(0.0, deadline - time.monotonic()))
            await automation.close(max(MIN_CLOSE_SECONDS, deadline - time.monotonic()))
            flush_seconds = min(MAX_FLUSH_SECONDS, max(MIN_CLOSE_SECONDS, deadline - time.monotonic()))
            await asyncio.to_thread(tracer.close, flush_seconds)
        clients.close()  # Close these last, because the final events may still use them.

    event_middleware = Middleware(
        UnsubscribedEventMiddleware, custom_events=automation.custom_events, dropped=dropped, ports=ports
    )
    app = create_application(routes, metrics, health, lifespan, event_middleware)
    app.router.redirect_slashes = False
    app.state.metrics = metrics
    return app


def _create_user_endpoints(
    automation: Automation,
    service: ServiceDependencies,
    tokens: Tokens,
    sessions: Sessions | None,
    read_rate: FairRate,
) -> list[routing.Endpoint]:
    """Return the endpoints of the REST API and, with `sessions`, of the console."""
    deps, live_status = automation.deps, automation.live_status
    environment_status = environment.EnvironmentStatus(
        service,
        live_status=live_status,
        backlogs=automation.backlogs,
        health_monitor=automation.health_monitor,
        renewals=deps.renewals,
        task_failures=automation.task_failures,
        volume=deps.volume,
        image_count=deps.image_count,
        broker=deps.broker,
        images=deps.images,
        policy_check=deps.task_cursor(POLICIES),
        settings=deps.settings,
        system=deps.system,
    )
    run_api = runs.RunDependencies(
        **vars(service),
        runs=automation.runs,
        records=automation.records,
        invocation_history=deps.invocation_history,
        run_search=RunSearch(
            deps.runs, deps.invocation_history, automation.durable_runs.read_input, deps.system
        ),
        held_search=HeldEventSearch(deps, automation.held_events),
        backlogs=automation.backlogs,
        durable_runs=automation.durable_runs,
        job_runs=deps.job_runs,
        audit_log=automation.audit_log,
        function_logs=automation.function_logs,
        live_status=live_status,
        periodic_tasks=automation.periodic_tasks,
    )
    plan_api = plans.PlanDependencies(
        **vars(service),
        plans=deps.plans,
        planner=deps.planner,
        secret_changes=deps.secret_changes,
        secret_rotation=automation.secret_rotation,
        stages=automation.stages,
        clock=deps.clock,
    )
    tenant_list = tenants.TenantList(
        service, deps.settings, automation.tenant_usage, automation.stored_tokens, automation.usage_reports
    )

    def read_trace(run: Run) -> Trace:
        return find_trace(run, deps.function_list, deps.runs, deps.invocation_history)

    endpoints = [
        *code.endpoints(automation.code, service.settings.body_timeout_seconds),
        *plans.endpoints(plan_api),
        *functions.endpoints(
            service,
            live_status=live_status,
            check_drift=automation.check_drift,
            backlogs=automation.backlogs,
            audit_log=automation.audit_log,
            history=deps.invocation_history,
            health_monitor=automation.health_monitor,
            restorer=automation.restorer,
            restore_function=automation.restore,
        ),
        *builds.endpoints(service, automation.builds, automation.provenance),
        *logs.endpoints(service, automation.function_logs, automation.stage_logs, live_status),
        *runs.endpoints(run_api, automation.durable_checks),
        *retries.endpoints(run_api),
        *event_status.endpoints(run_api),
        *traces.endpoints(run_api, read_trace),
        *secrets.endpoints(service, automation.secrets, automation.secret_rotation, deps.secret_changes),
        *stages.endpoints(automation.stages),
        *releases.endpoints(automation.stages),
        *tenants.endpoints(
            service,
            tenant_list=tenant_list,
            manager=automation.tenants,
            stage_manager=automation.stages,
            tokens=tokens,
            signatures=Signatures(service.settings.signatures, time.time),
        ),
        *audit.endpoints(service, automation.audit_log),
        *outcomes.endpoints(automation.backlogs, automation.audit_log),
        *token_endpoints.endpoints(tokens, automation.stored_tokens, automation.audit_log),
        *service.letters.endpoints(),
        *environment.endpoints(service, environment_status, automation.event_queues),
    ]
    if not sessions:
        return endpoints
    from service import console_pages  # Imported lazily, because it loads the templates.

    console = console_pages.Console(
        **vars(service),
        objects=deps.objects,
        run_api=run_api,
        plan_api=plan_api,
        tenant_list=tenant_list,
        tenants=automation.tenants,
        backlogs=automation.backlogs,
        durable_checks=automation.durable_checks,
        live_status=live_status,
        lookups=automation.lookups,
        code=automation.code,
        builds=automation.builds,
        build_queue=deps.build_queue,
        event_queues=automation.event_queues,
        subscribers=automation.subscribers,
        custom_events=automation.custom_events,
        secrets=automation.secrets,
        issue_token=functools.partial(
            token_endpoints.issue_token,
            stored_tokens=automation.stored_tokens,
            audit_log=automation.audit_log,
        ),
        stage_expiries=deps.stage_expiries,
        invoker=automation.invoker,
        check_drift=automation.check_drift,
        find_trace=read_trace,
        require_statistics=lambda: automation.calls,
        conditions=environment_status.conditions,
    )
    return [*endpoints, *console_pages.endpoints(console, sessions, read_rate)]


def _create_identities(settings: IdentitySettings) -> "Identities":
    """Create the ID token verifier. The provider's keys are fetched for the first token."""
    from automation.adapters.http.identity_provider import fetch_jwks
    from service.auth import identity

    keys = identity.IssuerKeys(functools.partial(fetch_jwks, settings.issuer), time.monotonic)
    return identity.Identities(settings, keys, time.time)
