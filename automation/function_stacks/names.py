"""Decides whether a function has its default name or its fallback name.

A function that has a record keeps its name. A new one gets the fallback name if another function has or had
the default name, or if Knative could derive that name from another function's. A name without a hash and
without a reserved suffix can be nobody else's, so it needs no lookup and no claim.
"""

from typing import Final

from automation.events.model import FunctionId
from automation.function_stacks import records
from automation.function_stacks.claims import Claims
from automation.function_stacks.records import Record
from automation.ports import DeploymentEngine, ObjectStore
from components import naming

_MAX_CACHED: Final = 50_000


class FunctionNames:
    """Thread-safe. Methods raise what `records.read` raises."""

    def __init__(self, stacks: DeploymentEngine, objects: ObjectStore) -> None:
        self._stacks = stacks
        self._claims = Claims(objects, "functions")
        self._resolved: dict[FunctionId, FunctionId] = {}
        """A function's name never changes once it is recorded, so entries do not expire."""

    def read(self, function: FunctionId) -> Record:
        """Return a function's record. That of an unknown function has the name that it would get."""
        record = records.read(self._stacks, function)
        if record.is_known or not record.state.function.may_be_renamed:
            return record
        owners = self._claims.read(function.name)
        is_available = str(function) in owners if owners else not naming.reserved_for(function.name)
        return record if is_available else records.read(self._stacks, function.renamed())

    def resolve(self, function: FunctionId) -> FunctionId:
        """Return the ID with the function's name, which is never another function's."""
        if resolved := self.find_cached(function):
            return resolved
        record = self.read(function)
        if record.is_known:
            if len(self._resolved) >= _MAX_CACHED:
                self._resolved = {}
            self._resolved[function] = record.state.function
        return record.state.function

    def find_cached(self, function: FunctionId) -> FunctionId | None:
        """Return the result of `resolve` if that needs no request."""
        return self._resolved.get(function) if function.may_be_renamed else function

    def identify(self, stack: str) -> FunctionId | None:
        """Return a stack's function without reading its record. None if no claim tells it."""
        name = naming.function_of(stack)
        tenant, _, parser = name.removeprefix(naming.FUNCTION).partition("-")
        if (plain := FunctionId(tenant, parser)).stack == stack:
            return plain
        return next((FunctionId(*owner.split("/")) for owner in self._claims.read(name)), None)

    def claim(self, function: FunctionId) -> bool:
        """Reserve the name in an ID for its function. Return False if another function was first."""
        owner = str(function)
        return not function.may_be_renamed or owner in self._claims.claim(function.name, {owner})
