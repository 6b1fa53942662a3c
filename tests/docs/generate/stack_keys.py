"""Generate the stack configuration reference from the declarations and docstrings in components/settings."""

import ast
import inspect
import itertools
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

from components.manifests.flux import FluxResource
from components.naming import ENVIRONMENTS
from components.platform import Platform
from components.settings import values
from components.settings.environment_defaults import CAPACITIES
from components.settings.stack_configuration import GROUPS, KEYS, Key, PlatformSettings

PAGE: Path = Path(__file__).parents[3] / "docs" / "reference" / "stack-keys.md"

INTRODUCTION = """\
# Stack configuration reference

<!-- Generated from components/settings by tests/docs/generate/stack_keys.py. Do not edit. -->

An environment is a Pulumi stack, configured in `stacks/Pulumi.<stack>.yaml`. This page lists every key
and output of that stack. To set a key, run:

```sh
pulumi config set --stack dev KEY VALUE
```

- Only `environment` is always required. ECR also requires `awsEksCluster` or `awsAccountId`, and your own
  S3-compatible storage `storageExpiry`.
- Add `--secret` for keys of the type *secret*.
- In the YAML file, keys have the prefix `knative-lambda:`.
- Write a list as comma-separated values or as a YAML list.
- All configuration errors are reported together, before anything is changed.
- `{env}` stands for the value of `environment`.
- Key names use *third party* for a tenant, *calls* for invocations and *service* for the control plane.

The [installation guide](../get-started/install-with-pulumi.md) shows the keys that most environments set.
"""

PROVIDER_KEYS = """\
## Kubernetes and AWS provider keys

These keys configure the Pulumi providers. They do not have the prefix `knative-lambda:`.

| Key | Type | Default | Description |
|---|---|---|---|
| `kubernetes:kubeconfig` | string | `KUBECONFIG`, then `~/.kube/config`, then the pod's service account \
| Kubeconfig of the target cluster. |
| `kubernetes:context` | string | the current context | Context in the kubeconfig. |
| `aws:region` | AWS region | none | Used as `awsRegion` if that key is not set. |
| `aws:profile` | string | none | AWS profile that provides the credentials. |
| `aws:allowedAccountIds` | JSON list | any account | AWS accounts that the stack may modify. |
| `aws:defaultTags` | JSON object | none | Tags for all AWS resources. |
| `aws:endpoints` | JSON list | AWS's endpoints | Custom endpoints of AWS services. |

The [engine's README](../../engine/README.md) describes the AWS provider's other keys.
"""


@dataclass(frozen=True)
class Section:
    """A heading, a regular expression for the start of its keys' names, and the text around its table."""

    title: str
    keys: str
    before: str = ""
    after: str = ""


