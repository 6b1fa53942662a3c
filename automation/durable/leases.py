"""Decides when an invocation's lease must be renewed, and when another replica may take over its run."""

from automation.durable.heartbeats import HEARTBEAT_TIMEOUT_SECONDS, ReplicaLiveness
from automation.durable.run_state import Execution


def is_lost(execution: Execution, replicas: ReplicaLiveness, now: float) -> bool:
    """Return whether the current invocation has been abandoned. It must not be in flight on this replica."""
    call = execution.call
    assert call is not None
    if not call.by:
        return execution.lost_at <= now
    if replicas.is_own(call.by):
        return True
    is_silent = execution.renewed_at + HEARTBEAT_TIMEOUT_SECONDS < now
    return is_silent and not replicas.is_alive(call.by) and replicas.is_storage_stable()


def needs_renewal(execution: Execution, token: str, now: float) -> bool:
    """Return whether the lease of this token's invocation could expire before it is detached.

    The renewal is a journal entry, so either it or another replica's takeover succeeds, never both.
    """
    return token == execution.token and execution.renewed_at + HEARTBEAT_TIMEOUT_SECONDS / 3 < now
