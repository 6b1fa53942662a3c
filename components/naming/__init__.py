"""Pure functions that derive the names of all objects.

Every ID maps to a name within the length limit. A function's name contains its IDs if they fit. If two pairs
of IDs could produce the same string, the name ends with eight hex digits of the SHA-256 of the original IDs.
That is the case if IDs were sanitised or truncated, if the tenant ID contains a hyphen, or if the string
looks as if it had a hash.

Eight digits are few enough to search for a collision, so such a name belongs to its first user. Another
function gets its `fallback_name` (`automation/function_stacks/names.py`), and a Secret is denied to a second
user (`automation/secrets/secret_owners.py`).
"""

import base64
import hashlib
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Final

from components.naming import stages

ENVIRONMENTS: Final = ("local", "dev", "stg", "prd")

FUNCTION: Final = "lambda-"
"""The prefix of function names."""
_SHARED_SECRET: Final = "shared.secrets"  # noqa: S105 - the end of a name
SECRET_PREFIX: Final = "function-"  # noqa: S105 - of a name
"""Prefix of Secrets for functions. It keeps events from using the platform's own Secrets."""
MAX_LABEL: Final = 63
"""Maximum length of a DNS-1123 label and of a label value, in characters."""

MAX_FUNCTION_NAME: Final = 50
"""Maximum length of a function's name. The name of its revision, `{name}-00001`, must be a label as well."""

MAX_CERTIFICATE_HOST: Final = 63
"""Maximum length of a host for which Knative requests a certificate. The host is its common name."""
_HOST_HASH_DIGITS: Final = 12
_FALLBACK_HASH_DIGITS: Final = 16
_HASH_SEPARATOR: Final = "--"
"""Precedes a long hash. `sanitize` never returns it, so no ID can imitate such a name."""

OWN_FIRST: Final = "own-first"
"""Source location mode: try the tenant's location, `own_source_prefix`, then `source_prefix`."""
OWN: Final = "own"
"""Source location mode: code is read only from the tenant's location."""
SOURCE_PLACES: Final = (OWN_FIRST, OWN)

_BUCKET: Final = re.compile(r"[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]")
_IP_ADDRESS: Final = re.compile(r"\d+\.\d+\.\d+\.\d+")
_PATH_PART: Final = r"[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*"
_IMAGE: Final = re.compile(
    r"(?:(?=[^/]*[.:]|localhost/)[A-Za-z0-9](?:[A-Za-z0-9.-]*[A-Za-z0-9])?(?::[0-9]{1,5})?/)?"  # registry
    rf"{_PATH_PART}(?:/{_PATH_PART})*"
    r"(?::[A-Za-z0-9_][A-Za-z0-9_.-]{0,127})?(?:@sha256:[0-9a-f]{64})?"
)
_MAX_IMAGE_LENGTH: Final = 512
_CONTEXT_FILE: Final = "context.tar.gz"
_HASH_DIGITS: Final = 8
_JOB_HASH_DIGITS: Final = 16
"""Length of the hash in a build Job's name. Senders choose event IDs, so they could match a shorter one."""
_TENANT_HASH_DIGITS: Final = 24
_MAX_TENANT_PART_LENGTH: Final = 16
_MAX_PARSER_PART_LENGTH: Final = 15
_DEPLOYMENT: Final = "-deployment"
_MAX_GENERATE_NAME_PREFIX: Final = 58
_LABEL_VALUE: Final = re.compile(r"[A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?")
_LOOKS_HASHED: Final = re.compile(rf"-[0-9a-f]{{{_HASH_DIGITS}}}$")
_RESERVED_SUFFIX: Final = re.compile(r"-(\d{5}(-private|-deployment)?|dlx)$")
_HASHED_SECRET_PREFIX: Final = re.compile(rf"\.[0-9a-f]{{{_HASH_DIGITS}}}-$")
_INVALID_CHARACTERS: Final = re.compile(r"[^a-z0-9]+")