SECTIONS = (
    Section("Environment", "environment|namespace|engine"),
    Section("Installation", "installer|imageMirror|waitForReady"),
    Section(
        "Operators", "operators", "See [Operators](../operations/operators.md) for upgrades and removal."
    ),
    Section(
        "In-cluster registry and object storage",
        "stores",
        "See [In-cluster registry and storage](../operations/stores.md) for their limits.",
    ),
    Section(
        "Network and admission policies",
        "allowedRegistries|mesh|apiServer|notifi|(serving|ingress|monitoring)Namespace",
        "See [Networking](../operations/networking.md) and [Security](../operations/security.md) for the\n"
        "policies that these keys configure.",
    ),
    Section(
        "Tenants",
        "tenant",
        "See [Tenants](../operations/tenants.md) and the [security model](../operations/security.md).",
    ),
    Section(
        "Events and dead letters",
        "eventing|consumer|subscriber|broker|emits|sink|scheduler|outcome|deadLetter",
        "See [Event types](event-types.md) for the events that the platform receives and publishes.",
    ),
    Section(
        "Approval gates and drift detection",
        "gate|drift",
        "See [Approvals](../guides/approvals.md) for examples.",
    ),
    Section(
        "Cold starts",
        "function(KeepWarm|Limits|SafeToEvict|Tmp)",
        "See [Reduce cold starts](../operations/cold-starts.md) for their cost and their limits.",
    ),
    Section("Functions", "function(Architecture|Image|Queue|Own|Connections|Https|Roles|Shared)"),
    Section("Public functions", "function(ClientAddress|Domain|LongHosts|Public)"),
    Section("Canary rollouts and automatic rollback", "function(Rollout|Prometheus)"),
    Section("Invocation history and function logs", "function(Calls|Loki)"),
    Section("Function Jobs", "function(ThirdParty)?Job"),
    Section(
        "Builds",
        "build(?!Role)",
        "See [Builds](builds.md) for private packages and code-only builds.",
    ),
    Section("Vulnerability scans", "scan"),
    Section(
        "AWS account and IAM roles",
        "aws|(build|service)Role",
        "Deploying to AWS requires the AWS SDK. Install it with `make aws`. For credentials, endpoints and\n"
        "tags, see the [provider keys](#kubernetes-and-aws-provider-keys). A bucket, repository or role\n"
        "keeps its name unless a key sets a new one.",
        "Of the stacks with the same `environment`, account and region, only one can set `registryUpstream`.",
    ),
    Section(
        "Object storage",
        "storage",
        "On S3, the stack creates the buckets. They are private, encrypted, versioned and accessible only\n"
        "over TLS. On S3-compatible storage, create the buckets yourself, and see\n"
        "[S3-compatible storage](../operations/storage.md).",
    ),
    Section(
        "Container registry",
        "registry",
        "On ECR, the stack creates the repositories and enables scan on push. On other registries, create\n"
        "the repositories yourself, unless the registry creates them on the first push.",
    ),
    Section(
        "Control plane",
        "service(Image|Priority|Replicas|Max|Requests|Limits|Log|Passphrase|Console|Host|Source)",
        "The control plane is the Deployment `knative-lambda-builder`. In `local`, it is a process.",
    ),
    Section(
        "Authentication, signatures and single sign-on",
        "service(Api|Sign|Attestation|Webhook)|identity",
        "See [Authentication](../operations/authentication.md) for tokens, permissions, signatures and\n"
        "single sign-on.",
    ),
    Section(
        "RabbitMQ",
        "rabbitmq",
        "The RabbitMQ operators must be installed in the cluster, or listed in `operators`.",
        "With `rabbitmqManaged: false`, the existing RabbitmqCluster must meet these requirements:\n\n"
        "- It serves only this environment.\n"
        "- It has the annotation `rabbitmq.com/topology-allowed-namespaces: knative-lambda-{env}`.\n"
        "- It sets `consumer_timeout = 259200000`. Otherwise, events that are queued for a slow function\n"
        "  can be processed twice.\n"
        "- If `tlsEnabled` is true, it sets `spec.tls.caSecretName: {cluster}-tls`. RabbitMQ 4 also needs\n"
        "  `ssl_options.fail_if_no_peer_cert = false`.",
    ),
    Section("TLS certificates", "tls", "The cluster needs cert-manager, which `operators` can install."),
    Section("Knative", "knative", "The cluster needs the Knative Operator, which `operators` can install."),
    Section(
        "External secrets",
        "secrets",
        after="The store must contain the following entries under `secretsPrefix`:\n\n"
        "| Value in `secretsStored` | Entries | Properties |\n"
        "|---|---|---|\n"
        "| `storage` | `storage` | `access-key-id`, `secret-access-key` |\n"
        "| `state` | `state` | `passphrase` |\n"
        "| `registry` | `registry-pull`, `registry-push` | `.dockerconfigjson` |\n"
        "| `rabbitmq` | `rabbitmq/{user}` for each user | `username`, `password` |\n\n"
        "The RabbitMQ users are `knative-lambda-dead-letters`, `notifi-publisher` and\n"
        "`knative-lambda-source`. With `eventingDelivery: amqp`, `knative-lambda-consumer` replaces\n"
        "`knative-lambda-source`. The credentials of `knative-lambda-source` may contain only letters,\n"
        "digits and `-._~`. `up` waits two minutes for the entries of the RabbitMQ users.",
    ),
    Section(
        "Quotas",
        "quota",
        "These keys set the functions' share of the namespace quota. The stack adds capacity for all\n"
        "concurrent builds and for the platform's own pods. If `functionDomain` is set, it also adds\n"
        "capacity for 10 cert-manager HTTP-01 solver pods and their NodePorts. `local` has no quota.",
    ),
    Section(
        "GitOps",
        "gitops",
        "These keys have no effect unless `gitopsEnabled` is true. See [GitOps](../operations/gitops.md).",
    ),
    Section(
        "Observability",
        "observability",
        "Monitors and alert rules require prometheus-operator. [Connect Grafana](../operations/grafana.md)\n"
        "shows how to install it, together with Prometheus and Grafana, in one command.",
    ),
)

TYPES_BY_PARSER: Mapping[object, str] = {
    None: "secret",
    values.account_id: "12 digits, in quotes",
    values.bucket: "bucket name",
    values.cidr: "CIDR range",
    values.flag: "boolean",
    values.https_url: "HTTPS URL",
    values.image: "image reference",
    values.kms_key_arn: "KMS key ARN",
    values.label: "Kubernetes name",
    values.oidc_provider_arn: "OIDC provider ARN",
    values.origins: "list of host names, or `*`",
    values.percents: "list of increasing percentages, 1 to 99",
    values.region: "AWS region",
    values.registries: "list of `host[:port][/prefix]`",
    values.registry_host: "`host[:port]`",
    values.registry_prefix: "`host[:port][/prefix]`",
    values.repository: "repository name",
    values.role_arn: "IAM role ARN",
    values.secret_arn: "secret ARN",
    values.sources: "list of event sources",
    values.storage_region: "string",
    values.tenant: "string",
    values.text: "string",
    values.url: "HTTP(S) URL",
}


