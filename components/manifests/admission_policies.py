"""ValidatingAdmissionPolicies for an environment's namespace.

A policy is a table of rules. Each rule is a CEL expression that lists violations as `name=value` strings. If
the list is not empty, the API server rejects the object. Its message lists the violations, the allowed values
and the fix.

The platform's labels identify function pods and build pods. The third policy enforces these labels on all
objects that the control plane creates. The others restrict the Secrets and pods that it writes.
"""

import json
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from components.manifests import iam
from components.manifests.kaniko import EXECUTOR, EXECUTOR_CAPABILITIES, KEEPER, TENANT_VOLUMES
from components.manifests.kaniko import SERVICE_ACCOUNT as BUILD_ACCOUNT
from components.manifests.metadata import Manifest, manifest_of, platform_labels
from components.manifests.rbac import SERVICE_ACCOUNT
from components.manifests.registry_proxy import PROXY
from components.naming import SECRET_PREFIX

API_VERSION: Final = "admissionregistration.k8s.io/v1"

_COMPONENT: Final = "app.kubernetes.io/component"
_ALL_CONTAINERS: Final = "object.spec.containers + object.spec.?initContainers.orValue([])"
_VOLUMES: Final = "object.spec.?volumes.orValue([])"
_CHANGES_SPEC: Final = 'request.operation == "CREATE" || object.spec != oldObject.spec'
"""Updates that leave the spec unchanged pass.

Otherwise controllers could not remove finalizers from pods that are older than a rule.
"""


@dataclass(frozen=True, kw_only=True)
class Rule:
    """One rule of a policy."""

    name: str
    """CEL identifier of the variable with the violations."""
    offenders: str
    """CEL expression: a list of violations, empty if the object is valid."""
    problem: str
    """Noun for the violations."""
    remedy: str
    """Allowed values and remedy."""


@dataclass(frozen=True, kw_only=True)
class Target:
    """Objects that a policy checks."""

    resources: tuple[Manifest, ...]
    """Resource rules, without scope."""
    condition: str
    """CEL expression that selects the objects."""
    subject: str
    """Noun for the objects in messages."""
    has_spec: bool = True
    """Whether updates that leave the spec unchanged pass. If not, every update is checked."""


def function_policy(
    name: str, registries: Iterable[str], audience: str = "", *, allows_roles: bool = False
) -> Manifest:
    """Return the policy for function pods, whose images must come from one of the registries.

    `audience` is the audience of a service mesh's tokens, which the API server does not accept. Nor does it
    accept the tokens for AWS STS, which `allows_roles` permits in instances and Jobs.

    Knative's queue-proxy container is exempt, because the cluster administrator chose its image. Knative
    rejects functions whose container uses that name (serving, pkg/apis/serving/k8s_validation.go).
    """
    source = "has(s.serviceAccountToken)"
    if audience:
        source += f' && s.serviceAccountToken.?audience.orValue("") != {json.dumps(audience)}'
    if allows_roles:
        is_for_aws = f's.serviceAccountToken.?audience.orValue("") == "{iam.AUDIENCE}"'
        source += f' && !({is_for_aws} && object.metadata.labels["{_COMPONENT}"] == "function")'
    rules = [
        *_pod_rules(registries, exempt='c.name == "queue-proxy"'),
        _capability_rule("false", "no capabilities may be added"),
        _root_rule("false", "runAsNonRoot: true and a runAsUser other than 0"),
        Rule(
            name="tokenVolumes",
            offenders=_filter_map(
                _VOLUMES, f"v.?projected.sources.orValue([]).exists(s, {source})", "v.name"
            ),
            problem="volumes with a service account token",
            remedy="functions may not access the Kubernetes API; remove the serviceAccountToken source, "
            "or set the stack key mesh to the service mesh that injects it",
        ),
    ]
    return _policy(name, _pods("function", "trial", "schedule"), rules)