CONTEXTS: Final = "build-context/"
BUILDS: Final = "builds/"
LOGS: Final = "logs/"
HELD_EVENTS: Final = "runs/held/"
EXPIRING: Final = (CONTEXTS, BUILDS, "runs/", LOGS)
"""Prefixes that expire in the context bucket: contexts, builds, failed invocations and function logs."""
EVENT_DATA: Final = "event-data/"
"""Prefix of the data of large shared events in the context bucket. It expires later than those."""

CONTEXT_TENANT_POSITION: Final = 2
"""The position of the tenant ID among the segments of a `context_folder`."""
CONTEXT_SIZES: Final = f"{CONTEXTS}_sizes/"
"""Prefix of the empty objects that index uploads and contexts by tenant. No function has this name."""

DURABLE_RUNS: Final = "durable/"
"""Prefix of durable runs, in the bucket of functions' stacks."""
CONDITION_TESTS: Final = f"{DURABLE_RUNS}conditions/"
"""Prefix of the temporary objects that test the storage's conditional writes."""
HEARTBEATS: Final = f"{DURABLE_RUNS}replicas/"
"""Prefix of the replicas' heartbeats. A replica that is killed leaves its own."""
RETAINED_BUILDS: Final = "retained-builds/"
"""Prefix of the copies of retained revisions' build documents, in the bucket of functions' stacks."""
WRITE_MARKER: Final = "write-marker"
"""Key of the object that tells idle replicas to list again, in the bucket of functions' stacks."""
NAME_CLAIMS: Final = "names/"
"""Prefix of the objects that record the owners of names, in the bucket of functions' stacks."""
SECRET_INDEX: Final = "secret-index/"  # noqa: S105 - a folder
"""Prefix of the empty objects that count tenants' Secrets, in the bucket of functions' stacks."""
SECRET_CHANGES: Final = "secret-changes/"  # noqa: S105 - a folder
"""Prefix of the empty objects that mark open changes of secrets, in the bucket of functions' stacks."""
AUDIT_EVENTS: Final = "audit-events/"
"""Prefix of the audit events that are not sent yet, in the bucket of functions' stacks."""
ALERTS: Final = "alerts"
"""Key of the list of firing alerts, in the bucket of functions' stacks."""
DELAYED_EVENTS: Final = "delayed-events/"
"""Prefix of the returned events that wait for their tenant's quota, in the bucket of functions' stacks."""
WAITING_OUTCOMES: Final = "waiting-outcomes/"
"""Prefix of the callbacks that wait for a retry, in the bucket of functions' stacks."""
TENANTS: Final = "tenants"
"""Key of the records of tenants, in the bucket of functions' stacks."""
OWN_SOURCES: Final = "third-party/"
"""Prefix of the tenants' own code in the source bucket."""
USAGE: Final = "usage/"
"""Prefix of the hourly usage of tenants, in the bucket of functions' stacks."""
TEMPORARY_STAGES: Final = "temporary-stages/"
"""Prefix of the empty objects that record when stages expire, in the bucket of functions' stacks."""
DELETED_SECRETS: Final = "deletions/secrets/"
"""Prefix of the proofs that a deletion may delete secrets. No restore writes them."""
REPLACED_FUNCTIONS: Final = "deletions/replaced/"
"""Prefix of the markers of functions whose deleted predecessors still have data."""
FORM_RESULTS: Final = "runs/console/"
"""The results of the console's forms. They can contain credentials, so backups omit them."""

QUEUES: Final = (
    ALERTS,
    AUDIT_EVENTS,
    DELAYED_EVENTS,
    DELETED_SECRETS,
    DURABLE_RUNS,
    REPLACED_FUNCTIONS,
    SECRET_CHANGES,
    TEMPORARY_STAGES,
    WAITING_OUTCOMES,
    WRITE_MARKER,
)
"""Prefixes of pending work in the bucket of functions' stacks. No recovery needs their old versions."""
LONG_TERM: Final = (*QUEUES, NAME_CLAIMS, RETAINED_BUILDS, SECRET_INDEX, TENANTS, USAGE)
"""Prefixes of the objects that are stored in the bucket of functions' stacks."""

BUCKET_ALLOWED: Final = (
    "3 to 63 lower-case letters, digits, '.' and '-', starting and ending with a letter or digit, "
    "without '..', and not an IP address"
)
IMAGE_ALLOWED: Final = (
    "an image reference of at most 512 characters such as registry/repository:tag or "
    "registry/repository@sha256:<64 hex digits>"
)


