"""Knative Lambda for Pulumi programs. See docs/guides/pulumi.md.

  resources         Function and Provider, the classes that programs declare
  schema.json       the package's schema, from which Pulumi generates SDKs for other languages
  provider          the lifecycle of a Function, for both engines
  inputs            validates and compares a Function's inputs
  declarations      which functions the running program declares, for all of its providers
  connection        the provider's configuration, and its client of the control plane
  deployment        plans and deploys a Function with the CLI's code
  secret_variables  stores secret variables in the function's Secret
  server            serves the provider to Pulumi's CLI over gRPC
  embedded          gives the provider to the standalone engine
  platform_imports  makes the platform's packages importable in a user's program

Function and Provider import only Pulumi's SDK, so a program can have its own `components` or `service`
package. The components are imported on first access.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

from kn_lambda.pulumi.platform_imports import make_importable
from kn_lambda.pulumi.resources import Function, Provider

if TYPE_CHECKING:
    from components.function import FunctionArgs, FunctionComponent
    from components.platform import Platform
    from components.settings import PlatformSettings

__all__ = ["Function", "FunctionArgs", "FunctionComponent", "Platform", "PlatformSettings", "Provider"]

_COMPONENT_MODULES: Final = {
    "FunctionArgs": "components.function",
    "FunctionComponent": "components.function",
    "Platform": "components.platform",
    "PlatformSettings": "components.settings",
}


def __getattr__(name: str) -> Any:
    """Import a component on first access."""
    if name not in _COMPONENT_MODULES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    make_importable(name, "components", "kn_common")
    return getattr(import_module(_COMPONENT_MODULES[name]), name)