def build_policy(name: str, registries: Iterable[str], *, isolated: bool = False) -> Manifest:
    """Return the policy for builds' pods. Only the executor may run as root with Kaniko's capabilities.

    docs/operations/build-security.md has the reason for each capability.
    """
    executor = f'c.name == "{EXECUTOR}"'
    account = 'object.spec.?serviceAccountName.orValue("default")'
    capability_names = ", ".join(EXECUTOR_CAPABILITIES)
    rules = [
        *_pod_rules(registries),
        _capability_rule(
            f"{executor} && a in {_cel_list(EXECUTOR_CAPABILITIES)}",
            f"only the container {EXECUTOR} may add capabilities, and only {capability_names}",
        ),
        _root_rule(
            executor, f"runAsNonRoot: true and a runAsUser other than 0 in all containers except {EXECUTOR}"
        ),
        Rule(
            name="accounts",
            offenders=f'[{account}].filter(a, a != "{BUILD_ACCOUNT}")',
            problem="service account",
            remedy=f"builds must set serviceAccountName to {BUILD_ACCOUNT}",
        ),
        *([_credentials_rule()] if isolated else []),
    ]
    return _policy(name, _pods("build"), rules)


def _credentials_rule() -> Rule:
    """Return the rule that keeps credentials from a tenant's code, including those that webhooks inject.

    Pods without the registry proxy are exempt, so that builds from before the isolation can finish.
    """
    has_proxy = f'object.spec.?initContainers.orValue([]).exists(p, p.name == "{PROXY}")'
    has_credentials = (
        f"c.?volumeMounts.orValue([]).exists(m, !(m.name in {_cel_list(TENANT_VOLUMES)})) || "
        "c.?env.orValue([]).exists(e, e.?valueFrom.?secretKeyRef.hasValue()) || has(c.envFrom)"
    )
    return Rule(
        name="credentials",
        offenders=_containers(
            f"{has_proxy} && c.name in {_cel_list([EXECUTOR, KEEPER])} && ({has_credentials})", "c.name"
        ),
        problem="containers with a tenant's code that may have credentials",
        remedy=f"with tenantIsolation they may mount only {', '.join(TENANT_VOLUMES)}, and no variable may "
        "come from a Secret; exclude them from the webhook that injects credentials",
    )


def label_policy(name: str, namespace: str) -> Manifest:
    """Return the policy that requires labels of functions or builds on the control plane's objects."""
    is_cron_job = 'request.resource.resource == "cronjobs"'
    # `dyn` turns off type checking, which would expect every kind to have both fields.
    spec = f"({is_cron_job} ? dyn(object.spec).jobTemplate.spec : dyn(object.spec))"
    label = f'{spec}.template.?metadata.?labels[?"{_COMPONENT}"].orValue("none")'
    # The pods of run Jobs, replay tests and schedules count as function pods, and the same rules apply.
    others = 'request.resource.group == "batch" ? ["build", "function", "trial"] : ["function"]'
    allowed = f'{is_cron_job} ? ["schedule"] : {others}'
    target = Target(
        resources=(
            _resources("batch", "jobs"),
            _resources("serving.knative.dev", "services"),
            _resources("batch", "cronjobs"),
        ),
        condition=_is_control_plane(namespace),
        subject="object",
    )
    rule = Rule(
        name="labels",
        offenders=f"[{label}].filter(l, !(l in ({allowed})))",
        problem=f"pods labelled {_COMPONENT}",
        remedy=f"{SERVICE_ACCOUNT} may only create Jobs labelled build, function or trial, CronJobs "
        "labelled schedule, and Knative Services labelled function; set the label in the pod template",
    )
    return _policy(name, target, [rule])


def secret_policy(name: str, namespace: str) -> Manifest:
    """Return the policy that restricts the control plane to the Secrets of functions.

    A patch returns the whole Secret, so even a patch that changes nothing is checked. It may also delete the
    certificates that Knative has requested, which cert-manager issues again while an address needs them.
    """
    deletes_certificate = (
        'request.operation == "DELETE" && oldObject.type == "kubernetes.io/tls" && '
        '"networking.internal.knative.dev/certificate-uid" in oldObject.metadata.?labels.orValue({})'
    )
    changed = '(request.operation == "DELETE" ? oldObject : object)'
    target = Target(
        resources=({**_resources("", "secrets"), "operations": ["CREATE", "UPDATE", "DELETE"]},),
        condition=f"{_is_control_plane(namespace)} && !({deletes_certificate})",
        subject="Secret",
        has_spec=False,
    )
    rules = [
        Rule(
            name="names",
            offenders=f'[{changed}.metadata.name].filter(n, !n.startsWith("{SECRET_PREFIX}"))',
            problem="name",
            remedy=f"{SERVICE_ACCOUNT} may only write Secrets whose names start with {SECRET_PREFIX}",
        ),
        # Kubernetes fills a Secret of another type with the token of a service account.
        Rule(
            name="secretTypes",
            offenders=f'[{changed}.type].filter(t, t != "Opaque")',
            problem="type",
            remedy=f"{SERVICE_ACCOUNT} may only write Secrets of the type Opaque",
        ),
    ]
    return _policy(name, target, rules)