def is_label_value(text: str) -> bool:
    """Return whether a string is a Kubernetes label value of 1 to 63 characters."""
    return _LABEL_VALUE.fullmatch(text) is not None


def is_bucket(name: str) -> bool:
    """Return whether a string is a valid S3 bucket name."""
    return bool(_BUCKET.fullmatch(name)) and ".." not in name and not _IP_ADDRESS.fullmatch(name)


def is_image(reference: str) -> bool:
    """Return whether a string is an image reference of at most 512 characters."""
    return len(reference) <= _MAX_IMAGE_LENGTH and _IMAGE.fullmatch(reference) is not None


def digest(*parts: str, digits: int = _HASH_DIGITS) -> str:
    """Return hex digits of a hash over several strings, including their boundaries."""
    framed = b"".join(
        len(raw).to_bytes(8) + raw for raw in (part.encode("utf-8", "surrogatepass") for part in parts)
    )
    return hashlib.sha256(framed).hexdigest()[:digits]


def _base32_hash(text: str, digits: int) -> str:
    hashed = hashlib.sha256(text.encode("utf-8", "surrogatepass")).digest()
    return base64.b32encode(hashed).decode().lower()[:digits]


def sanitize(text: str, limit: int) -> str:
    """Replace all but lower-case letters, digits and inner hyphens.

    The result is not empty and has at most `limit` characters.
    """
    return _INVALID_CHARACTERS.sub("-", text.lower()).strip("-")[:limit].strip("-") or "x"


def _function_part(third_party_id: str, parser_id: str, limit: int) -> str:
    """Return `{tenant}-{function}`, with a hash unless the string is unambiguous."""
    plain = f"{third_party_id}-{parser_id}"
    unambiguous = "-" not in third_party_id and not _LOOKS_HASHED.search(plain)
    if unambiguous and len(plain) <= limit and sanitize(plain, limit) == plain:
        return plain
    tenant, parser = (
        sanitize(third_party_id, _MAX_TENANT_PART_LENGTH),
        sanitize(parser_id, _MAX_PARSER_PART_LENGTH),
    )
    return f"{tenant}-{parser}-{digest(third_party_id, parser_id)}"


def function_name(third_party_id: str, parser_id: str) -> str:
    """Return the default name of a function's objects, a DNS-1123 label of at most 50 characters."""
    return FUNCTION + _function_part(third_party_id, parser_id, MAX_FUNCTION_NAME - len(FUNCTION))


def fallback_name(third_party_id: str, parser_id: str) -> str:
    """Return the name of a function that cannot have its default name. Its hash has 80 bits."""
    suffix = _HASH_SEPARATOR + _base32_hash(f"{third_party_id}/{parser_id}", _FALLBACK_HASH_DIGITS)
    ids = f"{sanitize(third_party_id, _MAX_TENANT_PART_LENGTH)}-{sanitize(parser_id, MAX_LABEL)}"
    return FUNCTION + sanitize(ids, MAX_FUNCTION_NAME - len(FUNCTION + suffix)) + suffix


def is_fallback_name(name: str) -> bool:
    """Return whether the name of a function is a `fallback_name`."""
    return _HASH_SEPARATOR in name


def is_function_name(name: str) -> bool:
    """Return whether a string has the form of a function's default name or fallback name."""
    label = name.replace(_HASH_SEPARATOR, "-", 1)
    return name.startswith(FUNCTION) and label == sanitize(label, MAX_FUNCTION_NAME)


def has_short_hash(name: str) -> bool:
    """Return whether other IDs can result in this name of a function or Secret, or this Secret prefix."""
    return bool(_LOOKS_HASHED.search(name) or _HASHED_SECRET_PREFIX.search(name))


def reserved_for(name: str) -> str:
    """Return the function name from which Knative would derive this name, or an empty string.

    A revision is `{name}-00001`, and adds `-private` and `-deployment` to that. A Trigger has the Deployments
    `{name}-dispatcher` and `{name}-dlx-dispatcher`. A tag precedes the name, so it is never a function's.
    """
    suffix = _RESERVED_SUFFIX.search(name)
    return name[: suffix.start()] if suffix else ""


