"""Serves the test provider to the Pulumi CLI as a gRPC ResourceProvider.

It runs in the test process. A separate program would restart for each operation, which takes longer than the
operation.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent import futures
from contextlib import AbstractContextManager, contextmanager
from typing import Any, NoReturn

import grpc
import pytest
from google.protobuf import any_pb2, empty_pb2
from pulumi.runtime.proto import plugin_pb2, provider_pb2, provider_pb2_grpc, status_pb2

from engine.provider import CheckResult, DiffResult, PartialFailure, Properties, ProviderError
from engine.values import wire
from tests.contract.fake_cloud import FakeCloud
from tests.contract.provider import PACKAGE, TestbedProvider


class Servicer(provider_pb2_grpc.ResourceProviderServicer):
    """Translates between gRPC messages and provider calls."""

    def __init__(
        self, create_provider: Callable[[], Any], on_cancel: Callable[[], None] = lambda: None
    ) -> None:
        self._on_cancel = on_cancel
        self._providers = defaultdict[str, Any](create_provider)
        """By connection: the CLI has one for each provider that a program declares."""

    def _provider_for(self, context: Any) -> Any:
        return self._providers[context.peer()]

    def Attach(self, request, context):
        return empty_pb2.Empty()

    def Handshake(self, request, context):
        return provider_pb2.ProviderHandshakeResponse(accept_secrets=True, accept_resources=True)

    def GetPluginInfo(self, request, context):
        return plugin_pb2.PluginInfo(version="1.0.0")

    def CheckConfig(self, request, context):
        olds, news = wire.from_struct(request.olds), wire.from_struct(request.news)
        return _check_response(self._provider_for(context).check_config(request.urn, olds, news))

    def DiffConfig(self, request, context):
        olds, news = wire.from_struct(request.old_inputs), wire.from_struct(request.news)
        return _diff_response(self._provider_for(context).diff_config(request.urn, olds, news))

    def Configure(self, request, context):
        self._provider_for(context).configure(wire.from_struct(request.args))
        return provider_pb2.ConfigureResponse(acceptSecrets=True, supportsPreview=True, acceptResources=True)

    def Check(self, request, context):
        return _check_response(
            self._provider_for(context).check(
                urn=request.urn,
                olds=wire.from_struct(request.olds),
                news=wire.from_struct(request.news),
                random_seed=request.randomSeed,
            )
        )

    def Diff(self, request, context):
        return _diff_response(
            self._provider_for(context).diff(
                urn=request.urn,
                id=request.id,
                old_inputs=wire.from_struct(request.old_inputs),
                old_outputs=wire.from_struct(request.olds),
                news=wire.from_struct(request.news),
                ignore_changes=tuple(request.ignoreChanges),
            )
        )

    def Create(self, request, context):
        inputs = wire.from_struct(request.properties)
        created = _call_provider(
            context,
            lambda: self._provider_for(context).create(
                urn=request.urn, inputs=inputs, timeout=request.timeout or None, preview=request.preview
            ),
            inputs,
        )
        return provider_pb2.CreateResponse(id=created.id, properties=wire.to_struct(created.outputs))

    def Update(self, request, context):
        news = wire.from_struct(request.news)
        outputs = _call_provider(
            context,
            lambda: self._provider_for(context).update(
                urn=request.urn,
                id=request.id,
                old_inputs=wire.from_struct(request.old_inputs),
                old_outputs=wire.from_struct(request.olds),
                news=news,
                timeout=request.timeout or None,
                ignore_changes=tuple(request.ignoreChanges),
                preview=request.preview,
            ),
            news,
        )
        return provider_pb2.UpdateResponse(properties=wire.to_struct(outputs))

    def Delete(self, request, context):
        _call_provider(
            context,
            lambda: self._provider_for(context).delete(
                urn=request.urn,
                id=request.id,
                old_inputs=wire.from_struct(request.old_inputs),
                old_outputs=wire.from_struct(request.properties),
                timeout=request.timeout or None,
            ),
        )
        return empty_pb2.Empty()

    def Read(self, request, context):
        result = _call_provider(
            context,
            lambda: self._provider_for(context).read(
                urn=request.urn,
                id=request.id,
                inputs=wire.from_struct(request.inputs),
                outputs=wire.from_struct(request.properties),
                timeout=request.timeout or None,
            ),
        )
        if result.id is None:
            return provider_pb2.ReadResponse()
        return provider_pb2.ReadResponse(
            id=result.id, inputs=wire.to_struct(result.inputs), properties=wire.to_struct(result.outputs)
        )

    def Invoke(self, request, context):
        result = _call_provider(
            context,
            lambda: self._provider_for(context).invoke(request.tok, wire.from_struct(request.args)),
        )
        return provider_pb2.InvokeResponse(**{"return": wire.to_struct(result)})

    def Cancel(self, request, context):
        self._on_cancel()
        return empty_pb2.Empty()


def _check_response(result: CheckResult) -> provider_pb2.CheckResponse:
    failures = [provider_pb2.CheckFailure(property=f.property, reason=f.reason) for f in result.failures]
    return provider_pb2.CheckResponse(inputs=wire.to_struct(result.inputs), failures=failures)


def _diff_response(result: DiffResult) -> provider_pb2.DiffResponse:
    changes = {None: "DIFF_UNKNOWN", True: "DIFF_SOME", False: "DIFF_NONE"}[result.changes]
    return provider_pb2.DiffResponse(
        changes=changes,
        replaces=result.replaces,
        diffs=result.diffs,
        deleteBeforeReplace=result.delete_before_replace,
        hasDetailedDiff=bool(result.detailed),
        detailedDiff={
            key: provider_pb2.PropertyDiff(
                kind=diff.kind.upper().replace("-", "_"), inputDiff=diff.input_diff
            )
            for key, diff in result.detailed.items()
        },
    )


def _call_provider(context: Any, call: Callable[[], Any], inputs: Properties | None = None) -> Any:
    """Make the call, and report its error as Pulumi providers do."""
    try:
        return call()
    except PartialFailure as error:
        _abort_with_partial_failure(context, error, inputs or {})
    except (ProviderError, TimeoutError) as error:
        context.abort(grpc.StatusCode.UNKNOWN, str(error))


def _abort_with_partial_failure(context: Any, error: PartialFailure, inputs: Properties) -> NoReturn:
    detail = any_pb2.Any()
    detail.Pack(
        provider_pb2.ErrorResourceInitFailed(
            id=error.id,
            properties=wire.to_struct(error.outputs),
            reasons=error.reasons,
            inputs=wire.to_struct(inputs),
        )
    )
    code = grpc.StatusCode.UNKNOWN
    status = status_pb2.Status(code=code.value[0], message=str(error), details=[detail])
    context.set_trailing_metadata((("grpc-status-details-bin", status.SerializeToString()),))
    context.abort(code, str(error))


def serving(world: FakeCloud) -> AbstractContextManager[None]:
    """Serve the provider of a fake cloud."""
    return serve_plugin(PACKAGE, Servicer(lambda: TestbedProvider(world), world.note_cancel))


@contextmanager
def serve_plugin(package: str, servicer: Servicer) -> Iterator[None]:
    """Make each CLI started in this context use this provider and no other."""
    server = grpc.server(futures.ThreadPoolExecutor(max_workers=32))
    provider_pb2_grpc.add_ResourceProviderServicer_to_server(servicer, server)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PULUMI_DEBUG_PROVIDERS", f"{package}:{port}")
        patch.setenv("PULUMI_DISABLE_AUTOMATIC_PLUGIN_ACQUISITION", "true")
        yield
    server.stop(None)
