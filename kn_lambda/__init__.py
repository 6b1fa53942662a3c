"""`kn-lambda`: the command line for functions. It uses the control plane's HTTP API.

Without the `platform` extra, the only dependencies are packaging, pathspec, python-dotenv, PyYAML and
tree-sitter with two grammars. Slow imports are lazy, so that commands start fast.
"""

TYPE_CHECKING = False  # Importing typing would slow down `--help`.

__all__ = ["Context", "EmitError", "emit", "emit_async"]

if TYPE_CHECKING:
    from kn_lambda.handler_api import Context, EmitError, emit, emit_async
else:

    def __getattr__(name: str) -> object:
        """Import the handlers' names on first use, because no command needs them."""
        if name not in __all__:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        from importlib import import_module

        return getattr(import_module("kn_lambda.handler_api"), name)
