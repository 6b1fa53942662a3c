"""Checks of the live cluster before an operator is installed, upgraded, removed or used.

Each function returns the reason to reject the step, or "" to allow it.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Final

from components.constants.knative_versions import parse_minor
from components.constants.operator_releases import KNATIVE_OPERATOR, Operator
from components.manifests.metadata import Manifest
from components.manifests.operator_objects import OPERATOR, OWNER, read_annotation

if TYPE_CHECKING:
    from kn_common.kubernetes_client.rest import Client

KNATIVE_USERS: Final = {
    "KnativeServing": ("serving.knative.dev/v1", "Service"),
    "KnativeEventing": ("eventing.knative.dev/v1", "Broker"),
}
"""The kind whose objects show that a part of Knative is in use."""

_CRDS: Final = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
_GUIDE: Final = "docs/operations/operators.md"
_MAX_SHOWN: Final = 5


def check_not_installed(client: "Client", operator: Operator, *, owner: str | None = None) -> str:
    """Reject an operator that runs already, unless `owner` installed it."""
    for deployment in filter(operator.runs_as, client.pages("/apis/apps/v1/deployments")):
        if read_annotation(deployment, OWNER) != owner:
            metadata = deployment["metadata"]
            return (
                f"operators includes {operator.key}, but this stack did not install the cluster's "
                f"{operator.key} (Deployment {metadata['namespace']}/{metadata['name']}); to use that "
                "installation, set operators to a list without it, or to none"
            )
    return ""


def check_definition(client: "Client", operator: Operator, definition: Manifest) -> str:
    """Reject a CRD that no stack installed, or whose new form drops a version that is in storage."""
    name = definition["metadata"]["name"]
    live = _get(client, f"{_CRDS}/{name}")
    if live is None:
        return ""
    if not read_annotation(live, OWNER):
        return (
            f"operators includes {operator.key}, but its CRD {name} exists and was not installed by a stack; "
            "set operators to a list without it, or delete the CRDs of that installation if nobody uses them"
        )
    versions = {version["name"] for version in definition["spec"]["versions"]}
    if dropped := sorted(set(live.get("status", {}).get("storedVersions") or ()) - versions):
        return (
            f"{operator.key} {operator.release} drops {', '.join(dropped)} from the CRD {name}, but objects "
            "may be stored in that version; migrate them, and remove the version from the CRD's "
            f"status.storedVersions; see {_GUIDE}#upgrade-operators"
        )
    return ""


def check_unused(client: "Client", operator: Operator, is_own: Callable[[Manifest], bool]) -> str:
    """Reject the removal of an operator while objects of its kinds exist that are not the stack's own."""
    users = sorted(
        f"{kind} {'/'.join(filter(None, (item['metadata'].get('namespace'), item['metadata']['name'])))}"
        for kind, item in _list_custom_objects(client, operator)
        if not is_own(item) and not _is_derived(operator, item)
    )
    if not users:
        return ""
    return (
        f"cannot remove {operator.key}, because it is still used by {_abbreviate(users)}; "
        "delete these objects first, or keep the operator: leave it in operators, and destroy with "
        f"--exclude '**-operators**'; see {_GUIDE}#remove-operators"
    )


def check_knative_unused(client: "Client", kind: str, namespace: str) -> str:
    """Reject the removal of Knative Serving or Eventing while another namespace uses it."""
    api_version, user_kind = KNATIVE_USERS[kind]
    listed = _get(client, f"/apis/{api_version}/{user_kind.lower()}s") or {}
    users = sorted(
        f"{user_kind} {item['metadata']['namespace']}/{item['metadata']['name']}"
        for item in listed.get("items", ())
        if item["metadata"]["namespace"] != namespace
    )
    if not users:
        return ""
    return (
        f"cannot remove {kind}, because it is still used by {_abbreviate(users)}; delete these objects "
        "first, or keep Knative: revert any change that removes it, and destroy with "
        f"--exclude '**-operators**' --exclude '**-backing-knative**'; see {_GUIDE}#remove-operators"
    )


def check_served(
    client: "Client", operator: Operator, api_version: str, kind: str, owned: Sequence[str]
) -> str:
    """Reject an object whose kind the cluster does not serve."""
    resources = (_get(client, f"/apis/{api_version}") or {}).get("resources", ())
    if any(resource["kind"] == kind for resource in resources):
        return ""
    remedies = ["run `kn-lambda env doctor` for its install command"]
    if operator.key:
        remedies.insert(0, f"add {operator.key} to the stack key operators")
    if operator.key and not owned:
        remedies[0] += " (`all` on an empty cluster)"
    if operator.key == KNATIVE_OPERATOR:
        remedies.append("set knativeManaged to false if Knative runs already")
    return f"the cluster lacks {operator.name}, which serves {api_version} {kind}; {', or '.join(remedies)}"


def check_knative_step(client: "Client", api_version: str, kind: str, object_id: str, target: str) -> str:
    """Reject a step of more than one minor version, which Knative's operator would not perform."""
    namespace, _, name = object_id.partition("/")
    live = _get(client, f"/apis/{api_version}/namespaces/{namespace}/{kind.lower()}s/{name}") or {}
    installed = live.get("status", {}).get("version", "")
    try:
        current, wanted = parse_minor(installed), parse_minor(target)
    except ValueError:  # Nothing is installed yet, or the version is `latest`, which allows any step.
        return ""
    if abs(wanted - current) <= 1:
        return ""
    step = current + (1 if wanted > current else -1)
    return (
        f"{kind} runs version {installed}, and cannot change to {target} in one step; set knativeVersion to "
        f"'1.{step}', run up, and continue one minor version at a time"
    )


def _abbreviate(names: Sequence[str]) -> str:
    more = f" and {len(names) - _MAX_SHOWN} more" if len(names) > _MAX_SHOWN else ""
    return ", ".join(names[:_MAX_SHOWN]) + more


def _get(client: "Client", path: str) -> Manifest | None:
    from kn_common.kubernetes_client.rest import NotFound  # Imported lazily: most updates run no check.

    try:
        return client.get(path)
    except NotFound:
        return None


def _list_custom_objects(client: "Client", operator: Operator) -> Iterator[tuple[str, Manifest]]:
    """Yield the kind and content of all objects whose CRDs were installed with the operator."""
    for definition in client.pages(_CRDS):
        if read_annotation(definition, OPERATOR) == operator.key:
            spec = definition["spec"]
            version = next(version["name"] for version in spec["versions"] if version["storage"])
            for item in client.pages(f"/apis/{spec['group']}/{version}/{spec['names']['plural']}"):
                yield spec["names"]["kind"], item


def _is_derived(operator: Operator, item: Manifest) -> bool:
    """Return whether the operator made an object for another one, such as a Certificate's request."""
    return any(
        operator.serves(reference["apiVersion"].rpartition("/")[0], reference["kind"])
        for reference in item["metadata"].get("ownerReferences") or ()
    )
