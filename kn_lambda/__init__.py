"""Knative Lambda's Python client, the types for handlers, and the `kn-lambda` command line.

Without the `platform` extra, the only dependencies are packaging, python-dotenv, PyYAML,
semantic-version and tree-sitter with two grammars. Slow imports are lazy, so that commands start fast.
"""

TYPE_CHECKING = False  # Importing typing would slow down `--help`.

__all__ = [
    "AccessDenied",
    "Client",
    "ClientError",
    "Context",
    "Deployment",
    "DeploymentFailed",
    "EmitError",
    "InvalidRequest",
    "Invocation",
    "InvocationFailed",
    "JsonText",
    "NotFound",
    "Pending",
    "PublishedEvent",
    "Unavailable",
    "emit",
    "emit_async",
]

if TYPE_CHECKING:
    from kn_lambda.handler_api import Context, EmitError, emit, emit_async
    from kn_lambda.sdk.client import Client, Deployment, Invocation, PublishedEvent
    from kn_lambda.sdk.errors import (
        AccessDenied,
        ClientError,
        DeploymentFailed,
        InvalidRequest,
        InvocationFailed,
        NotFound,
        Pending,
        Unavailable,
    )
    from kn_lambda.sdk.json_values import JsonText
else:

    def __getattr__(name: str) -> object:
        """Import the public names on first use, because no command needs them."""
        if name not in __all__:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        from importlib import import_module

        modules = (
            import_module(f"kn_lambda.{each}")
            for each in ("handler_api", "sdk.errors", "sdk.json_values", "sdk.client")
        )
        return next(getattr(module, name) for module in modules if hasattr(module, name))
