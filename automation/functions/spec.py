"""What a user has asked for, apart from the code.

A build and a deployment each hold one Spec, and the function has no settings of its own. A change that fails,
is blocked or is rolled back therefore leaves nothing behind that would have to be undone.
"""

from dataclasses import dataclass, field, replace
from typing import Final

from automation.events.configuration import EMPTY_CONFIGURATION, Configuration
from automation.events.job_limits import JobLimits


@dataclass(frozen=True, kw_only=True)
class Spec:
    """Everything that determines a revision besides its code, and that the next change builds on."""

    configuration: Configuration = EMPTY_CONFIGURATION
    handler: str | None = None
    """The handler that an event named. Empty means auto-detected, and None means not recorded."""
    runtime: str | None = None
    """The runtime of the code, such as `python3.14`. Empty if it has none, and None if not recorded."""
    is_runtime_from_flag: bool = False
    runtime_pinned_by: str | None = None
    """What names the runtime and would undo an upgrade, such as `function.yaml`. None if not recorded."""
    default_runtime: str = ""
    """If `runtime` is empty, the one that the environment's base image or go.mod has selected."""
    is_runtime_default: bool = field(default=False, compare=False)
    """Whether the event and the project's files have left the version to the platform. It only informs."""
    jobs: JobLimits | None = None
    """Limits of Job runs, or None if Jobs are disabled."""
    from_file: tuple[str, ...] = ()
    """Names of the settings from function.yaml. Empty if no such file was deployed."""
    is_preview: bool | None = None
    """True in a temporary stage of an environment that keeps web functions warm, which exempts previews."""

    @property
    def image_runtime(self) -> str:
        """The runtime that the code was built on. Empty if it is unknown, or a Dockerfile has selected it."""
        return self.runtime or self.default_runtime

    def without_public_address(self) -> "Spec":
        """Return the spec of a function that is reachable only inside the cluster."""
        return replace(self, configuration=replace(self.configuration, public=None))

    def with_changes(self, before: "Spec", after: "Spec") -> "Spec":
        """Return a copy with the settings that differ between two other specs."""
        old, new = before.configuration, after.configuration
        changed = [name for name in old.settings | new.settings if old.with_settings_from(new, [name]) != old]
        taken_from_file = {*before.from_file} - {*after.from_file}
        return replace(
            self,
            configuration=self.configuration.with_settings_from(new, changed),
            handler=self.handler if before.handler == after.handler else after.handler,
            jobs=self.jobs if before.jobs == after.jobs else after.jobs,
            from_file=tuple(name for name in self.from_file if name not in taken_from_file),
        )


EMPTY_SPEC: Final = Spec()
"""A spec with no settings."""
