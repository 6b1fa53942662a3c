"""Decides which errors end a command over many functions."""

from http import HTTPStatus

from kn_lambda.api.responses import ResponseError
from kn_lambda.errors import CommandError, UnreachableError


def raise_if_fatal(error: CommandError) -> None:
    """Raise the error if the token is invalid or the control plane is unreachable.

    Any other error is the result of one function, and must not affect the others.
    """
    if isinstance(error, ResponseError):
        response = error.response
        is_from_gateway = response.status >= HTTPStatus.BAD_GATEWAY and not response.reason
        if response.status == HTTPStatus.UNAUTHORIZED or is_from_gateway:
            raise error
    elif isinstance(error, UnreachableError):
        raise error
