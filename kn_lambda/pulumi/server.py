"""Serves the provider over Pulumi's gRPC protocol for resource plugins."""

import contextlib
import json
import os
import signal
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any, Final

import grpc  # type: ignore[import-untyped]
from google.protobuf import empty_pb2  # type: ignore[import-untyped]
from pulumi.runtime.proto import (
    engine_pb2,
    engine_pb2_grpc,
    plugin_pb2,
    provider_pb2,
    provider_pb2_grpc,
    status_pb2,
)

from components.constants.version import VERSION
from engine.provider import CheckResult, DiffResult, PartialFailure, Properties, ProviderError
from engine.values.wire import from_struct, to_struct
from kn_common.kubernetes_client import progress
from kn_lambda.pulumi.declarations import SharedDeclarations
from kn_lambda.pulumi.provider import FunctionProvider

_SCHEMA: Final = Path(__file__).with_name("schema.json")
_ENGINE_KEYS: Final = ("version", "pluginDownloadURL", "__internal")
"""Inputs of a provider resource that belong to Pulumi."""
_MAX_CONCURRENT_CALLS: Final = 256
"""A deployment occupies a thread while it waits. Threads are started on demand."""
_SHUTDOWN_SECONDS: Final = 3
_PARENT_POLL_SECONDS: Final = 1


def serve(engine_address: str) -> None:
    """Serve until a signal arrives or Pulumi's CLI exits."""
    declarations = SharedDeclarations(engine_address)
    provider, stopped, parent = FunctionProvider(declarations), threading.Event(), os.getppid()
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: stopped.set())
    with (
        contextlib.closing(declarations),
        grpc.insecure_channel(engine_address, [("grpc.enable_http_proxy", 0)]) as channel,
    ):
        server = grpc.server(ThreadPoolExecutor(_MAX_CONCURRENT_CALLS))
        servicer = _Servicer(provider, engine_pb2_grpc.EngineStub(channel))
        provider_pb2_grpc.add_ResourceProviderServicer_to_server(servicer, server)
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        sys.stdout.write(f"{port}\n")
        sys.stdout.flush()
        while os.getppid() == parent and not stopped.wait(_PARENT_POLL_SECONDS):
            pass
        provider.cancel()
        server.stop(_SHUTDOWN_SECONDS).wait()


