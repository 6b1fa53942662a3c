"""Describes the objects that cert-manager creates to solve an ACME HTTP-01 challenge.

Each challenge gets a pod and a Service in the functions' namespace. The Service type defaults to NodePort
(cert-manager, pod.go and service.go in pkg/issuer/acme/http). The pod meets the Pod Security Standard
`restricted`. The platform's admission policies do not select it.
"""

from typing import Final

from components.manifests.containers import Compute

LABELS: Final = {"acme.cert-manager.io/http01-solver": "true"}
PORT: Final = 8089

COMPUTE: Final = Compute(cpu_requests=10, memory_requests=64, cpu_limits=100, memory_limits=64)
"""cert-manager's defaults (internal/apis/config/controller/v1alpha1/defaults.go)."""

MAX_CONCURRENT_CHALLENGES: Final = 10
"""The number of concurrent challenges that the quota allows. cert-manager retries the others."""
