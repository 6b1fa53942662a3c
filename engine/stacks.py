"""The stored stacks of one backend: create, read, rename, import, edit and remove them.

None of this needs a provider. `api.Engine` adds the deployments.
"""

import contextlib
import datetime
import json
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Final

from engine.errors import CheckpointRefused, EngineError, StackAlreadyExists, StackNotFound, UpdateCanceled
from engine.provider import Properties
from engine.results import ResourceRecord, StackOutputs, StackSummary
from engine.stack_reader import StackReader
from engine.state import checkpoint, encryption, integrity, renaming, urns
from engine.state.checkpoint import Document
from engine.state.codec import Codec
from engine.state.encryption import Secrets
from engine.state.snapshot import Snapshot
from engine.values.model import contains_secret, contains_unknown, unwrap
from engine.values.signatures import UNKNOWN_TEXT
from kn_common.state_storage.backend import Backend
from kn_common.state_storage.errors import WaitCanceled
from kn_common.state_storage.listing import ListedStack
from kn_common.state_storage.locks import StackMutexes
from kn_common.state_storage.stack_files import (
    ABSENT,
    PULUMI_DEFAULTS,
    Storage,
    StorageOptions,
    checkpoint_version,
)
from kn_common.state_storage.stack_names import StackRef

_MAX_CONCURRENT_READS: Final = 16
"""Maximum number of checkpoints that are read concurrently."""


