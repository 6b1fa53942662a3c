"""The arguments of a build, shared by the Kaniko Job and its monitor."""

from dataclasses import dataclass
from typing import Final

from components.manifests.containers import Compute
from components.manifests.scan import ScanArgs

EXECUTOR_COMPUTE: Final = Compute(cpu_requests=500, memory_requests=1024, cpu_limits=2000, memory_limits=4096)
"""The executor's default resources."""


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
    """Id of the build; a label value."""
    content_hash: str
    """SHA-256 of the build context, 64 hex digits."""
    context_bucket: str
    context_key: str
    """Key of the build context, a gzip tar with a Dockerfile at its top."""
    image: str
    """Repository and tag of the built image."""
    reused_image: str = ""
    """Earlier image by digest, whose code alone is replaced. Empty: the image is built."""
    cache_repository: str
    """Repository for cached layers."""
    compiler: str = ""
    """Tag of the cached compiler in that repository, reused when code changes. Empty: nothing is compiled."""
    executor_image: str
    """Kaniko's executor, or a compatible image."""
    monitor_image: str
    """The service's image, which contains the `monitor` package."""
    broker_url: str
    """URL of the Broker's ingress, for the monitor's result event."""
    region: str
    correlation_id: str
    """Correlation id, copied from the requesting event to the result."""
    traceparent: str = ""
    """W3C traceparent of the requesting event. Empty: none."""
    tracestate: str = ""
    """W3C tracestate of the requesting event. Empty: none."""
    s3_endpoint: str = ""
    """URL of S3-compatible storage; empty: AWS."""
    s3_path_style: bool = True
    """Whether URLs have the bucket in the path instead of the host name."""
    static_keys: bool = False
    """Whether access keys come from the Secret `knative-lambda-storage`.

    False: the service account's IAM role.
    """
    push_secret: str = ""
    """Secret with the executor's Docker config.json. Empty: none."""
    packages_secret: str = ""
    """Secret with any of PACKAGE_FILES, for the build's commands. Empty: none."""
    push_registry: str = ""
    """Registry host and port for pods, if nodes use another name. Empty: the image's own."""
    insecure_registry: bool = False
    """Whether the registry uses plain HTTP."""
    deadline_seconds: int = 1800
    """Maximum duration of the Job, in seconds."""
    start_grace_seconds: int = 300
    """Maximum time for the pod to be scheduled and pull its images, in seconds."""
    ttl_seconds: int = 3600
    """Seconds that a finished Job and its logs are kept."""
    finished: bool = False
    """Whether the Job has ended. Its spec is then frozen: a replacement would build again."""
    begun: bool = False
    """Whether the Job exists. Then only `suspended` may change: a replacement would start again."""
    suspended: bool = False
    """Whether the Job is queued. It then has no pod."""
    priority: str = "normal"
    """Priority in the build queue: low, normal, high or urgent."""
    queued_at: str = ""
    """Time when the build was queued, RFC 3339. Empty: it is not queued."""
    scan: ScanArgs | None = None
    """Scanner for the image, which runs before the monitor reports. None: no scan."""
    architecture: str = ""
    """Architecture of the node and so of the image. Empty: any."""
    executor: Compute = EXECUTOR_COMPUTE
    """The executor's requests and limits."""
