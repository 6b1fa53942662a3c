"""Reads the outputs and resources of stacks without a lock."""

from collections.abc import Callable

from engine.errors import StackNotFound
from engine.provider import Properties
from engine.state import checkpoint, urns
from engine.state.checkpoint import Document
from engine.state.codec import Codec
from engine.state.encryption import Secrets
from engine.state.snapshot import Snapshot
from kn_common.state_storage.stack_files import Storage
from kn_common.state_storage.stack_names import StackRef


class StackReader:
    """Reads the stored stacks of one backend, without a lock. Thread-safe.

    `secrets` returns the Secrets object that decrypts a state with the given salt record.
    """

    def __init__(self, storage: Storage, secrets: Callable[[str | None], Secrets]) -> None:
        self._storage = storage
        self._secrets = secrets

    def outputs(self, stack: StackRef) -> Properties:
        """Return a stack's outputs, with secrets wrapped. Raises StackNotFound."""
        return self.decoded_outputs(self._load_document(stack))

    def snapshot(self, stack: StackRef) -> Snapshot:
        """Return a stack's snapshot. Raises StackNotFound."""
        document = self._load_document(stack)
        return Codec(self._secrets(document.salt)).decode(document)

    def decoded_outputs(self, document: Document) -> Properties:
        """Return the outputs in a checkpoint without decoding the rest."""
        stack_resources = (raw for raw in document.resources if raw.get("type") == urns.STACK_TYPE)
        raw: Properties = next(stack_resources, {}).get("outputs") or {}
        return Codec(self._secrets(document.salt)).value(raw) if document.special else raw

    def _load_document(self, stack: StackRef) -> Document:
        data = self._storage.load(stack)
        if data is None:
            raise StackNotFound(f"no stack named {stack.name!r} found in project {stack.project!r}")
        return checkpoint.parse(data)
