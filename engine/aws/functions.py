"""The provider's functions, which look up the account, its clusters and its credentials.

Arguments and results are those of pulumi-aws 7 (`sdk/python/pulumi_aws/get_*.py`,
`iam/get_policy_document.py`, `ecr/get_authorization_token.py`). terraform:
internal/service/{sts,meta,iam,ecr}/*_data_source.go.
"""

import base64
from collections.abc import Callable
from typing import Final

from engine.aws.api_parameters import format_time
from engine.aws.client import Aws
from engine.aws.iam_identities import find_oidc_provider
from engine.aws.policy_document import policy_document
from engine.aws.schema import Json
from engine.provider import ProviderError
from engine.values.model import secret


def call(aws: Aws, token: str, args: Json) -> Json:
    """Call a function by its token. Raises ProviderError if it is not supported."""
    function = FUNCTIONS.get(token)
    if function is None:
        supported = ", ".join(sorted(FUNCTIONS))
        raise ProviderError(
            f"the function {token} is not supported by the standalone engine; "
            f"supported functions: {supported}"
        )
    return function(aws, args)


def _caller_identity(aws: Aws, args: Json) -> Json:
    identity = aws.session.identity()
    account = identity["Account"]
    return {"id": account, "accountId": account, "arn": identity["Arn"], "userId": identity["UserId"]}


def _region(aws: Aws, args: Json) -> Json:
    details = aws.session.partition(aws.region)["regions"].get(aws.region, {})
    endpoint = f"ec2.{aws.region}.{aws.dns_suffix}"
    return {
        "id": aws.region,
        "name": aws.region,
        "region": aws.region,
        "description": details.get("description", ""),
        "endpoint": endpoint,
    }


def _partition(aws: Aws, args: Json) -> Json:
    reverse = ".".join(reversed(aws.dns_suffix.split(".")))
    return {
        "id": aws.partition,
        "partition": aws.partition,
        "dnsSuffix": aws.dns_suffix,
        "reverseDnsPrefix": reverse,
    }


def _authorization_token(aws: Aws, args: Json) -> Json:
    registry = {"registryIds": [args["registryId"]]} if args.get("registryId") else {}
    authorization = aws.call("ecr", "get_authorization_token", **registry)["authorizationData"][0]
    user, _, password = base64.b64decode(authorization["authorizationToken"]).decode().partition(":")
    return {
        "id": aws.region,
        "region": aws.region,
        "authorizationToken": secret(authorization["authorizationToken"]),
        "expiresAt": format_time(authorization["expiresAt"]),
        "password": secret(password),
        "proxyEndpoint": authorization["proxyEndpoint"],
        "userName": user,
        **({"registryId": args["registryId"]} if args.get("registryId") else {}),
    }


def _eks_cluster(aws: Aws, args: Json) -> Json:
    cluster = aws.call("eks", "describe_cluster", name=args["name"])["cluster"]
    identities = [{"oidcs": [cluster["identity"]["oidc"]]}]
    return {"id": args["name"], "name": args["name"], "arn": cluster["arn"], "identities": identities}


def _oidc_provider(aws: Aws, args: Json) -> Json:
    if not args.get("url"):
        raise ProviderError("the standalone engine finds an OIDC provider only by its url")
    if not (arn := find_oidc_provider(aws, args)):
        raise ProviderError(f"IAM has no OIDC provider for {args['url']}")
    return {"id": arn, "arn": arn}


def _policy_document(aws: Aws, args: Json) -> Json:
    return policy_document(args)


FUNCTIONS: Final[dict[str, Callable[[Aws, Json], Json]]] = {
    "aws:index/getCallerIdentity:getCallerIdentity": _caller_identity,
    "aws:index/getRegion:getRegion": _region,
    "aws:index/getPartition:getPartition": _partition,
    "aws:iam/getPolicyDocument:getPolicyDocument": _policy_document,
    "aws:iam/getOpenIdConnectProvider:getOpenIdConnectProvider": _oidc_provider,
    "aws:eks/getCluster:getCluster": _eks_cluster,
    "aws:ecr/getAuthorizationToken:getAuthorizationToken": _authorization_token,
}