class Stacks:
    """The stacks of one backend. Thread-safe.

    `passphrase` protects the secrets in the states. `salt` is the salt record for states without one, such as
    `encryptionsalt` of the stack's configuration file; None creates one when needed.
    """

    def __init__(
        self,
        backend: Backend,
        *,
        passphrase: str = "",
        salt: str | None = None,
        options: StorageOptions = PULUMI_DEFAULTS,
    ) -> None:
        self._storage = Storage(backend, options)
        self._reader = StackReader(self._storage, self._secrets)
        self._passphrase = passphrase
        self._mutexes = StackMutexes()
        self._default_salt = salt
        self._salt_lock = threading.Lock()

    def init(self, stack: StackRef) -> None:
        """Create an empty stack. Raises StackAlreadyExists."""
        with self._locked(stack):
            if self._storage.load(stack) is not None:
                raise _already_exists(stack)
            codec = Codec(self._secrets(self._default_salt))
            self._storage.save(stack, codec.encode(stack.full_name, Snapshot()))

    def rename(self, stack: StackRef, new: StackRef) -> None:
        """Rename the stack, or move it to another project, with its history. Backups are not moved.

        Rewrites every URN of the stack in the state. Raises StackNotFound and StackAlreadyExists. After a
        crash the stack still has its old name, and the rename can be repeated.
        """
        if stack == new:
            raise _already_exists(new)
        with self._locked(stack), self._locked(new):
            document = checkpoint.loads(self._load_existing(stack))
            checkpoint.parse_document(document)
            renamed = renaming.rename(document, stack, new)
            existing = self._storage.load(new)
            if existing is not None and not _is_interrupted_rename(checkpoint.loads(existing), renamed):
                raise _already_exists(new)
            self._move_files(stack, new, _compact_json(renamed))

    def _move_files(self, old: StackRef, new: StackRef, data: bytes) -> None:
        """Write `data` as the checkpoint of `new`, and move history and tags there. Both must be locked.

        The old checkpoint is deleted only after the new one is on disk, so that an interrupted rename can be
        repeated.
        """
        backend = self._storage.backend
        self._storage.save(new, data)
        for name in backend.list(old.history_folder):
            stack, dash, rest = name.rpartition("-")
            if stack == old.name and dash:
                source = f"{old.history_folder}/{name}"
                backend.copy(source, f"{new.history_folder}/{new.name}-{rest}")
                backend.delete(source)
        backend.copy(old.tags_key, new.tags_key)
        self._storage.retire(old)
        backend.delete(old.tags_key)

    def remove(self, stack: StackRef, force: bool = False, *, remove_backups: bool = False) -> None:
        """Delete the stack and its history, and with `remove_backups` every copy of its checkpoints.

        Requires `force` if the stack has resources. The real resources are not changed.
        """
        with self._locked(stack):
            resources = checkpoint.parse(self._load_existing(stack)).resources
            remaining_urns = [raw["urn"] for raw in resources]
            if remaining_urns and not force and [raw.get("type") for raw in resources] != [urns.STACK_TYPE]:
                raise EngineError(
                    f"{stack} still has {len(remaining_urns)} resource(s), such as {remaining_urns[-1]}; "
                    f"destroy it first, or "
                    "force the removal"
                )
            self._storage.remove(stack, backups=remove_backups)

    def stacks(self, project: str) -> list[str]:
        """Return the names of the project's stacks, sorted."""
        return self._storage.stacks(project)

    def listed(self, project: str, prefix: str = "", after: str = "") -> Iterator[ListedStack]:
        """Yield the project's stacks whose names start with `prefix` and sort after `after`, sorted by name.

        Reads no state, and requests each page of the listing only when it is needed.
        """
        return self._storage.iter_stacks(project, prefix, after)

    def list_stacks(self, project: str | None = None) -> list[StackSummary]:
        """Return a summary of each stack of one project or of all, sorted by project and name.

        Reads every checkpoint. Raises CheckpointRefused if one cannot be read.
        """
        projects = self._storage.projects() if project is None else [project]
        refs = [StackRef(name, stack) for name in projects for stack in self._storage.stacks(name)]
        if not refs:
            return []
        locked = {
            StackRef(name, stack)
            for name in {ref.project for ref in refs}
            for stack in self._storage.locked_stacks(name)
        }
        with ThreadPoolExecutor(_MAX_CONCURRENT_READS) as pool:
            states = list(pool.map(self._storage.load, refs))
        summaries = []
        for ref, data in zip(refs, states, strict=True):
            if data is not None:  # None if it was removed in the meantime
                with self._storage.annotate_errors(ref):
                    summaries.append(_summary(ref, data, ref in locked))
        return summaries

    def check(self) -> None:
        """Check with one cheap request that the backend can be read. Raises BackendError."""
        self._storage.check()

    def outputs(self, stack: StackRef) -> StackOutputs:
        """Return the stack's outputs and the state's version. A stack that does not exist has no outputs."""
        data = self._storage.load(stack)
        if data is None:
            return StackOutputs(values={})
        with self._storage.annotate_errors(stack):
            return self._outputs(data)

    def resources(self, stack: StackRef) -> list[ResourceRecord]:
        """Return the recorded resources, in dependency order."""
        with self._storage.annotate_errors(stack):
            states = self._decode_snapshot(checkpoint.parse(self._load_existing(stack))).resources
        return [
            ResourceRecord(
                urn=state.urn,
                type=state.type,
                id=state.id,
                inputs=state.inputs,
                outputs=state.outputs,
                parent=state.parent,
                delete=state.delete,
            )
            for state in states
        ]

    def export(self, stack: StackRef, *, show_secrets: bool = False) -> dict[str, Any]:
        """Return the deployment as `pulumi stack export` does.

        Secrets stay encrypted without `show_secrets`.
        """
        with self._storage.annotate_errors(stack):
            document = checkpoint.loads(self._load_existing(stack))
            parsed = checkpoint.parse_document(document)
        features = {"features": document["features"]} if document.get("features") else {}
        deployment = (document.get("checkpoint") or {}).get("latest") or {}
        if show_secrets:
            secrets = self._secrets(parsed.salt)
            deployment = encryption.map_secrets(deployment, lambda secret: _decrypt_secret(secret, secrets))
        return {"version": document["version"], **features, "deployment": deployment}

    def import_deployment(
        self, stack: StackRef, deployment: dict[str, Any], *, force: bool = False
    ) -> tuple[str, ...]:
        """Replace the stack's state with an exported one, and return warnings for the user.

        Pending operations are dropped. Raises CheckpointRefused if the deployment cannot be read or, without
        `force`, violates an invariant or has resources of another stack.
        """
        document = checkpoint.parse_document(deployment)
        if document.latest is None:
            raise CheckpointRefused("the file has no deployment; use a file written by `stack export`")
        codec = Codec(self._secrets(document.salt))
        snapshot = codec.decode(document, verify=False)
        risks = _import_risks(stack, snapshot)
        if risks and not force:
            raise CheckpointRefused(
                f"{'; '.join(risks)}. Importing this could be dangerous; force the import to proceed anyway"
            )
        with self._locked(stack):
            imported = Snapshot(resources=snapshot.resources, extra=snapshot.extra)
            self._storage.save(stack, codec.encode(stack.full_name, imported))
        dropped = (
            f"removing pending operation '{operation.kind}' on '{operation.resource.urn}' from snapshot"
            for operation in snapshot.pending
        )
        return (*risks, *dropped)

    def edit(self, stack: StackRef, change: Callable[[list[dict[str, Any]]], list[dict[str, Any]]]) -> int:
        """Change the recorded resources in their JSON form, and return the number of changed or removed ones.

        Secrets stay encrypted. Raises CheckpointRefused, and stores nothing, if the change breaks an
        invariant.
        """
        with self._locked(stack):
            document = checkpoint.loads(self._load_existing(stack))
            codec = Codec(self._secrets(None))
            # Invariants do not depend on values, so secrets can stay encrypted.
            parsed = checkpoint.parse_document(document, special=False)
            codec.decode(parsed, verify=False)
            resources = parsed.resources
            changed = change(resources)
            if changed != resources:
                latest = {**document["checkpoint"]["latest"], "resources": changed}
                document["checkpoint"] = {**document["checkpoint"], "latest": latest}
                codec.decode(checkpoint.parse_document(document, special=False))
                self._storage.save(stack, _compact_json(document))
        return sum(raw not in changed for raw in resources)

    def history(self, stack: StackRef, *, page_size: int = 0, page: int = 1) -> list[dict[str, Any]]:
        """Return the stack's history entries as stored, newest first.

        `page_size` limits their number; 0 returns all. `page` counts from 1.
        """
        return self._storage.history.entries(stack, page_size=page_size, page=page)

    def cancel(self, stack: StackRef) -> int:
        """Delete the stack's locks and return their number. Does not stop the operations that hold them."""
        return self._storage.cancel(stack)

    def cancel_abandoned(self, stack: StackRef, *, older_than_seconds: float) -> int:
        """Delete the locks of operations that are no longer running, and return their number.

        A lock is abandoned if its process on this host has exited, if this engine created it and it was not
        renewed for 60 seconds, or if it is older than `older_than_seconds`. That limit must exceed the
        longest update.
        """
        return self._storage.cancel_abandoned(stack, older_than_seconds)

    def secrets(self, stack: StackRef) -> Secrets:
        """Return the Secrets object that uses the key of the stack's state.

        Pulumi protects the stack's configuration with the same salt record (`.state`). A stack without a
        record gets one when the first string is encrypted. This method does not store it.
        """
        data = self._storage.load(stack)
        return self._secrets(None if data is None else checkpoint.parse(data).salt)

    def change_passphrase(self, stack: StackRef, new: str) -> str:
        """Encrypt the secrets of the stack's state with a new passphrase, and return the new salt record.

        The configuration file and the history do not change. The file needs the record as `encryptionsalt`,
        and its values encrypted with it. The stack then needs an engine with the new passphrase. Raises
        IncorrectPassphrase if the current passphrase is wrong.
        """
        with self._locked(stack):
            document = checkpoint.loads(self._load_existing(stack))
            parsed = checkpoint.parse_document(document)
            old = self._secrets(parsed.salt)
            if parsed.salt is not None:
                old.check()
            Codec(old).decode(parsed)
            record = encryption.new_state(new)
            new_secrets = Secrets(new, record)
            latest = dict((document.get("checkpoint") or {}).get("latest") or {})
            latest = encryption.map_secrets(
                latest, lambda secret: _encrypt_secret(_decrypt_secret(secret, old), new_secrets)
            )
            latest["secrets_providers"] = {"type": "passphrase", "state": {"salt": record}}
            document["checkpoint"] = {**document["checkpoint"], "latest": latest}
            self._storage.save(stack, _compact_json(document))
            return record

    @contextlib.contextmanager
    def _locked(
        self, stack: StackRef, timeout: float = 0.0, is_canceled: Callable[[], bool] = lambda: False
    ) -> Iterator[None]:
        """Hold the stack's mutex and lock. Waits at most `timeout` seconds for each.

        Raises UpdateCanceled as soon as `is_canceled` returns True while waiting.
        """
        try:
            with (
                self._mutexes.acquire(stack, timeout, is_canceled),
                self._storage.locked(stack, timeout, is_canceled),
            ):
                yield
        except WaitCanceled as error:
            raise UpdateCanceled(str(error)) from error

    def _load_existing(self, stack: StackRef) -> bytes:
        data = self._storage.load(stack)
        if data is None:
            raise StackNotFound(f"no stack named {stack.name!r} found in project {stack.project!r}")
        return data

    def _outputs(self, data: bytes) -> StackOutputs:
        document = checkpoint.parse(data)
        values = self._reader.decoded_outputs(document)
        return StackOutputs(
            values=plain(values),
            secret_names=secret_names(values),
            version=checkpoint_version(data) if document.deployed else ABSENT,
        )

    def _decode_snapshot(self, document: Document) -> Snapshot:
        return Codec(self._secrets(document.salt)).decode(document)

    def _secrets(self, salt: str | None) -> Secrets:
        return Secrets(self._passphrase, salt, self._new_salt)

    def _new_salt(self) -> str:
        # All new stacks of this engine share one salt, because key derivation takes longer than the rest of
        # an update.
        with self._salt_lock:
            if self._default_salt is None:
                self._default_salt = encryption.new_state(self._passphrase)
            return self._default_salt


