"""Tests that the public imports and entry points of release 45d6c23 still work."""

import importlib
import importlib.util

import pytest

NAMES = {
    "components.access": "Access AccessArgs",
    "components.admission": "Admission AdmissionArgs",
    "components.amqp_program": "AmqpProgramArgs declare",
    "components.backing": "Backing BackingArgs",
    "components.broker": "Broker BrokerArgs",
    "components.bucket": "Bucket BucketArgs",
    "components.build": "BuildArgs BuildComponent",
    "components.capacity": "CAPACITIES COMPILER_CACHE Capacity Compute EXECUTOR QUEUE_PROXY",
    "components.certificates": "Certificates CertificatesArgs",
    "components.choices": """
        ALERTS ALLOW ALL_KINDS AWS CDEVENTS ECR EMBEDDED ENGINES ENVIRONMENTS EVENT_PATHS LOG_LEVELS NEVER OCI
        REFUSE REPAIRABLE_KINDS REUSES S3_COMPATIBLE SEVERITIES
    """,
    "components.consumer": "Consumer ConsumerArgs",
    "components.dead_letters": "DeadLetters DeadLettersArgs",
    "components.drift": "ALL KINDS",
    "components.emitted": "ALERTS AUDIT CDEVENTS EMITTED LIFECYCLE",
    "components.engines": "AUTOMATION_API EMBEDDED ENGINES",
    "components.external_secrets": "ExternalSecrets ExternalSecretsArgs",
    "components.function": "FunctionArgs FunctionComponent",
    "components.gitops": "Gitops GitopsArgs",
    "components.gate_rules": "InvalidRules Rule parse",
    "components.identity": "RIGHTS is_issuer rights_of",
    "components.knative": "Knative KnativeArgs",
    "components.manifests.cloud": "Cloud",
    "components.manifests.flux": "FluxResource",
    "components.manifests.gitops": "GitopsArgs",
    "components.manifests.iam": "Buckets Places Repositories",
    "components.manifests.network": "NetworkArgs",
    "components.manifests.observability.scope": "Scope",
    "components.manifests.rabbitmq": "RabbitmqArgs SIZES Size",
    "components.namespace": "PlatformNamespace PlatformNamespaceArgs",
    "components.network": "Network NetworkArgs",
    "components.observability": "Observability ObservabilityArgs",
    "components.platform": "Platform",
    "components.providers": "AWS ECR OCI REGISTRY_PROVIDERS S3_COMPATIBLE STORAGE_PROVIDERS",
    "components.quotas": "Quotas QuotasArgs",
    "components.rabbitmq": "Rabbitmq RabbitmqArgs",
    "components.registry": "Registry RegistryArgs",
    "components.repository": "Repository RepositoryArgs",
    "components.roles": "Roles RolesArgs",
    "components.service": "Service ServiceArgs",
    "components.settings": "EVENT_TYPES KEYS PlatformSettings REGISTRIES SettingsError",
    "components.settings.gates": "GateSettings",
    "components.settings.neighbours": "NeighbourSettings",
    "components.settings.secrets": "SecretsSettings",
    "components.storage": "Storage StorageArgs",
    "components.topology": "Topology TopologyArgs",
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
    "automation.adapters.automation_api": "AutomationApiEngine CliMissing",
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
def test_public_names_remain_importable(module: str) -> None:
    imported = importlib.import_module(module)

    assert [name for name in NAMES[module].split() if not hasattr(imported, name)] == []


@pytest.mark.parametrize("module", COMMANDS)
def test_entry_point_modules_still_exist(module: str) -> None:
    assert importlib.util.find_spec(module) is not None
