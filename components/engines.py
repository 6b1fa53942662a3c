"""Engines that update the functions' stacks."""

from typing import Final

EMBEDDED: Final = "embedded"
"""The engine in the control plane's process."""
AUTOMATION_API: Final = "automation-api"
"""Pulumi's CLI, which uses the same state files."""
ENGINES: Final = (EMBEDDED, AUTOMATION_API)
"""Engines that update functions, the default first."""
