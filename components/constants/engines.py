"""Engines that update the functions' stacks."""

from typing import Final

EMBEDDED: Final = "embedded"
"""The engine in the control plane's process."""
AUTOMATION_API: Final = "automation-api"
"""Pulumi's CLI, which uses the same state files."""
ENGINES: Final = (EMBEDDED, AUTOMATION_API)
"""Engines that update functions, the default first."""
ENGINE_VARIABLE: Final = "PULUMI_ENGINE"
"""The variable of the stack key `engine`, for programs that do not load Pulumi's SDK with its group."""