def public_host(function: str, domain: str, *, shorten: bool = False) -> str:
    """Return the public host of the function with this name.

    `shorten` applies to a host above MAX_CERTIFICATE_HOST, if the domain leaves room for a hash. The hash has
    60 bits and follows two hyphens, which a function name has only before a longer hash. So a tenant cannot
    pick a name that results in the host of another function.
    """
    label, max_length = function.removeprefix(FUNCTION), MAX_CERTIFICATE_HOST - len(f".{domain}")
    if not shorten or len(label) <= max_length or max_length < _HOST_HASH_DIGITS:
        return f"{label}.{domain}"
    hashed = _base32_hash(label, _HOST_HASH_DIGITS)
    prefix = label[: max(0, max_length - len(f"--{hashed}"))].rstrip("-")
    # Hyphens at the third and fourth position are reserved for internationalized names (RFC 5890, 2.3.1).
    return f"{prefix}--{hashed}.{domain}" if len(prefix) > len("xn") else f"{hashed}.{domain}"


def revision_pods(revision: str) -> str:
    """Return the name prefix of a revision's pods.

    Knative hashes a name that is too long for its Deployment (`kmeta.ChildName`), and Kubernetes truncates
    the prefix of generated names.
    """
    max_length = MAX_LABEL - len(_DEPLOYMENT)
    if len(revision) > max_length:
        hashed = hashlib.md5(revision.encode(), usedforsecurity=False).hexdigest()
        revision = revision[: max_length - len(hashed)] + hashed
    return f"{revision}{_DEPLOYMENT}-"[:_MAX_GENERATE_NAME_PREFIX]


def stack_name(third_party_id: str, parser_id: str) -> str:
    """Return the default name of a function's stack, which differs from its own only in the prefix."""
    return stack_of(function_name(third_party_id, parser_id))


def stack_of(function: str) -> str:
    """Return the name of the stack of a function with this name."""
    return "fn-" + function.removeprefix(FUNCTION)


def function_of(stack: str) -> str:
    """Return the name of a stack's function. `stack_of` is the inverse."""
    return FUNCTION + stack.removeprefix("fn-")


def stack_prefix(third_party_id: str) -> str:
    """Return the name prefix of a tenant's stacks.

    Other tenants' stacks may have it too. An empty ID matches all stacks. A scope may name production.
    """
    tenant_id = stages.join_tenant(*stages.split_tenant(third_party_id))
    return "fn-" + (sanitize(tenant_id, _MAX_TENANT_PART_LENGTH) if tenant_id else "")


def secret_prefix(third_party_id: str) -> str:
    """Return the name prefix of a tenant's Secrets.

    It is `function-{tenant}-`. Characters other than lower-case letters and digits are removed from the ID,
    and a dot and a hash are then appended. With hyphens, `a` could read the Secrets of `a-b`. A stage has a
    long hash, because tenants choose the names of their stages and could search for a collision.
    """
    alphanumeric = sanitize(third_party_id, MAX_LABEL).replace("-", "")
    if stages.stage_of(third_party_id):
        return f"{SECRET_PREFIX}{alphanumeric}.{tenant_hash(third_party_id)}-"
    part = alphanumeric if alphanumeric == third_party_id else f"{alphanumeric}.{digest(third_party_id)}"
    return f"{SECRET_PREFIX}{part}-"


def function_secret(third_party_id: str, parser_id: str) -> str:
    """Return the name of a function's own Secret, which its tenant may use."""
    part = sanitize(parser_id, MAX_LABEL)
    unambiguous = part == parser_id and not _LOOKS_HASHED.search(parser_id)
    return secret_prefix(third_party_id) + (part if unambiguous else f"{part}-{digest(parser_id)}")


def shared_secret(third_party_id: str) -> str:
    """Return the name of the Secret that a tenant's functions share.

    It cannot be a function's own Secret, whose name has no dot after the prefix.
    """
    return secret_prefix(third_party_id) + _SHARED_SECRET


