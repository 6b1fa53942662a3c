"""Tests that the public imports and entry points exist."""

import importlib
import importlib.util

import pytest

NAMES = {
    "engine": """
        ABSENT Backend BackendError Cancellation CheckpointRefused ConcurrentUpdateError DiffKind
        Engine EngineError FileBackend IncorrectPassphrase Options PreviewResult PropertyDiff
        ResourceRecord StackAlreadyExists StackMoved StackNotFound StackOutputs StackRef
        StackSummary StepRecord Unsupported UpdateCanceled UpdateFailed UpdateResult open_backend
    """,
    "engine.kubernetes": "KubernetesProvider KubernetesProviders provider_factory",
    "engine.aws": "AwsProvider AwsProviders provider_factory",
    "engine.provider": """
        Cancelable CheckFailure CheckResult CreateResult DiffKind DiffResult FindsCreated
        InvokeRefused OutcomeUnknown PartialFailure PropertyDiff Provider ProviderError ReadResult
        ResourceGone
    """,
    "engine.values": """
        Archive Asset ResourceReference Secret UNKNOWN Unknown contains_secret contains_unknown same
        secret unwrap
    """,
    "kn_lambda": """
        AccessDenied Client ClientError Deployment DeploymentFailed InvalidRequest InvocationFailed NotFound
        Pending PublishedEvent Unavailable
    """,
    "kn_lambda.pulumi": "Function FunctionArgs FunctionComponent Platform PlatformSettings Provider",
}
COMMANDS = (
    "engine.__main__",
    "local.__main__",
    "monitor.__main__",
    "service.__main__",
    "service.consumer",
    "service.dead_letters",
)


@pytest.mark.parametrize("module", NAMES)
def test_public_names_are_importable(module: str) -> None:
    imported = importlib.import_module(module)

    assert [name for name in NAMES[module].split() if not hasattr(imported, name)] == []


@pytest.mark.parametrize("module", COMMANDS)
def test_entry_point_modules_exist(module: str) -> None:
    assert importlib.util.find_spec(module) is not None
