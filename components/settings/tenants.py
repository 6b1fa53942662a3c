"""Isolation between the tenants of an environment."""

from dataclasses import dataclass
from typing import ClassVar

from components.settings import values
from components.settings.fields import Group, setting


@dataclass(frozen=True, kw_only=True)
class TenantSettings(Group):
    """Whether tenants have to trust each other."""

    PREFIX: ClassVar[str] = "tenant"

    isolation: bool = setting(values.flag, False, variable="TENANT_ISOLATION")
    """Whether a tenant's functions and builds are isolated from those of other tenants.

    `kn-lambda env up` and `env new` set it to `true` for a new stack. For an existing stack,
    `kn-lambda env doctor` lists what would stop working.
    """
