"""Keeps two tenants from sharing a Secret prefix, and two functions from sharing their own Secret.

Clients derive these names themselves and specs contain them, so a second user cannot get another name. It is
rejected instead. Only names with a short hash are claimed.

Earlier releases recorded no claims. The first claim of a name therefore goes to those who already use it, if
there are any. If several tenants own a prefix for that reason, each Secret below it is claimed separately.
"""

from collections.abc import Callable, Iterable, Iterator, Set
from typing import NamedTuple

from automation.errors import InvalidEvent
from automation.events.model import FunctionId
from automation.function_stacks.claims import Claims
from automation.function_stacks.function_list import FunctionList
from automation.ports import ObjectStore
from automation.secrets.function_secrets import list_indexed, secret_name_of
from components import naming
from components.naming import stages


class _Use(NamedTuple):
    """A function that has written or references a Secret with its tenant's prefix."""

    function: FunctionId
    secret: str


class SecretOwners:
    """Thread-safe. Methods raise InvalidEvent if a name is another's, and DependencyUnavailable.

    With `dry_run`, the caller does not become the owner of a free name.
    """

    def __init__(self, objects: ObjectStore, functions: FunctionList) -> None:
        self._objects = objects
        self._functions = functions
        self._tenant_claims = Claims(objects, "secrets-of-tenants")
        self._function_claims = Claims(objects, "secrets-of-functions")

    def require_for_tenant(self, tenant: str, secrets: Iterable[str], *, dry_run: bool) -> None:
        """Check that those of the Secrets that have a tenant's prefix are not another tenant's."""
        prefix = naming.secret_prefix(tenant)
        names = sorted({secret for secret in secrets if secret.startswith(prefix)})
        if not (names and naming.has_short_hash(prefix)):
            return

        def find_users(name: str) -> Set[str]:
            # IDs with the same prefix differ only in case and punctuation.
            scopes = {letter + stages.WILDCARD for letter in (tenant[0].lower(), tenant[0].upper())}
            uses = (use for scope in scopes for use in self._list_uses(scope, tenant))
            return {
                function.third_party_id
                for function, secret in uses
                if name in (secret, naming.secret_prefix(function.third_party_id))
            }

        def require(name: str) -> Set[str]:
            owners = _find_owners(self._tenant_claims, name, tenant, find_users, dry_run=dry_run)
            if tenant not in owners:
                raise InvalidEvent(
                    f"tenant {tenant} cannot use the Secret {names[0] if name == prefix else name}: another "
                    "tenant's ID results in the same name; ask the operator for another tenant ID"
                )
            return owners

        if len(require(prefix)) > 1:
            for name in names:
                require(name)

    def require_for_function(self, function: FunctionId, *, dry_run: bool) -> None:
        """Check that a function's own Secret, or the shared one for `shared_owner`, is not another's."""
        name, tenant = secret_name_of(function), function.third_party_id
        self.require_for_tenant(tenant, [name], dry_run=dry_run)
        if not naming.has_short_hash(name):
            return

        def find_users(name: str) -> Set[str]:
            users = (user for user, secret in self._list_uses(tenant, tenant) if secret == name)
            return {user.parser_id for user in users if secret_name_of(user) == name}

        owners = _find_owners(self._function_claims, name, function.parser_id, find_users, dry_run=dry_run)
        if function.parser_id not in owners:
            raise InvalidEvent(
                f"{function} cannot have the Secret {name}: the name of the function {min(owners)} results "
                "in the same name; choose another name for this function"
            )

    def _list_uses(self, scope: str, for_tenant: str) -> Iterator[_Use]:
        yield from (_Use(owner, secret_name_of(owner)) for owner in list_indexed(self._objects, scope))
        for entry in self._functions.summaries(scope, for_tenant=for_tenant):
            function = FunctionId.from_json(entry)
            prefix = naming.secret_prefix(function.third_party_id)
            secrets = (reference.partition("/")[0] for reference in entry.get("secrets", ()))
            yield from (_Use(function, secret) for secret in secrets if secret.startswith(prefix))


def _find_owners(
    claims: Claims, name: str, caller: str, find_users: Callable[[str], Set[str]], *, dry_run: bool
) -> Set[str]:
    """Return the owners of a name. Without a claim, they are its users, or else the caller."""
    if owners := claims.read(name):
        return owners
    users = find_users(name)
    return claims.claim(name, users or {caller}) if users or not dry_run else {caller}
