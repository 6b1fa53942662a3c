"""Lists what would stop working when `tenantIsolation` is switched on for a running environment."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final

from automation.errors import PlatformError
from automation.events.configuration import SecretVariable
from automation.events.model import HAS_FUNCTION_LABELS, FunctionId
from automation.functions.admission import foreign_secret_problems
from automation.functions.isolation_status import ENFORCED, ENFORCEMENT_REMEDY, IGNORED
from components.manifests import aws_regions, job_run
from components.manifests.function import SERVING
from components.manifests.network_policies import HTTP
from components.manifests.service import NAME as SERVICE
from components.naming.event_paths import EVENT_PATHS
from doctor.cluster import Cluster, Manifest
from doctor.environment import LiveObjects
from doctor.finding import Finding, State
from doctor.isolation_of_functions import find_affected_functions
from doctor.lost_functions import open_settings
from doctor.network import SERVICE_POLICY, find_manifest, read_enforcement
from doctor.object_storage import service_environment
from service.config.variables import SettingsError

SUBJECT: Final = "tenant isolation"
_VARIABLE: Final = "TENANT_ISOLATION"
_FUNCTION_SOURCE_PREFIX: Final = "io.knative.lambda/lambda-"


def check(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Report whether tenants are isolated. If the next update isolates them, report its consequences."""
    declared = find_manifest(manifests, "Deployment", SERVICE)
    if declared is None:
        return
    variables, live_objects = service_environment(manifests), LiveObjects(cluster)
    if variables.get(_VARIABLE) != "true":
        yield Finding(
            SUBJECT,
            State.NOTE,
            "off: all tenants trust each other, and the code of any of them can change all functions",
            "python -m engine config set tenantIsolation true, then check again for the consequences",
        )
        return
    enforcement = read_enforcement(cluster, declared)
    if enforcement == IGNORED:
        yield _note(
            "not effective: the cluster ignores NetworkPolicies, at least for IPv4, so tenants' code can "
            "reach private addresses",
            ENFORCEMENT_REMEDY,
        )
        return
    yield from _check_shared_credentials(variables)
    live = live_objects.find(declared)
    if live is None or service_environment([declared | live]).get(_VARIABLE) == "true":
        if enforcement == ENFORCED:
            yield Finding(SUBJECT, State.OK, "on")
        else:
            yield _note("on, but it is not known whether the cluster enforces NetworkPolicies", "")
        return
    namespace = declared["metadata"]["namespace"]
    secrets = [manifest for manifest in manifests if manifest["kind"] == "Secret"]
    consequences = [
        *_check_senders(variables),
        *_check_gateway(live_objects, manifests),
        *_check_secrets(cluster, namespace),
        *_check_jobs(cluster, namespace),
        *_check_records(cluster, [*secrets, declared | live]),
    ]
    yield from consequences
    if not consequences:
        yield Finding(
            SUBJECT, State.OK, "the next update switches it on; nothing was found that would stop working"
        )


def _note(found: str, remedy: str) -> Finding:
    return Finding(SUBJECT, State.NOTE, found, remedy)


def _check_shared_credentials(variables: Mapping[str, str]) -> Iterator[Finding]:
    registry = variables.get("ECR_REGISTRY", "")
    has_login = variables.keys() & {"REGISTRY_PULL_SECRET", "REGISTRY_PUSH_SECRET"}
    if registry and not has_login and not aws_regions.cloud_from_registry_host(registry):
        yield _note(
            f"the stack has no credentials for {registry}; if it needs none, builds are not isolated",
            "make the registry require credentials, and set registryPullConfig",
        )
    if secret := variables.get("BUILD_PACKAGES_SECRET"):
        yield _note(
            f"the builds of all tenants can read the Secret {secret}",
            "use read-only credentials in it, for packages that every tenant may install",
        )


