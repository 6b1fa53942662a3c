"""Environment variables of functions that are the platform's own, because they steer it.

Nobody else sets them: a specification that names one is refused, and their values win over those of an image
and of specifications from before a name was taken. Whatever else the platform sets is a default.
"""

from dataclasses import dataclass, fields
from typing import Final


@dataclass(frozen=True, kw_only=True)
class Own:
    """Those of every function. None: not set. Empty: as if not set, and an image cannot set it either."""

    THIRD_PARTY_ID: str
    PARSER_ID: str
    FUNCTION_NAME: str
    FUNCTION_NAMESPACE: str
    HANDLER: str | None
    TIMEOUT_SECONDS: str
    BROKER_URL: str
    REPORT_CONTEXT: str
    REPORT_REFUSED: str
    DURABLE: str = ""


@dataclass(frozen=True, kw_only=True)
class OwnOfDurable:
    """Those of durable functions. Others may set the ones of AWS, which its other tools read too."""

    DURABLE: str = "true"
    AWS_ENDPOINT_URL_LAMBDA: str
    """Leads AWS's durable execution SDKs to the service."""


@dataclass(frozen=True, kw_only=True)
class OwnOfPublic:
    """Those of public functions, which have the wrapper guard requests from outside."""

    FUNCTION_PUBLIC_URL: str
    FUNCTION_TOKEN_FROM: str
    """Name of the variable with the tokens of callers."""
    FUNCTION_SIGNATURE_FROM: str
    """Name of the variable with the keys of their signatures."""


RESERVED: Final = frozenset(each.name for each in fields(Own)) | {
    "K_CONFIGURATION",
    "K_REVISION",
    "K_SERVICE",
    "KNATIVE_LAMBDA_CALLS",
    "KNATIVE_LAMBDA_TRIAL",
    "PORT",
}
"""Names that a specification cannot set, with those that Knative sets, and those of kept calls and trials."""

RESERVED_IF_DURABLE: Final = RESERVED | {each.name for each in fields(OwnOfDurable)}
"""Names that the specification of a durable function cannot set."""


def refusal(name: str) -> str:
    """Return why a specification cannot have a name, and what to do."""
    remedy = f"choose another name, or remove the variable (deploy with `--unset {name}`)"
    return f"{name} is reserved by the platform; {remedy}"
