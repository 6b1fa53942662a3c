"""`python -m service.registry_proxy RULES RESULT_FILE`: serves one build on the pod's loopback address.

RULES is a `ProxyRules` in JSON. The credentials come from the environment, see `create_repository_client`.
"""

import os
import sys
from collections.abc import Mapping
from functools import partial
from pathlib import Path

import uvicorn

from automation.adapters.registry_client import Repository
from automation.adapters.registry_credentials import create_repository_client
from components.manifests import aws_regions
from components.manifests.registry_proxy import HOST, PORT, ProxyRules
from kn_common.job_variables import ECR_REGION, INSECURE_REGISTRY
from service.registry_proxy.access import BuildAccess
from service.registry_proxy.app import create_app


def connect(
    rules: ProxyRules, environ: Mapping[str, str], repository: str, has_credentials: bool
) -> Repository:
    """Return a repository's client. Only ECR gets a token, and only the listed hosts plain HTTP."""
    host = repository.partition("/")[0]
    ecr = aws_regions.cloud_from_registry_host(host)
    credentials = {"DOCKER_CONFIG": environ.get("DOCKER_CONFIG", ""), ECR_REGION: ecr.region if ecr else ""}
    options = {
        **(credentials if has_credentials else {}),
        **({INSECURE_REGISTRY: "true"} if host in rules.insecure_hosts else {}),
    }
    return create_repository_client(repository, options)


def main(rules: str, result_file: str) -> None:
    """Serve until the process is stopped."""
    parsed = ProxyRules.from_json(rules)
    app = create_app(BuildAccess(parsed, partial(connect, parsed, os.environ), Path(result_file)))
    # Kaniko tries TLS first, which would log a warning for each connection.
    uvicorn.run(
        app, host=HOST, port=PORT, log_level="error", lifespan="off", ws="none", timeout_graceful_shutdown=1
    )


if __name__ == "__main__":
    main(*sys.argv[1:])
