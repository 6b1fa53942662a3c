"""The platform's stack configuration as typed groups. All mistakes are reported at once.

  stack_configuration  PlatformSettings: all groups in one object, read from a program's configuration
  environment_defaults  quotas and sizes of dev, stg and prd (pure)
  inputs      accepts typed values and outputs from a program
  fields      declares the options of a group: keys, variables, allowed values and defaults (pure)
  shared_settings  the values that a group can read from other groups (pure)
  values      parses the text of one value (pure)

The other modules hold the groups of keys. docs/reference/stack-keys.md is generated from the
docstrings of their fields.
"""

import importlib
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from components.naming import ENVIRONMENTS
    from components.settings.delivery import EVENT_TYPES, RESPONSES
    from components.settings.inputs import SettingsError
    from components.settings.registry import REGISTRIES
    from components.settings.stack_configuration import KEYS, PlatformSettings

__all__ = [
    "ENVIRONMENTS",
    "EVENT_TYPES",
    "KEYS",
    "REGISTRIES",
    "RESPONSES",
    "PlatformSettings",
    "SettingsError",
]

_MODULES: Final = ("stack_configuration", "delivery", "registry")


def __getattr__(name: str) -> Any:
    """Import these names lazily, because they load Pulumi's SDK, which small programs do not need."""
    if name in __all__:
        for module in _MODULES:
            if hasattr(imported := importlib.import_module(f"components.settings.{module}"), name):
                return getattr(imported, name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