def _check_senders(variables: Mapping[str, str]) -> Iterator[Finding]:
    signed_paths = variables.get("SIGNED_PATHS", ",".join(EVENT_PATHS)).split(",")
    has_keys = "SIGNATURE_KEYS_FILE" in variables
    if open_paths := [path for path in EVENT_PATHS[1:] if not has_keys or path not in signed_paths]:
        yield _note(
            f"clients that send events to {', '.join(open_paths)} without credentials will get 401",
            "give each a signature key, or a token: "
            "kn-lambda token create NAME --tenant TENANT --permissions deploy",
        )
    for source in variables.get("FUNCTION_SHARED_SOURCES", "").split(","):
        if source.startswith(_FUNCTION_SOURCE_PREFIX):
            yield _note(
                f"events from the shared source {source} will reach only the tenant that publishes them",
                "make the function set the source network.notifi.TENANT, and share that source",
            )


def _check_gateway(live_objects: LiveObjects, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    policy = find_manifest(manifests, "NetworkPolicy", SERVICE_POLICY)
    live = policy and live_objects.find(policy)
    if policy and live and _count_http_rules(live) > _count_http_rules(policy):
        yield _note(
            f"gateways will no longer reach the control plane's port {HTTP}, which accepts events without "
            "credentials",
            "if a gateway routes to the control plane, set tlsEnabled to true and route it to the HTTPS port",
        )


def _count_http_rules(policy: Manifest) -> int:
    return sum(any(port["port"] == HTTP for port in rule["ports"]) for rule in policy["spec"]["ingress"])


def list_secret_variables(cluster: Cluster, namespace: str) -> dict[FunctionId, list[SecretVariable]]:
    """Return each function that has a Knative Service, with its variables that reference Secrets."""
    path = f"/apis/{SERVING}/namespaces/{namespace}/services"
    return {
        FunctionId.from_labels(service): [
            SecretVariable(name=entry["name"], secret=reference["name"], key=reference["key"])
            for entry in service["spec"]["template"]["spec"]["containers"][0].get("env", ())
            if (reference := entry.get("valueFrom", {}).get("secretKeyRef"))
        ]
        for service in cluster.client.pages(path, labels=HAS_FUNCTION_LABELS)
    }


def _check_secrets(cluster: Cluster, namespace: str) -> Iterator[Finding]:
    for function, variables in list_secret_variables(cluster, namespace).items():
        for problem in foreign_secret_problems(variables, function.third_party_id):
            yield _note(
                f"{function} keeps running, but deploying its specification will fail: {problem}",
                f"kn-lambda secret set {function} KEY, then deploy it with --secret KEY",
            )


def _check_jobs(cluster: Cluster, namespace: str) -> Iterator[Finding]:
    path = f"/apis/batch/v1/namespaces/{namespace}/jobs"
    jobs = cluster.client.pages(path, labels=f"app.kubernetes.io/component={job_run.COMPONENT}")
    unfinished = {
        str(FunctionId.from_labels(job))
        for job in jobs
        if not any(each["type"] in ("Complete", "Failed") for each in job["status"].get("conditions", ()))
    }
    if unfinished:
        yield _note(
            f"the unfinished Jobs of {', '.join(sorted(unfinished))} keep the old BROKER_URL, so they cannot "
            "publish events or their response",
            "wait until they have finished: kn-lambda runs ls",
        )


def _check_records(cluster: Cluster, live_manifests: Sequence[Manifest]) -> Iterator[Finding]:
    try:
        with open_settings(cluster, live_manifests) as settings:
            tenants = replace(settings.tenants, isolation=True)
            isolated = replace(settings, tenants=tenants)
            findings = [_note(found, remedy) for found, remedy in find_affected_functions(isolated)]
        yield from findings
    except (PlatformError, SettingsError, ValueError) as error:
        yield _note(
            f"cannot check the code, source locations and images of functions without the state bucket: "
            f"{error}",
            "check them by hand, as described in docs/operations/tenant-isolation.md#switch-on-isolation",
        )
