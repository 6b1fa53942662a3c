"""The kinds that the local API server serves."""

from dataclasses import KW_ONLY, dataclass
from typing import Final


@dataclass(frozen=True, eq=False)
class Kind:
    """One kind of one group and version. Instances are singletons and compare by identity."""

    api_version: str
    kind: str
    plural: str
    """The resource's name in paths, such as `configmaps`."""
    short_names: str = ""
    categories: str = ""
    """Like `short_names`: space-separated aliases for kubectl."""
    _: KW_ONLY
    namespaced: bool = True
    status: bool = True
    """Whether status is a subresource, which ordinary writes cannot change."""
    custom: bool = False
    """Whether this is a custom resource on a real cluster.

    Custom resources keep their values as written and do not support strategic merge patches.
    """

    @property
    def group(self) -> str:
        """The API group; empty for the core group."""
        return self.api_version.rpartition("/")[0]

    @property
    def version(self) -> str:
        """The version within the group."""
        return self.api_version.rpartition("/")[2]

    @property
    def singular(self) -> str:
        """The name in lower case."""
        return self.kind.lower()

    @property
    def resource(self) -> str:
        """The resource name in error messages, such as `jobs.batch` or `pods`."""
        return f"{self.plural}.{self.group}" if self.group else self.plural

    @property
    def root(self) -> str:
        """The path of the group and version: `/api/v1`, `/apis/batch/v1`."""
        return f"/{'apis' if self.group else 'api'}/{self.api_version}"


