"""An in-process implementation of the resource monitor that the Pulumi SDK calls.

Method names and messages match Pulumi's ResourceMonitor service. The SDK calls the methods on threads of the
loop's executor, so a registration may block until its step is done.
"""

# ruff: noqa: N802 - the names are those of the service

import contextlib
import logging
import threading
from collections.abc import Callable, Iterator
from typing import Any, Final, NoReturn

import grpc  # type: ignore[import-untyped]
from google.protobuf import empty_pb2  # type: ignore[import-untyped]
from pulumi.runtime.proto import callback_pb2, engine_pb2, provider_pb2, resource_pb2
from pulumi.runtime.resource import PropertyDependencies, RegisterResponse

from engine.deployment import resource_options
from engine.deployment.construct import Constructed
from engine.deployment.default_providers import Package
from engine.deployment.hooks import Hooks
from engine.deployment.invokes import Invokes
from engine.deployment.operation_context import Run, StepFailed, Stopped
from engine.deployment.registration import Registrar, RegistrationResult
from engine.deployment.remote_components import Components
from engine.deployment.resource_options import Goal
from engine.deployment.transforms import InvokeGoal, Transforms
from engine.errors import Unsupported
from engine.provider import Properties, ProviderError
from engine.state.urns import STACK_TYPE
from engine.values import wire
from engine.values.signatures import UNKNOWN_TEXTS
from kn_common.state_storage.stack_names import ORGANIZATION

logger = logging.getLogger(__name__)

FEATURES: Final = (
    resource_pb2.RESOURCE_MONITOR_FEATURE_SECRETS,
    resource_pb2.RESOURCE_MONITOR_FEATURE_RESOURCE_REFERENCES,
    resource_pb2.RESOURCE_MONITOR_FEATURE_OUTPUT_VALUES,
    resource_pb2.RESOURCE_MONITOR_FEATURE_ALIAS_SPECS,
    resource_pb2.RESOURCE_MONITOR_FEATURE_REPLACEMENT_TRIGGER,
    resource_pb2.RESOURCE_MONITOR_FEATURE_DELETED_WITH,
    resource_pb2.RESOURCE_MONITOR_FEATURE_REPLACE_WITH,
    resource_pb2.RESOURCE_MONITOR_FEATURE_TRANSFORMS,
    resource_pb2.RESOURCE_MONITOR_FEATURE_INVOKE_TRANSFORMS,
    resource_pb2.RESOURCE_MONITOR_FEATURE_PARAMETERIZATION,
    resource_pb2.RESOURCE_MONITOR_FEATURE_RESOURCE_HOOKS,
    resource_pb2.RESOURCE_MONITOR_FEATURE_ERROR_HOOKS,
    resource_pb2.RESOURCE_MONITOR_FEATURE_SENDS_OPTIONS_TO_HOOKS,
    resource_pb2.RESOURCE_MONITOR_FEATURE_BYTE_STRING,
    resource_pb2.RESOURCE_MONITOR_FEATURE_INVOKE_DEPENDS_ON,
    resource_pb2.RESOURCE_MONITOR_FEATURE_INVOKE_PARENT,
)
"""Features advertised to the SDK. The SDK raises an error if a program uses any other."""

_SEVERITIES: Final = {
    engine_pb2.INFO: "info#err",
    engine_pb2.WARNING: "warning",
    engine_pb2.ERROR: "error",
}


class MonitorError(grpc.RpcError):  # type: ignore[misc]
    """A failed request, as the gRPC error that the SDK expects."""

    def __init__(self, code: grpc.StatusCode, details: str) -> None:
        super().__init__(details)
        self._code = code
        self._details = details

    def code(self) -> grpc.StatusCode:
        """Return the gRPC status. UNAVAILABLE means that the engine stops the program."""
        return self._code

    def details(self) -> str:
        """Return the error message."""
        return self._details


