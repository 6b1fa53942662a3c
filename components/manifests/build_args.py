"""The arguments of a build, shared by the Kaniko Job and its monitor."""

from dataclasses import dataclass
from typing import Final

from components.manifests.containers import Compute
from components.manifests.placement import ANYWHERE, Placement
from components.manifests.scan import ScanArgs

EXECUTOR_COMPUTE: Final = Compute(cpu_requests=500, memory_requests=1024, cpu_limits=2000, memory_limits=4096)
"""The executor's default resources."""


@dataclass(frozen=True, kw_only=True)
class BuildIsolation:
    """How a build is isolated from other tenants."""

    results_url: str
    """URL of the control plane's endpoint for the monitor's result."""
    private_bases: tuple[str, ...]
    """Repositories and paths whose images the build may use as base images. The first is the tenant's."""
    has_registry: bool = True
    """Whether the image is pushed to a registry. The local platform has none, and so needs no proxy."""


@dataclass(frozen=True, kw_only=True)
class BuildArgs:
    """A build's context, destination, resources and limits."""

    job_name: str
    """Name of the Job, unique for each build, see `naming.job_name`."""
    namespace: str
    """Namespace of the Job. It must have the service account `kaniko-builder`."""
    third_party_id: str
    """The tenant that owns the function."""
    parser_id: str
    build_id: str
    """Build ID. Must be a valid label value."""
    content_hash: str
    """SHA-256 of the build context, 64 hex digits."""
    context_bucket: str
    context_key: str
    """Key of the build context, a gzipped tar archive."""
    dockerfile: str = "Dockerfile"
    """Path of the Dockerfile in the build context."""
    image: str
    """Repository and tag of the built image."""
    reused_image: str = ""
    """Earlier image, by digest, in which only the code is replaced. If empty, a full build runs."""
    cache_repository: str
    """Repository for cached layers."""
    no_cache: bool = False
    """Whether all layers are built again."""
    compiler: str = ""
    """Tag of the cached compiler in `cache_repository`, which is reused when the code changes.

    Empty if nothing is compiled.
    """
    executor_image: str
    """Kaniko's executor, or a compatible image."""
    monitor_image: str
    """The service's image, which contains the `monitor` package."""
    broker_url: str
    """URL of the Broker's ingress, for the monitor's result event."""
    region: str
    correlation_id: str
    """Correlation ID, copied from the requesting event to the result."""
    traceparent: str = ""
    """W3C traceparent of the requesting event, if any."""
    tracestate: str = ""
    """W3C tracestate of the requesting event, if any."""
    s3_endpoint: str = ""
    """URL of S3-compatible storage. If empty, AWS S3 is used."""
    s3_path_style: bool = True
    """Whether URLs have the bucket in the path instead of the host name."""
    static_keys: bool = False
    """Whether access keys come from the Secret `knative-lambda-storage`.

    If false, the service account's IAM role is used.
    """
    push_secret: str = ""
    """Secret with the executor's Docker config.json. Optional."""
    packages_secret: str = ""
    """Secret with any of PACKAGE_FILES, for the build's commands. Optional."""
    push_registry: str = ""
    """Registry host and port for pods, if nodes use another name. Defaults to the image's registry."""
    insecure_registry: bool = False
    """Whether the registry uses plain HTTP."""
    insecure_hosts: tuple[str, ...] = ()
    """Other registries that use plain HTTP, as host[:port]."""
    deadline_seconds: int = 1800
    """Maximum duration of the Job, in seconds."""
    start_grace_seconds: int = 300
    """Maximum time for the pod to be scheduled and pull its images, in seconds."""
    ttl_seconds: int = 3600
    """Seconds that a finished Job and its logs are kept."""
    finished: bool = False
    """Whether the Job has finished. Its spec is then frozen, because replacing it would rerun the build."""
    begun: bool = False
    """Whether the Job exists. If so, only `suspended` may change, because replacing it restarts the build."""
    suspended: bool = False
    """Whether the Job is queued. It then has no pod."""
    priority: str = "normal"
    """Priority in the build queue: low, normal, high or urgent."""
    queued_at: str = ""
    """Time when the build was queued, in RFC 3339 format. Empty if it is not queued."""
    scan: ScanArgs | None = None
    """Image scanner that runs before the monitor reports the result. None disables the scan."""
    architecture: str = ""
    """CPU architecture of the node, and therefore of the image. If empty, any node is used."""
    placement: Placement = ANYWHERE
    """RuntimeClass, node selector and tolerations of the build's pod."""
    executor: Compute = EXECUTOR_COMPUTE
    """The executor's requests and limits."""
    helper_millicores: int = 0
    """Minimum CPU limit of the monitor and of the compiler cache sidecar."""
    isolation: BuildIsolation | None = None
    """If set, the container that runs the tenant's code gets no credentials for the registry or storage."""

    @property
    def has_proxy(self) -> bool:
        """Whether the tenant's code reaches the registry through the registry proxy."""
        return self.isolation is not None and self.isolation.has_registry
