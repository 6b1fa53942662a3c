"""The holder of a credential, with its permissions and its tenant."""

from dataclasses import dataclass
from typing import Final

from automation.events.model import Sender
from automation.secrets.stored_tokens import StoredToken
from components.naming import stages
from components.settings.token_rules import APPROVE, DATA, DEPLOY, OPERATE, RIGHTS
from service.http.errors import AccessDenied

_DEFAULT_PERMISSIONS: Final = RIGHTS[OPERATE]
"""Permissions of a token without `rights=`."""


@dataclass(frozen=True, kw_only=True)
class Holder:
    """The owner of a token."""

    name: str = ""
    """The token's `name=` value, or an empty string if it has none."""
    also: tuple[str, ...] = ()
    """Other names of the same person."""
    rights: frozenset[str] = _DEFAULT_PERMISSIONS
    tenant: str = ""
    """The only tenant, or the only stages, that the holder may access. See `stages.includes`."""
    temporary_only: bool = False
    """Whether the holder may change only temporary stages."""
    fingerprint: str = ""
    """Identifies the value of a token in the token file."""
    stored: StoredToken | None = None
    """The record of a token that was created through the API."""
    identified: bool = False
    """Whether an identity provider signed the user in. That provider then also handles sign-out."""

    @property
    def sorted_permissions(self) -> list[str]:
        """The permissions in the order of RIGHTS."""
        return [permission for permission in RIGHTS if permission in self.rights]

    @property
    def granted(self) -> frozenset[str]:
        """The permissions, with `data`, which `deploy` includes although it is not listed."""
        return self.rights | {DATA} if DEPLOY in self.rights else self.rights

    @property
    def sees_data(self) -> bool:
        """Whether the holder may see recorded invocation data. A deployer could log it anyway."""
        return DATA in self.granted

    @property
    def sender(self) -> Sender:
        """The sender of events with this token."""
        return Sender(
            name=self.name,
            also=self.also,
            deploys=DEPLOY in self.rights,
            operates=OPERATE in self.rights,
            approves=APPROVE in self.rights,
            temporary_only=self.temporary_only,
        )

    def may_access(self, tenant: str) -> bool:
        """Return whether the holder may access a tenant ID, or all IDs of a scope."""
        return stages.includes(self.tenant, tenant)

    def require(self, permission: str) -> None:
        """Check that the token has a permission. Raises AccessDenied."""
        if permission not in self.granted:
            granted = ", ".join(self.sorted_permissions)
            if self.identified:
                raise AccessDenied(f"{self.name} lacks the {permission} permission (granted: {granted})")
            raise AccessDenied(
                f"this token lacks the {permission} permission (granted: {granted}); request a token with "
                f"rights={permission}"
            )