class Monitor:
    """Serves one run of a program.

    `finish` runs the deletions after the program has finished successfully.
    """

    def __init__(
        self,
        run: Run,
        registrar: Registrar,
        components: Components,
        invokes: Invokes,
        transforms: Transforms,
        hooks: Hooks,
        finish: Callable[[], None],
    ) -> None:
        self.stack_outputs: Properties | None = None
        """The program's exports, or None if the program exited before it exported them."""
        self.completed = False
        """Whether the program finished successfully and every step ran."""
        self._run = run
        self._registrar = registrar
        self._components = components
        self._invokes = invokes
        self._transforms = transforms
        self._hooks = hooks
        self._finish = finish
        self._stack_urn = ""
        self._lock = threading.Lock()

    def GetDeploymentInfo(self, _: empty_pb2.Empty) -> resource_pb2.DeploymentInfo:
        """Return the features that the engine supports."""
        stack = self._run.stack
        return resource_pb2.DeploymentInfo(
            supportedFeatures=FEATURES,
            project=stack.project,
            stack=stack.name,
            organization=ORGANIZATION,
            dryRun=self._run.preview,
            parallel=self._run.parallel,
        )

    def RegisterResource(self, request: resource_pb2.RegisterResourceRequest) -> RegisterResponse:
        """Bring one resource to its desired state, and block until that is done.

        The result is the SDK's own substitute for the response message.
        """
        with self._grpc_errors():
            goal = resource_options.from_request(request)
            if request.remote:
                return self._construct(goal)
            return self._register_response(self._registrar.register(self._registrar.prepare(goal)))

    def ReadResource(self, request: resource_pb2.ReadResourceRequest) -> resource_pb2.ReadResourceResponse:
        """Read one resource that this stack does not manage."""
        with self._grpc_errors():
            goal = Goal(
                type=request.type,
                name=request.name,
                custom=True,
                inputs=wire.from_struct(request.properties),
                parent=request.parent,
                provider=request.provider,
                package_ref=request.packageRef,
                version=request.version,
                download_url=request.pluginDownloadURL,
                dependencies=tuple(sorted(request.dependencies)),
                additional_secret_outputs=tuple(request.additionalSecretOutputs),
            )
            registration = self._registrar.read(goal, "" if request.id in UNKNOWN_TEXTS else request.id)
            state = registration.state
            return resource_pb2.ReadResourceResponse(
                urn=state.urn,
                id=state.id,
                properties=wire.to_struct(state.outputs),
                result=resource_pb2.FAIL if registration.failed else resource_pb2.SUCCESS,
                unknown=not (state.id or registration.failed),
            )

    def RegisterResourceOutputs(
        self, request: resource_pb2.RegisterResourceOutputsRequest
    ) -> empty_pb2.Empty:
        """Record the outputs of a component. The stack's outputs are recorded at the end."""
        with self._grpc_errors():
            outputs = wire.from_struct(request.outputs)
            if request.urn == self._stack_urn:
                self.stack_outputs = outputs
            else:
                self._record_component_outputs(request.urn, outputs)
            return empty_pb2.Empty()

    def Invoke(self, request: resource_pb2.ResourceInvokeRequest) -> resource_pb2.ResourceInvokeResponse:
        """Call a provider's function. The result is unknown if an argument is not known yet."""
        with self._grpc_errors():
            goal = InvokeGoal(
                token=request.tok,
                args=wire.from_struct(request.args),
                provider=request.provider,
                parent=request.parent,
                package_ref=request.packageRef,
                version=request.version,
                download_url=request.pluginDownloadURL,
            )
            with _provider_errors():
                invoke_result = self._invokes.invoke(goal, request.dependsOn)
            return_field = (
                {} if invoke_result.result is None else {"return": wire.to_struct(invoke_result.result)}
            )
            failures = [
                provider_pb2.CheckFailure(property=failure.property, reason=failure.reason)
                for failure in invoke_result.failures
            ]
            return resource_pb2.ResourceInvokeResponse(
                **return_field, failures=failures, unknown=invoke_result.unknown
            )

    def ExistsResource(
        self, request: resource_pb2.ExistsResourceRequest
    ) -> resource_pb2.ExistsResourceResponse:
        """Return whether a resource exists, without recording anything."""
        with self._grpc_errors():
            goal = Goal(
                type=request.type,
                name=request.id,
                custom=True,
                inputs=wire.from_struct(request.properties),
                parent=request.parent,
                provider=request.provider,
                package_ref=request.packageRef,
                version=request.version,
                download_url=request.pluginDownloadURL,
            )
            with _provider_errors():
                exists = self._invokes.exists(goal, request.id)
            return resource_pb2.ExistsResourceResponse(exists=bool(exists), unknown=exists is None)

    def RegisterPackage(
        self, request: resource_pb2.RegisterPackageRequest
    ) -> resource_pb2.RegisterPackageResponse:
        """Return a reference to a package. Parameterized packages are rejected."""
        with self._grpc_errors():
            if request.HasField("parameterization") or request.HasField("extension"):
                raise Unsupported(
                    f"package {request.name!r} is parameterized, which the standalone engine does not "
                    "support; run the stack with Pulumi's own engine"
                )
            package = Package.of(request.name, request.version, request.download_url)
            return resource_pb2.RegisterPackageResponse(ref=self._registrar.packages.register(package))

    def SignalAndWaitForShutdown(self, _: empty_pb2.Empty) -> empty_pb2.Empty:
        """Run the deletions. The SDK calls this after the program has finished successfully."""
        with self._grpc_errors():
            self._run.check()
            self._finish()
            self.completed = True
            return empty_pb2.Empty()

    def SupportsFeature(
        self, request: resource_pb2.SupportsFeatureRequest
    ) -> resource_pb2.SupportsFeatureResponse:
        """Report supported features to old SDKs. The current SDK calls GetDeploymentInfo."""
        return resource_pb2.SupportsFeatureResponse(
            hasSupport=request.id in ("secrets", "resourceReferences")
        )

    def Call(self, request: resource_pb2.ResourceCallRequest) -> NoReturn:
        """Reject method calls on remote components."""
        self._reject(f"the call of the component method {request.tok}")

    # The SDK calls these four on the thread of its event loop, so they must not block.

    def RegisterStackTransform(self, callback: callback_pb2.Callback) -> empty_pb2.Empty:
        """Register a transform for all later resources."""
        self._transforms.register(callback.token)
        return _EMPTY

    def RegisterStackInvokeTransform(self, callback: callback_pb2.Callback) -> empty_pb2.Empty:
        """Register a transform for all later invokes."""
        self._transforms.register_invoke(callback.token)
        return _EMPTY

    def RegisterResourceHook(self, request: resource_pb2.RegisterResourceHookRequest) -> empty_pb2.Empty:
        """Register a hook that runs before or after steps."""
        with self._grpc_errors():
            self._hooks.register(request)
            return _EMPTY

    def RegisterErrorHook(self, request: resource_pb2.RegisterErrorHookRequest) -> empty_pb2.Empty:
        """Register a hook that decides on retries."""
        with self._grpc_errors():
            self._hooks.register_error(request)
            return _EMPTY

    def _construct(self, goal: Goal) -> RegisterResponse:
        try:
            component = self._components.construct(goal)
        except StepFailed:
            return self._register_response(self._registrar.mark_failed(goal))
        self._record_component_outputs(component.urn, component.outputs)
        return _construct_response(component)

    def _register_response(self, registration: RegistrationResult) -> RegisterResponse:
        state = registration.state
        if state.type == STACK_TYPE:
            self._stack_urn = state.urn
        outputs = state.outputs if state.custom else {}
        return RegisterResponse(
            urn=state.urn,
            id=state.id,
            object=wire.to_struct(outputs),
            propertyDependencies=None,
            result=resource_pb2.FAIL if registration.failed else resource_pb2.SUCCESS,
            unknown=registration.unknown,
        )

    def _record_component_outputs(self, urn: str, outputs: Properties) -> None:
        state = self._run.journal.new(urn)
        if state is None and urn not in self._registrar.claimed:
            raise ProviderError(f"outputs were registered for {urn}, which is not registered")
        if state is not None and not state.custom:
            state = self._run.journal.amend(urn, outputs=outputs)
            self._hooks.component_done(state)
            self._run.events.outputs(state)

    def _reject(self, feature: str) -> NoReturn:
        with self._grpc_errors():
            raise Unsupported(
                f"the program uses {feature}, which the standalone engine does not support; remove it, or "
                "run the stack with Pulumi's own engine"
            )
        raise AssertionError

    @contextlib.contextmanager
    def _grpc_errors(self) -> Iterator[None]:
        """Convert errors to gRPC errors for the SDK. Each error is recorded and stops the program."""
        try:
            yield
        except MonitorError:
            raise
        except Stopped as stopped:
            raise MonitorError(grpc.StatusCode.UNAVAILABLE, "the engine is shutting down") from stopped
        # Every request needs a response, and every error must be reported.
        except Exception as error:
            self._run.fail(str(error) or repr(error), cause=error)
            raise MonitorError(grpc.StatusCode.UNAVAILABLE, "the engine is shutting down") from error


