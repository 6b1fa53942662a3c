"""Records the requests that the platform sends to S3 and ECR, as pairs of an IAM action and a resource.

The mapping follows AWS's Service Authorization Reference. A request that it lacks raises KeyError.
"""

import contextlib
import re
from unittest import mock
from urllib.parse import parse_qs, unquote, urlsplit

import botocore.handlers
import urllib3

from tests.automation.failing_proxy import proxy
from tests.components.examples import ACCOUNT, ECR

S3 = "arn:aws:s3:::"
REPOSITORY = f"arn:aws:ecr:us-west-2:{ACCOUNT}:repository/"
_LISTING_PARAMETERS = {
    "list-type",
    "prefix",
    "delimiter",
    "max-keys",
    "encoding-type",
    "start-after",
    "continuation-token",
}
_S3_ACTIONS = {
    "GET bucket": "ListBucket",
    "HEAD bucket": "ListBucket",
    "GET bucket versioning": "GetBucketVersioning",
    "GET object": "GetObject",
    "HEAD object": "GetObject",
    "PUT object": "PutObject",
    "DELETE object": "DeleteObject",
}
_REGISTRY_ACTIONS = {
    "GET manifests": "BatchGetImage",
    "PUT manifests": "PutImage",
    "HEAD blobs": "BatchCheckLayerAvailability",
    "GET blobs": "GetDownloadUrlForLayer",
    "POST blobs": "InitiateLayerUpload",
    "PATCH blobs": "UploadLayerPart",
    "PUT blobs": "CompleteLayerUpload",
}


@contextlib.contextmanager
def record_s3(target):
    """Yield the URL of a proxy for the storage, and a set that is filled when the block ends."""
    received, permissions = [], set()
    with proxy(target) as (forwarder, url):
        forward = forwarder.answer

        def record(handler):
            received.append((handler.command, urlsplit(handler.path), handler.headers))
            forward(handler)

        forwarder.answer = record
        versioned = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        forwarder.fail("GET", "?versioning", forwarder.respond_with(200, versioned))
        yield url, permissions
    permissions.update(permission for request in received for permission in _list_s3_permissions(*request))


def _list_s3_permissions(method, url, headers):
    path = unquote(url.path).strip("/")
    bucket, _, key = path.partition("/")
    subresources = parse_qs(url.query, keep_blank_values=True).keys() - _LISTING_PARAMETERS
    action = _S3_ACTIONS[" ".join([method, "object" if key else "bucket", *subresources])]
    yield f"s3:{action}", S3 + path
    if action == "GetObject":  # Without this permission, a missing object results in 403 instead of 404.
        yield "s3:ListBucket", S3 + bucket
    if "If-Match" in headers:
        yield "s3:GetObject", S3 + path
    if source := headers.get("X-Amz-Copy-Source"):
        yield "s3:GetObject", S3 + unquote(source).strip("/")


@contextlib.contextmanager
def record_ecr(registry):
    """Yield the set of permissions. The one repository of `registry` stands in for all of ECR's."""
    permissions, send = set(), urllib3.PoolManager.request

    def record_api_call(params, model, **_):
        names = (
            [params["repositoryName"]] if "repositoryName" in params else params.get("repositoryNames", ())
        )
        permissions.update(
            (f"ecr:{model.name}", arn) for arn in [REPOSITORY + name for name in names] or ["*"]
        )

    def redirect(_, method, url, *, headers, **options):
        name, kind, rest = re.fullmatch(f"https://{ECR}/v2/(.+?)/(manifests|blobs)/(.*)", url).groups()
        if "Authorization" not in headers:
            return urllib3.HTTPResponse(status=401, headers={"WWW-Authenticate": "Basic"})
        permissions.add((f"ecr:{_REGISTRY_ACTIONS[f'{method} {kind}']}", REPOSITORY + name))
        local_url = f"http://{registry.address}/v2/functions/{kind}/{rest}"
        response = send(pool, method, local_url, headers=headers, **options)
        if location := response.headers.get("Location"):
            response.headers["Location"] = location.replace("/functions/", f"/{name}/")
        return response

    handlers = [*botocore.handlers.BUILTIN_HANDLERS, ("before-parameter-build.ecr", record_api_call)]
    with (
        urllib3.PoolManager() as pool,
        mock.patch.object(botocore.handlers, "BUILTIN_HANDLERS", handlers),
        mock.patch.object(urllib3.PoolManager, "request", redirect),
    ):
        yield permissions
