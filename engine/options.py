"""Options of an operation: the flags of Pulumi's CLI, as data."""

from dataclasses import dataclass
from typing import Final

from engine.cancellation import Cancellation


@dataclass(frozen=True, kw_only=True)
class Options:
    """Options of an operation. The defaults match the Pulumi CLI.

    Resources are given as URNs or patterns. `*` matches any characters except `:`, and `**` matches any
    characters.
    """

    refresh: bool = False
    """Update the state from the real resources first."""
    targets: tuple[str, ...] = ()
    """Change only these resources and their providers. Empty means all."""
    target_dependents: bool = False
    """Include the resources that depend on targets."""
    excludes: tuple[str, ...] = ()
    """Leave these resources unchanged. Ignored if there are targets."""
    exclude_dependents: bool = False
    """Leave resources that depend on excluded ones unchanged too."""
    replace: tuple[str, ...] = ()
    """Replace these resources even if nothing differs. Also list them as targets to change nothing else."""
    preview_first: bool = False
    """For `up`: run a preview first, and change nothing if it fails."""
    preview_only: bool = False
    """For refresh and destroy: report the steps without running them, and take no lock."""
    continue_on_error: bool = False
    """Continue with resources that do not depend on a failed one. The operation still reports failure."""
    parallel: int | None = None
    """Maximum number of concurrent provider calls. None uses the engine's own limit."""
    lock_timeout: float = 0.0
    """Seconds to wait for a stack that is locked."""
    cancellation: Cancellation | None = None
    """Stops the operation from another thread or a signal handler."""


DEFAULTS: Final = Options()
"""The default options."""