def is_shared_secret(name: str) -> bool:
    """Return whether a Secret that a function references is the one that its tenant's functions share."""
    return name.endswith(f"-{_SHARED_SECRET}")


def job_prefix(third_party_id: str) -> str:
    """Return the name prefix of a tenant's build Jobs. Other tenants' Jobs may have it too."""
    return f"kaniko-build-{sanitize(third_party_id, _MAX_TENANT_PART_LENGTH)}"


def job_name(third_party_id: str, parser_id: str, *build: str) -> str:
    """Return the name of a build's Job, at most 63 characters. `build` makes it unique."""
    hashed = digest(third_party_id, parser_id, *build, digits=_JOB_HASH_DIGITS)
    return f"{job_prefix(third_party_id)}-{sanitize(parser_id, _MAX_PARSER_PART_LENGTH)}-{hashed}"


def image_repository(registry: str, repository: str) -> str:
    """Return the repository of functions' images, without a tag."""
    return f"{registry}/{repository}"


def tenant_hash(third_party_id: str) -> str:
    """Return a hash of a tenant's ID. Unlike `digest`, it is too long for anyone to find a collision."""
    return hashlib.sha256(third_party_id.encode()).hexdigest()[:_TENANT_HASH_DIGITS]


def image_uri(
    registry: str,
    repository: str,
    third_party_id: str,
    function: str,
    content_hash: str,
    *,
    isolated: bool = False,
) -> str:
    """Return the image reference of a build, tagged with the function's name and the hash of its content.

    `isolated` adds the tenant's hash. Without it, a rebuild of `acme/x-y` can get a tag of `acme-x/y`.
    """
    tenant = f"_{tenant_hash(third_party_id)}" if isolated else ""
    tag = f"{function.removeprefix(FUNCTION)}{tenant}-{content_hash[:_HASH_DIGITS]}"
    return f"{image_repository(registry, repository)}:{tag}"


def select_image_tags(tags: Iterable[str], tenants: Iterable[str]) -> set[str]:
    """Return the tags that have the hash of one of these tenants, or of one of its stages.

    A stage's name is read from the start of the tag, so one that the function's name shortens is not found.
    """
    by_prefix = defaultdict[str, set[str]](set)
    for tenant in tenants:
        for limit in (_MAX_TENANT_PART_LENGTH, MAX_LABEL):
            by_prefix[sanitize(tenant, limit)].add(tenant)

    def list_hashes(name: str) -> Iterator[str]:
        words = name.split("-")
        for count in range(1, len(words)):
            for tenant in by_prefix.get("-".join(words[:count]), ()):
                for end in range(count, len(words)):
                    yield tenant_hash(stages.join_tenant(tenant, "-".join(words[count:end])))

    pattern = f"([a-z0-9-]+)_([0-9a-f]+)(?:-[0-9a-f]{{{_HASH_DIGITS}}})+"
    matches = filter(None, map(re.compile(pattern).fullmatch, tags))
    return {match[0] for match in matches if match[2] in list_hashes(match[1])}


def is_own_image(tag: str, function: str) -> bool:
    """Return whether an image tag belongs to the builds of the function with this name.

    A digest does not identify the function. The content hash may be followed by the hash of the event that
    rebuilt the image.
    """
    prefix = re.escape(function.removeprefix(FUNCTION))
    return re.fullmatch(f"{prefix}(-[0-9a-f]{{{_HASH_DIGITS}}}){{1,2}}", tag) is not None


def context_key(third_party_id: str, parser_id: str, content_hash: str) -> str:
    """Return the key of a build context. It depends on the content only."""
    return f"{context_folder(third_party_id, parser_id)}{content_hash}/{_CONTEXT_FILE}"


def is_context_key(key: str) -> bool:
    """Return whether a key in a function's folder of contexts is a build context, and not uploaded code."""
    return key.endswith(f"/{_CONTEXT_FILE}")


def context_folder(third_party_id: str, parser_id: str) -> str:
    """Return the folder of a function's build contexts.

    It includes the tenant, because two tenants may use the same code, and deleting one function must keep the
    other's contexts.
    """
    return f"{CONTEXTS}{parser_id}/{third_party_id}/"