def render() -> str:
    """Return the page as Markdown."""
    blocks = [INTRODUCTION]
    for section in SECTIONS:
        rows = [format_key(name, key) for name, key in KEYS.items() if re.match(section.keys, name)]
        table = format_table(("Key", "Type", "Default", "Description"), rows)
        blocks += [f"## {section.title}", section.before, table, section.after]
    outputs = {name: read_docstrings(Platform)[name] for name in Platform.__annotations__}
    outputs["engine"] = "Value of the `engine` key."
    blocks += [
        PROVIDER_KEYS,
        "## Stack outputs",
        "Read an output with `pulumi stack output NAME`. Add `--show-secrets` for secret ones.",
        format_table(("Output", "Description"), ((f"`{name}`", text) for name, text in outputs.items())),
    ]
    return "\n\n".join(block.strip() for block in blocks if block) + "\n"


def format_key(name: str, key: Key) -> tuple[str, str, str, str]:
    """Return a key's table row. `Type:` and `Default:` in its docstring override the derived values."""
    docstring = read_docstrings(GROUPS.get(key.group, PlatformSettings))[key.field]
    description, *labelled = re.split(r"\n\s*(Type|Default): ", docstring)
    overrides = {
        label: text.strip().removesuffix(".")
        for label, text in zip(labelled[::2], labelled[1::2], strict=True)
    }
    return (
        f"`{name}`",
        overrides.get("Type") or describe_type(key),
        overrides.get("Default") or describe_default(key),
        description,
    )


@cache
def read_docstrings(cls: type) -> Mapping[str, str]:
    """Return the docstrings of a class's attributes, which Python does not retain at run time."""
    (definition,) = ast.parse(inspect.getsource(cls)).body
    assert isinstance(definition, ast.ClassDef)
    return {
        ast.unparse(attribute.target): ast.literal_eval(following.value)
        for attribute, following in itertools.pairwise(definition.body)
        if isinstance(attribute, ast.AnnAssign) and isinstance(following, ast.Expr)
    }


def describe_type(key: Key) -> str:
    """Return the type of the values that a key's parser accepts."""
    parser = key.setting.read
    if isinstance(parser, values.within):
        return f"integer, {parser.least} to {parser.most}"
    if isinstance(parser, values.choice | values.choices):
        prefix = "one of" if isinstance(parser, values.choice) else "list of"
        return f"{prefix} {format_value(parser.allowed)}"
    return TYPES_BY_PARSER[parser]


def describe_default(key: Key) -> str:
    """Return a key's default, by environment if it differs between them."""
    defaults = {
        environment: format_value(value)
        for environment in ENVIRONMENTS
        if (value := resolve_default(key, environment)) is not None
    }
    patterns = {re.sub(rf"\b{environment}\b", "{env}", text) for environment, text in defaults.items()}
    if len(patterns) <= 1:
        return next(iter(patterns), "none")
    return "; ".join(
        f"{', '.join(environment for environment in defaults if defaults[environment] == text)}: {text}"
        for text in dict.fromkeys(defaults.values())
    )


def resolve_default(key: Key, environment: str) -> Any:
    """Return the value that applies if the key is not set, or None if there is none."""
    settings = PlatformSettings.parse({"environment": environment, "awsAccountId": "123456789012"})
    value = getattr(getattr(settings, key.group) if key.group else settings, key.field)
    capacity = CAPACITIES.get(environment)
    if capacity and key.group == "quota":
        return getattr(capacity, key.field)
    if capacity and key.group == "service":
        return {
            "replicas": capacity.service_min_pods,
            "max_replicas": capacity.service_pods,
            "requests_millicores": capacity.service.cpu_requests,
            "requests_mib": capacity.service.memory_requests,
            "limits_millicores": capacity.service.cpu_limits,
            "limits_mib": capacity.service.memory_limits,
        }.get(key.field, value)
    return value


def format_value(value: Any) -> str:
    """Return a value in the form in which users write it."""
    if value in ("", ()):
        return "none"
    if isinstance(value, tuple):
        return ", ".join(format_value("=".join(item) if isinstance(item, tuple) else item) for item in value)
    if isinstance(value, FluxResource):
        return f"`{value.kind}/{value.name}`"
    if isinstance(value, bool):
        return f"`{str(value).lower()}`"
    text, _, digest = str(value).partition("@sha256:")
    return f"`{text}`, pinned by digest" if digest else f"`{text}`"


def format_table(headers: tuple[str, ...], rows: Iterable[tuple[str, ...]]) -> str:
    """Return a Markdown table. Line breaks in cells become spaces."""
    header, *body = (f"| {' | '.join(' '.join(cell.split()) for cell in row)} |" for row in (headers, *rows))
    return "\n".join((header, "|---" * len(headers) + "|", *body))