_ALL = "all"
NAMESPACE: Final = Kind("v1", "Namespace", "namespaces", "ns", namespaced=False)
POD: Final = Kind("v1", "Pod", "pods", "po", _ALL)
SERVICE: Final = Kind("v1", "Service", "services", "svc", _ALL)
CONFIGMAP: Final = Kind("v1", "ConfigMap", "configmaps", "cm", status=False)
SECRET: Final = Kind("v1", "Secret", "secrets", status=False)
SERVICEACCOUNT: Final = Kind("v1", "ServiceAccount", "serviceaccounts", "sa", status=False)
EVENT: Final = Kind("v1", "Event", "events", "ev", status=False)
ENDPOINTS: Final = Kind("v1", "Endpoints", "endpoints", "ep", status=False)
NODE: Final = Kind("v1", "Node", "nodes", "no", namespaced=False)
RESOURCEQUOTA: Final = Kind("v1", "ResourceQuota", "resourcequotas", "quota")
LIMITRANGE: Final = Kind("v1", "LimitRange", "limitranges", "limits", status=False)
PERSISTENTVOLUMECLAIM: Final = Kind("v1", "PersistentVolumeClaim", "persistentvolumeclaims", "pvc")
PERSISTENTVOLUME: Final = Kind("v1", "PersistentVolume", "persistentvolumes", "pv", namespaced=False)
DEPLOYMENT: Final = Kind("apps/v1", "Deployment", "deployments", "deploy", _ALL)
REPLICASET: Final = Kind("apps/v1", "ReplicaSet", "replicasets", "rs", _ALL)
STATEFULSET: Final = Kind("apps/v1", "StatefulSet", "statefulsets", "sts", _ALL)
DAEMONSET: Final = Kind("apps/v1", "DaemonSet", "daemonsets", "ds", _ALL)
JOB: Final = Kind("batch/v1", "Job", "jobs", "", _ALL)
CRONJOB: Final = Kind("batch/v1", "CronJob", "cronjobs", "cj", _ALL)
HPA: Final = Kind("autoscaling/v2", "HorizontalPodAutoscaler", "horizontalpodautoscalers", "hpa", _ALL)
LEASE: Final = Kind("coordination.k8s.io/v1", "Lease", "leases", status=False)
ENDPOINTSLICE: Final = Kind("discovery.k8s.io/v1", "EndpointSlice", "endpointslices", status=False)
NETWORKPOLICY: Final = Kind(
    "networking.k8s.io/v1", "NetworkPolicy", "networkpolicies", "netpol", status=False
)
INGRESS: Final = Kind("networking.k8s.io/v1", "Ingress", "ingresses", "ing")
PDB: Final = Kind("policy/v1", "PodDisruptionBudget", "poddisruptionbudgets", "pdb")
_RBAC = "rbac.authorization.k8s.io/v1"
ROLE: Final = Kind(_RBAC, "Role", "roles", status=False)
ROLEBINDING: Final = Kind(_RBAC, "RoleBinding", "rolebindings", status=False)
CLUSTERROLE: Final = Kind(_RBAC, "ClusterRole", "clusterroles", namespaced=False, status=False)
CLUSTERROLEBINDING: Final = Kind(
    _RBAC, "ClusterRoleBinding", "clusterrolebindings", namespaced=False, status=False
)
PRIORITYCLASS: Final = Kind(
    "scheduling.k8s.io/v1", "PriorityClass", "priorityclasses", "pc", namespaced=False, status=False
)
STORAGECLASS: Final = Kind(
    "storage.k8s.io/v1", "StorageClass", "storageclasses", "sc", namespaced=False, status=False
)
_KNATIVE = "all knative serving"
_SERVING = "serving.knative.dev/v1"
KSERVICE: Final = Kind(_SERVING, "Service", "services", "kservice ksvc", _KNATIVE, custom=True)
CONFIGURATION: Final = Kind(_SERVING, "Configuration", "configurations", "config cfg", _KNATIVE, custom=True)
REVISION: Final = Kind(_SERVING, "Revision", "revisions", "rev", _KNATIVE, custom=True)
ROUTE: Final = Kind(_SERVING, "Route", "routes", "rt", _KNATIVE, custom=True)
DOMAINMAPPING: Final = Kind(
    "serving.knative.dev/v1beta1", "DomainMapping", "domainmappings", "dm", _KNATIVE, custom=True
)
_EVENTING = "all knative eventing"
BROKER: Final = Kind("eventing.knative.dev/v1", "Broker", "brokers", "", _EVENTING, custom=True)
TRIGGER: Final = Kind("eventing.knative.dev/v1", "Trigger", "triggers", "", _EVENTING, custom=True)
PINGSOURCE: Final = Kind(
    "sources.knative.dev/v1", "PingSource", "pingsources", "", "all knative sources", custom=True
)
RABBITMQBROKERCONFIG: Final = Kind(
    "eventing.knative.dev/v1alpha1", "RabbitmqBrokerConfig", "rabbitmqbrokerconfigs", custom=True
)
RABBITMQCLUSTER: Final = Kind(
    "rabbitmq.com/v1beta1", "RabbitmqCluster", "rabbitmqclusters", "rmq", _ALL, custom=True
)
SERVICEMONITOR: Final = Kind(
    "monitoring.coreos.com/v1", "ServiceMonitor", "servicemonitors", "smon", custom=True
)
PODMONITOR: Final = Kind("monitoring.coreos.com/v1", "PodMonitor", "podmonitors", "pmon", custom=True)
PROMETHEUSRULE: Final = Kind(
    "monitoring.coreos.com/v1", "PrometheusRule", "prometheusrules", "promrule", custom=True
)

KINDS: Final = {(one.api_version, one.kind): one for one in list(globals().values()) if isinstance(one, Kind)}
"""Every kind that is stored, by `apiVersion` and `kind`."""

ACCESS_REVIEW: Final = Kind(
    "authorization.k8s.io/v1",
    "SelfSubjectAccessReview",
    "selfsubjectaccessreviews",
    namespaced=False,
    status=False,
)
"""A permission check. It is only created, never stored."""


def kind_of(obj: dict[str, str]) -> Kind | None:
    """Return the kind of an object or a reference, or None if it is not served."""
    return KINDS.get((obj.get("apiVersion", ""), obj.get("kind", "")))