def plain(outputs: Properties) -> dict[str, Any]:
    """Return outputs without Secret wrappers. Unknown values become Pulumi's sentinel string.

    Outputs are unknown after an operation that skipped the resources that they depend on.
    """
    values = unwrap(outputs)
    return {key: UNKNOWN_TEXT if contains_unknown(value) else value for key, value in values.items()}


def secret_names(outputs: Properties) -> frozenset[str]:
    """Return the names of the outputs that contain a secret."""
    return frozenset(name for name, value in outputs.items() if contains_secret(value))


def _already_exists(stack: StackRef) -> StackAlreadyExists:
    return StackAlreadyExists(f"stack '{stack.full_name}' already exists")


def _compact_json(document: dict[str, Any]) -> bytes:
    return json.dumps(document, separators=(",", ":"), ensure_ascii=False).encode()


def _is_interrupted_rename(existing: dict[str, Any], renamed: dict[str, Any]) -> bool:
    """Return whether a stack was left by an interrupted rename: it has the same deployment and time."""
    latest = (renamed.get("checkpoint") or {}).get("latest") or {}
    return bool(latest.get("resources")) and (existing.get("checkpoint") or {}).get("latest") == latest


def _decrypt_secret(secret: dict[str, Any], secrets: Secrets) -> dict[str, Any]:
    if "ciphertext" not in secret:
        return secret
    other_fields = {key: item for key, item in secret.items() if key != "ciphertext"}
    return {**other_fields, "plaintext": secrets.decrypt(secret["ciphertext"])}