def tenant_of_context(key: str) -> str:
    """Return the tenant ID in the key of an upload or a build context."""
    return key.split("/")[CONTEXT_TENANT_POSITION]


def revision_code_folder(stack: str) -> str:
    """Return the folder with the code of a function's revisions, by the name of its stack."""
    return f"code/{stack}/"


def retained_build_key(key: str) -> str:
    """Return where a key or a folder below `builds/` is copied while a revision needs it."""
    return RETAINED_BUILDS + key.removeprefix(BUILDS)


def own_source_prefix(third_party_id: str, parser_id: str) -> str:
    """Return the folder of a tenant's own code in the source bucket."""
    return f"{OWN_SOURCES}{third_party_id}/parser/{parser_id}/"


def is_own_source(key: str, third_party_id: str, parser_id: str, *, is_upload: bool) -> bool:
    """Return whether a key is in a function's own folder. `is_upload` selects the context bucket."""
    uploads = (context_folder(third_party_id, parser_id),) if is_upload else ()
    return f"{key}/".startswith((own_source_prefix(third_party_id, parser_id), *uploads))


def source_prefix(parser_id: str) -> str:
    """Return the folder of a function's shared code in the source bucket."""
    return f"global/parser/{parser_id}/"


def namespace(environment: str) -> str:
    """Return the namespace of an environment."""
    return f"knative-lambda-{environment}"


def broker_name(environment: str) -> str:
    """Return the name of an environment's Knative Broker."""
    return f"knative-lambda-broker-{environment}"


def broker_url(environment: str, namespace: str) -> str:
    """Return the URL of an environment's Broker inside the cluster."""
    return f"http://{broker_name(environment)}-broker-ingress.{namespace}.svc.cluster.local"


def events_queue(environment: str) -> str:
    """Return the queue for events from external publishers."""
    return f"lambda-events-{environment}"


def dead_letter_queue(environment: str) -> str:
    """Return the queue for dead letters."""
    return f"lambda-dlq-queue-{environment}"


def poison_queue(dead_letters: str) -> str:
    """Return the queue for dead letters that failed after every replay."""
    return f"{dead_letters}-poison"


def incoming_queue(dead_letters: str) -> str:
    """Return the queue in which the Broker's dead letters wait for the dead-letter service."""
    return f"{dead_letters}-incoming"


def source_bucket(environment: str) -> str:
    """Return the bucket for the source code of functions."""
    return f"knative-lambda-{environment}-fusion-modules-tmp"


def context_bucket(environment: str) -> str:
    """Return the bucket of build contexts."""
    return f"knative-lambda-{environment}-context-tmp"


def state_bucket(environment: str) -> str:
    """Return the bucket of functions' stacks."""
    return f"knative-lambda-{environment}-state"


def functions_repository(environment: str) -> str:
    """Return the repository of functions' images."""
    return f"knative-lambdas-{environment}"


def cache_repository(environment: str) -> str:
    """Return the repository of cached image layers."""
    return f"knative-lambdas-{environment}-cache"


def service_repository(environment: str) -> str:
    """Return the repository of the platform's own image."""
    return f"knative-lambda-builder-{environment}"


def upstream_prefix(environment: str) -> str:
    """Return the prefix of the repositories of base images, at most 30 characters."""
    return f"knative-lambda-base-{environment}"


def role_name(actor: str, environment: str) -> str:
    """Return the name of an IAM role, at most 64 characters."""
    return f"knative-lambda-{actor}-{environment}"


CUSTOM_EVENTS_TRIGGER: Final = "knative-lambda-foreign-events"
"""Name of the Trigger that delivers all events that functions can subscribe to."""
COMMANDS_TRIGGER: Final = "knative-lambda-commands"
INVOCATIONS_TRIGGER: Final = "knative-lambda-invocations"
"""Names of the control plane's two Triggers. Each has a queue, so invocations cannot delay a rollback."""


def event_trigger_name(event_type: str) -> str:
    """Return the name of the control plane's Trigger for an event type."""
    suffix = event_type.removeprefix("network.notifi.lambda.").removeprefix("io.knative.lambda.")
    return f"knative-lambda-builder-{sanitize(suffix, MAX_LABEL - len('knative-lambda-builder-'))}"
