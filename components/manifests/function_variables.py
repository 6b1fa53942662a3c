"""The environment variables that the platform reserves in functions.

A specification that sets one is rejected. Their values override those of an image, and those of
specifications written before the name was reserved. All other variables that the platform sets are defaults.
"""

from dataclasses import dataclass, fields
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    import pulumi


@dataclass(frozen=True, kw_only=True)
class ReservedVariables:
    """The variables of every function.

    None leaves a variable unset. An empty string also overrides a value that the image sets.
    """

    THIRD_PARTY_ID: str
    PARSER_ID: str
    FUNCTION_NAME: str
    FUNCTION_NAMESPACE: "pulumi.Input[str]"
    HANDLER: str | None
    TIMEOUT_SECONDS: str
    BROKER_URL: "pulumi.Input[str]"
    REPORT_CONTEXT: str
    REPORT_REFUSED: str
    DURABLE: str = ""


@dataclass(frozen=True, kw_only=True)
class DurableVariables:
    """The variables of durable functions. Other functions may set the AWS ones, for AWS tools."""

    DURABLE: str = "true"
    AWS_ENDPOINT_URL_LAMBDA: str
    """Points the AWS durable execution SDKs to the control plane."""


@dataclass(frozen=True, kw_only=True)
class PublicVariables:
    """The variables of public functions, with which the wrapper authenticates external requests."""

    FUNCTION_PUBLIC_URL: str
    FUNCTION_TOKEN_FROM: str
    """Name of the variable with the tokens of callers."""
    FUNCTION_SIGNATURE_FROM: str
    """Name of the variable with the keys of their signatures."""


RETRY_ERRORS: Final = "KNATIVE_LAMBDA_RETRY_ERRORS"
"""The variable with `spec.retries.errors`."""

SECRET_NAMES: Final = "KNATIVE_LAMBDA_SECRETS"  # noqa: S105 - a name
"""The variable that lists the variables whose values a wrapper removes from errors."""

RESERVED: Final = frozenset(each.name for each in fields(ReservedVariables)) | {
    "K_CONFIGURATION",
    "K_REVISION",
    "K_SERVICE",
    "KNATIVE_LAMBDA_CALLS",
    "KNATIVE_LAMBDA_POD",
    "KNATIVE_LAMBDA_RECORDS",
    "KNATIVE_LAMBDA_TRIAL",
    "PORT",
    RETRY_ERRORS,
    SECRET_NAMES,
}
"""Names that a specification cannot set, including those of Knative, invocation history and replay tests."""

RESERVED_IF_DURABLE: Final = RESERVED | {each.name for each in fields(DurableVariables)}
"""Names that the specification of a durable function cannot set."""


def default_aws_variables(region: str, *, has_role: bool = False) -> dict[str, str]:
    """Return the defaults of a durable function.

    AWS clients require access keys, but the control plane ignores them and checks the run's token.
    A function with an IAM role gets none, because clients would prefer them to the role.
    """
    regions = dict.fromkeys(("AWS_REGION", "AWS_DEFAULT_REGION"), region)
    keys = dict.fromkeys(("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"), "durable")
    return regions if has_role else regions | keys


def reserved_name_message(name: str) -> str:
    """Return the error message for a reserved name."""
    remedy = f"choose another name, or remove the variable (CLI: deploy with `--unset {name}`)"
    return f"{name} is reserved by the platform; {remedy}"