@contextlib.contextmanager
def _provider_errors() -> Iterator[None]:
    """Pass a provider's error on to the program, which may catch it."""
    try:
        yield
    except ProviderError as error:
        raise MonitorError(grpc.StatusCode.UNKNOWN, str(error)) from error


class LogSink:
    """The SDK's engine object: receives log messages. Debug messages are dropped, because there are many."""

    def __init__(self, run: Run) -> None:
        self._run = run

    def Log(self, request: engine_pb2.LogRequest) -> empty_pb2.Empty:
        """Report one log message of the program to the user."""
        severity = _SEVERITIES.get(request.severity)
        if severity is not None:
            self._run.events.diagnostic(
                request.message, severity=severity, urn=request.urn, ephemeral=request.ephemeral
            )
        return _EMPTY

    def RequirePulumiVersion(self, _: Any) -> empty_pb2.Empty:
        """Accept any version range, because it applies to the Pulumi CLI and not to this engine."""
        return _EMPTY


def _construct_response(component: Constructed) -> RegisterResponse:
    return RegisterResponse(
        urn=component.urn,
        id="",
        object=wire.to_struct(component.outputs),
        propertyDependencies={
            name: PropertyDependencies(list(urns)) for name, urns in component.dependencies.items()
        },
        result=resource_pb2.SUCCESS,
    )


_EMPTY: Final = empty_pb2.Empty()