class _Servicer(provider_pb2_grpc.ResourceProviderServicer):
    """Translates requests to calls of the provider."""

    def __init__(self, provider: FunctionProvider, engine: Any) -> None:
        self._provider = provider
        self._engine = engine

    def GetPluginInfo(self, request: Any, context: Any) -> Any:
        return plugin_pb2.PluginInfo(version=VERSION)

    def GetSchema(self, request: Any, context: Any) -> Any:
        schema = {**json.loads(_SCHEMA.read_text()), "version": VERSION}
        return provider_pb2.GetSchemaResponse(schema=json.dumps(schema))

    def Handshake(self, request: Any, context: Any) -> Any:
        # Without this, Pulumi would send the configuration to CheckConfig without its secret markers.
        return provider_pb2.ProviderHandshakeResponse(accept_secrets=True)

    def CheckConfig(self, request: Any, context: Any) -> Any:
        result = self._provider.check_config(request.urn, _config(request.olds), _config(request.news))
        reserved = {key: value for key, value in from_struct(request.news).items() if key in _ENGINE_KEYS}
        return _check_response(CheckResult(inputs={**result.inputs, **reserved}, failures=result.failures))

    def DiffConfig(self, request: Any, context: Any) -> Any:
        olds, news = _config(request.old_inputs), _config(request.news)
        return _diff_response(self._provider.diff_config(request.urn, olds, news))

    def Configure(self, request: Any, context: Any) -> Any:
        self._provider.configure(_config(request.args))
        return provider_pb2.ConfigureResponse(acceptSecrets=True, supportsPreview=True)

    def Check(self, request: Any, context: Any) -> Any:
        with self._reporting(request.urn, context):
            result = self._provider.check(
                urn=request.urn,
                olds=from_struct(request.olds),
                news=from_struct(request.news),
                random_seed=request.randomSeed,
            )
        return _check_response(result)

    def Diff(self, request: Any, context: Any) -> Any:
        with self._reporting(request.urn, context):
            result = self._provider.diff(
                **_recorded(request, request.olds),
                news=from_struct(request.news),
                ignore_changes=tuple(request.ignoreChanges),
            )
        return _diff_response(result)

    def Create(self, request: Any, context: Any) -> Any:
        inputs = from_struct(request.properties)
        with self._reporting(request.urn, context, request.properties):
            result = self._provider.create(
                urn=request.urn, inputs=inputs, timeout=request.timeout, preview=request.preview
            )
        return provider_pb2.CreateResponse(id=result.id, properties=to_struct(result.outputs))

    def Update(self, request: Any, context: Any) -> Any:
        with self._reporting(request.urn, context, request.old_inputs):
            outputs = self._provider.update(
                **_recorded(request, request.olds),
                news=from_struct(request.news),
                timeout=request.timeout,
                ignore_changes=tuple(request.ignoreChanges),
                preview=request.preview,
            )
        return provider_pb2.UpdateResponse(properties=to_struct(outputs))

    def Delete(self, request: Any, context: Any) -> Any:
        with self._reporting(request.urn, context):
            self._provider.delete(**_recorded(request, request.properties))
        return empty_pb2.Empty()

    def Read(self, request: Any, context: Any) -> Any:
        with self._reporting(request.urn, context):
            result = self._provider.read(
                urn=request.urn,
                id=request.id,
                inputs=from_struct(request.inputs),
                outputs=from_struct(request.properties),
            )
        if result.id is None:
            return provider_pb2.ReadResponse()
        return provider_pb2.ReadResponse(
            id=result.id, inputs=to_struct(result.inputs), properties=to_struct(result.outputs)
        )

    def Cancel(self, request: Any, context: Any) -> Any:
        self._provider.cancel()
        return empty_pb2.Empty()

    @contextlib.contextmanager
    def _reporting(self, urn: str, context: Any, inputs: Any = None) -> Iterator[None]:
        """Send the block's messages to Pulumi, and abort the call if the block raises ProviderError.

        `inputs` are recorded after a partial failure.
        """
        has_status = False

        def show_status(text: str) -> None:
            nonlocal has_status
            has_status = True
            self._log(urn, True, text)

        try:
            with progress.receiving(show_status, partial(self._log, urn, False)):
                yield
            if has_status:  # Pulumi would keep the last status on the line of the finished resource.
                show_status("")
        except PartialFailure as failure:
            details = provider_pb2.ErrorResourceInitFailed(
                id=failure.id, properties=to_struct(failure.outputs), reasons=failure.reasons, inputs=inputs
            )
            status = status_pb2.Status(code=grpc.StatusCode.UNKNOWN.value[0], message=str(failure))
            status.details.add().Pack(details)
            context.set_trailing_metadata([("grpc-status-details-bin", status.SerializeToString())])
            context.abort(grpc.StatusCode.UNKNOWN, str(failure))
        except ProviderError as error:
            context.abort(grpc.StatusCode.UNKNOWN, str(error))

    def _log(self, urn: str, ephemeral: bool, text: str) -> None:
        request = engine_pb2.LogRequest(severity=engine_pb2.INFO, message=text, urn=urn, ephemeral=ephemeral)
        with contextlib.suppress(grpc.RpcError):  # A lost message must not fail a deployment.
            self._engine.Log(request)


def _config(struct: Any) -> Properties:
    return {key: value for key, value in from_struct(struct).items() if key not in _ENGINE_KEYS}


def _recorded(request: Any, outputs: Any) -> dict[str, Any]:
    """Return the arguments that describe the recorded resource."""
    return {
        "urn": request.urn,
        "id": request.id,
        "old_inputs": from_struct(request.old_inputs),
        "old_outputs": from_struct(outputs),
    }


def _check_response(result: CheckResult) -> Any:
    failures = [
        provider_pb2.CheckFailure(property=failure.property, reason=failure.reason)
        for failure in result.failures
    ]
    return provider_pb2.CheckResponse(inputs=to_struct(result.inputs), failures=failures)


def _diff_response(result: DiffResult) -> Any:
    detailed = {
        path: provider_pb2.PropertyDiff(
            kind=getattr(provider_pb2.PropertyDiff, item.kind.name), inputDiff=item.input_diff
        )
        for path, item in result.detailed.items()
    }
    return provider_pb2.DiffResponse(
        changes=provider_pb2.DiffResponse.DIFF_SOME
        if result.changes
        else provider_pb2.DiffResponse.DIFF_NONE,
        replaces=result.replaces,
        diffs=result.diffs,
        detailedDiff=detailed,
        hasDetailedDiff=bool(detailed),
    )