def pod_policy(name: str, namespace: str) -> Manifest:
    """Return the policy that restricts the control plane to the pods of functions, and to their images."""
    target = Target(
        resources=({**_resources("", "pods"), "operations": ["UPDATE", "DELETE"]},),
        condition=_is_control_plane(namespace),
        subject="pod",
        has_spec=False,
    )
    is_function = f'oldObject.metadata.?labels[?"{_COMPONENT}"].orValue("") == "function"'
    fields = ("metadata.?labels", "metadata.?annotations", "spec.?initContainers")
    changed = '(request.operation == "DELETE" ? oldObject : object)'
    is_allowed = " && ".join((is_function, *(f"{changed}.{field} == oldObject.{field}" for field in fields)))
    old_images = (
        "(oldObject.spec.containers.filter(o, o.name == c.name).map(o, o.image) + "
        "oldObject.status.?containerStatuses.orValue([]).filter(s, s.name == c.name).map(s, s.imageID))"
    )
    has_same_digest = 'c.image.contains("@") && i.endsWith("@" + c.image.split("@")[1])'
    is_other = f"!{old_images}.exists(i, i == c.image || {has_same_digest})"
    remedy = f"{SERVICE_ACCOUNT} may only delete a function's pod, or restart it with the same image digest"
    rules = [
        Rule(
            name="changes",
            offenders=f"[oldObject.metadata.name].filter(n, !({is_allowed}))",
            problem="disallowed change",
            remedy=remedy,
        ),
        Rule(
            name="images",
            offenders=f'{changed}.spec.containers.filter(c, {is_other}).map(c, c.name + "=" + c.image)',
            problem="other images",
            remedy=remedy,
        ),
    ]
    return _policy(name, target, rules)


def _is_control_plane(namespace: str) -> str:
    return f'request.userInfo.username == "system:serviceaccount:{namespace}:{SERVICE_ACCOUNT}"'


def binding(name: str, namespace: str) -> Manifest:
    """Return the binding that enables the policy `name` in this namespace only."""
    spec = {
        "policyName": name,
        "validationActions": ["Deny", "Audit"],
        "matchResources": {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}}},
    }
    metadata = {"name": name, "labels": platform_labels("admission")}
    return manifest_of(API_VERSION, "ValidatingAdmissionPolicyBinding", metadata, spec=spec)


def _policy(name: str, target: Target, rules: list[Rule]) -> Manifest:
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": {"resourceRules": list(target.resources)},
        "matchConditions": [
            {"name": "is-ours", "expression": target.condition},
            *([{"name": "changes-spec", "expression": _CHANGES_SPEC}] if target.has_spec else []),
        ],
        "variables": [{"name": rule.name, "expression": rule.offenders} for rule in rules],
        "validations": [_validation(rule, target.subject) for rule in rules],
    }
    metadata = {"name": name, "labels": platform_labels("admission")}
    return manifest_of(API_VERSION, "ValidatingAdmissionPolicy", metadata, spec=spec)


def _validation(rule: Rule, subject: str) -> Manifest:
    offenders = f"variables.{rule.name}"
    start, end = json.dumps(f"{subject}: {rule.problem}: "), json.dumps(f"; {rule.remedy}")
    return {
        "expression": f"size({offenders}) == 0",
        "message": f"{subject}: {rule.problem}; {rule.remedy}",
        "messageExpression": f'{start} + {offenders}.join(", ") + {end}',
        "reason": "Forbidden",
    }