def _encrypt_secret(secret: dict[str, Any], secrets: Secrets) -> dict[str, Any]:
    other_fields = {key: item for key, item in secret.items() if key != "plaintext"}
    return {**other_fields, "ciphertext": secrets.encrypt(secret["plaintext"])}


def _summary(ref: StackRef, data: bytes, locked: bool) -> StackSummary:
    document = checkpoint.parse(data)
    written = ((document.latest or {}).get("manifest") or {}).get("time") or ""
    return StackSummary(
        ref=ref, last_update=_parse_time(written), resource_count=len(document.resources), locked=locked
    )


def _parse_time(text: str) -> datetime.datetime | None:
    try:
        timestamp = datetime.datetime.fromisoformat(text)
    except ValueError:
        return None
    return timestamp if timestamp.year > 1 else None  # Go writes an unset time as the year 1


def _import_risks(stack: StackRef, snapshot: Snapshot) -> list[str]:
    """Return the reasons why importing this state into the stack may be dangerous."""
    risks: list[str] = []
    for state in snapshot.resources:
        try:
            urn = urns.parse(state.urn)
        except ValueError as error:
            risks.append(str(error))
            continue
        if (urn.stack, urn.project) != (stack.name, stack.project):
            risks.append(
                f"the deployment belongs to {urn.project}/{urn.stack}, not to {stack}: it contains "
                f"{state.urn}"
            )
    problem = integrity.problem(snapshot.resources)
    return [*risks, f"the state failed the integrity check: {problem}"] if problem else risks
