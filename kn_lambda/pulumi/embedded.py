"""Gives the provider to the standalone engine, which runs it in the same process as the program."""

from functools import partial

from engine.errors import Unsupported
from engine.provider import ProviderFactory
from kn_lambda.pulumi.declarations import Declarations
from kn_lambda.pulumi.platform_imports import make_importable


def provider_factory() -> ProviderFactory:
    """Return the factory of the `kn-lambda` package. Raises Unsupported if the program hides its modules."""
    try:
        make_importable("with the standalone engine, Function", "automation", "components", "service")
    except ImportError as error:
        raise Unsupported(f"{error}, or use Pulumi's CLI") from error
    from kn_lambda.pulumi.provider import FunctionProvider

    return partial(FunctionProvider, Declarations())  # A factory lasts for one command.