def _pod_rules(registries: Iterable[str], exempt: str = "false") -> list[Rule]:
    """Return the rules shared by function pods and build pods.

    `exempt` is a CEL condition that selects containers that may use any image.
    """
    allowed = sorted(set(registries))
    disallowed = (
        f"!({exempt}) && !{_cel_list(f'{registry}/' for registry in allowed)}.exists(r, "
        f"c.image.startsWith(r))"
    )
    unlimited = '!["cpu", "memory"].all(r, r in c.?resources.?limits.orValue({}))'
    host_namespaces = ("hostNetwork", "hostPID", "hostIPC")
    return [
        Rule(
            name="hostNamespaces",
            offenders=" + ".join(
                f'(object.spec.?{key}.orValue(false) ? ["{key}"] : [])' for key in host_namespaces
            ),
            problem="host namespaces",
            remedy="host namespaces are not allowed; remove these fields from the pod spec",
        ),
        Rule(
            name="hostPaths",
            offenders=_filter_map(_VOLUMES, "has(v.hostPath)", 'v.name + "=" + v.hostPath.path'),
            problem="hostPath volumes",
            remedy="hostPath volumes are not allowed; use an emptyDir",
        ),
        Rule(
            name="images",
            offenders=_containers(disallowed, 'c.name + "=" + c.image'),
            problem="images from disallowed registries",
            remedy=f"allowed registries: {', '.join(allowed)}; push the image to one of them, or add its "
            "registry to the stack key allowedRegistries",
        ),
        Rule(
            name="unlimited",
            offenders=_containers(unlimited, "c.name"),
            problem="containers without limits",
            remedy="every container must set resources.limits for cpu and memory",
        ),
        Rule(
            name="privileged",
            offenders=_containers("c.?securityContext.?privileged.orValue(false)", "c.name"),
            problem="privileged containers",
            remedy="privileged containers are not allowed; remove securityContext.privileged",
        ),
        Rule(
            name="escalating",
            offenders=_containers("c.?securityContext.?allowPrivilegeEscalation.orValue(true)", "c.name"),
            problem="containers that allow privilege escalation",
            remedy="set securityContext.allowPrivilegeEscalation to false",
        ),
        Rule(
            name="automounted",
            offenders='object.spec.?automountServiceAccountToken.orValue(true) ? ["true"] : []',
            problem="automountServiceAccountToken",
            remedy="tokens may not be mounted automatically; set it to false in the pod spec",
        ),
    ]


def _capability_rule(allowed: str, remedy: str) -> Rule:
    """Return the rule for added capabilities. `allowed` is CEL over a container `c` and a capability `a`."""
    added = "c.?securityContext.?capabilities.?add.orValue([])"
    return Rule(
        name="capabilities",
        offenders=_containers(
            f"{added}.exists(a, !({allowed}))",
            f'c.name + "=" + {added}.filter(a, !({allowed})).join("+")',
        ),
        problem="added capabilities",
        remedy=f"{remedy}; remove the disallowed ones from securityContext.capabilities.add",
    )


def _root_rule(exempt: str, allowed: str) -> Rule:
    """Return the rule that forbids running as root.

    A container inherits unset fields from its pod, and then from its image.
    """
    flag = (
        "c.?securityContext.?runAsNonRoot.orValue(object.spec.?securityContext.?runAsNonRoot.orValue(false))"
    )
    user = "c.?securityContext.?runAsUser.orValue(object.spec.?securityContext.?runAsUser.orValue(1))"
    return Rule(
        name="roots",
        offenders=_containers(f"!({exempt}) && (!{flag} || {user} == 0)", "c.name"),
        problem="containers that may run as root",
        remedy=f"set {allowed}",
    )


def _pods(component: str, *other_components: str) -> Target:
    allowed = {key: [value] for key, value in platform_labels(component).items()}
    allowed[_COMPONENT] += other_components
    condition = " && ".join(
        f"object.metadata.?labels[?{json.dumps(key)}].orValue('') in {_cel_list(values)}"
        for key, values in allowed.items()
    )
    return Target(resources=(_resources("", "pods"),), condition=condition, subject=f"{component} pod")


def _resources(group: str, plural: str) -> Manifest:
    return {
        "apiGroups": [group],
        "apiVersions": ["v1"],
        "operations": ["CREATE", "UPDATE"],
        "resources": [plural],
    }


def _containers(condition: str, text: str) -> str:
    return f"({_ALL_CONTAINERS}).filter(c, {condition}).map(c, {text})"


def _filter_map(items: str, condition: str, text: str) -> str:
    return f"{items}.filter(v, {condition}).map(v, {text})"


def _cel_list(values: Iterable[str]) -> str:
    """Return a CEL list of strings. CEL has the same escapes as JSON."""
    return json.dumps(list(values))
