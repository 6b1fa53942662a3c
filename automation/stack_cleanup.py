"""Checks all functions' stacks: removes those deleted 24 hours ago, reports lost builds, and has code kept.

It also renews durable functions whose events go elsewhere than the settings say, as after an upgrade, and
has rollouts looked at whose last step a killed replica did not record.

Expired approvals are found by object name within a minute; the hourly round catches the rest.

A stack that needs no further work is read again only after it has changed, which the list of stacks shows.

A lost build is reported to the broker as its monitor would do, so that metrics and subscribers get the event.
"""

import datetime
import itertools
import logging
from collections.abc import Callable
from functools import partial
from typing import Final

from automation.builds.unreported import lost
from automation.events.model import FunctionId
from automation.functions import access, approvals, deployments
from automation.functions.program import START_EVENTS, start_events_url
from automation.functions.state import DriftHeal, FunctionState, InternalStimulus, Phase, TombstoneExpired
from automation.parts import Parts
from automation.periodic_tasks import Isolated
from automation.ports import Listed

EXPIRY_SECONDS: Final = 30.0
"""Interval of the checks for expired approvals, if there are approval rules."""

CLEANUP_SECONDS: Final = 3600.0
"""How often tombstones and lost builds are looked for, in all functions' stacks."""

_MISSED: Final = datetime.timedelta(hours=1)
"""Period in which expired approvals are found by name; a full round finds older ones."""

_LOG: Final = logging.getLogger(__name__)


class StackCleanup:
    """Goes through the stacks. One run at a time, in one thread."""

    def __init__(
        self,
        parts: Parts,
        apply: Callable[[FunctionId, InternalStimulus], bool],
        expire: Callable[[FunctionId], bool],
    ) -> None:
        self._parts = parts
        self._apply = apply
        self._expire = expire
        self._expired_until = parts.clock() - _MISSED
        self._settled: dict[str, str] = {}
        """Stacks that need no further work, with their marks at that time."""

    def round(self, ended: Callable[[], bool] = lambda: False) -> int:
        """Remove stacks of deleted functions and report lost builds; return how many.

        A stack that cannot be changed waits for the next run, and so do the others once `ended` is true.
        Raises PlatformError if stacks or Jobs cannot be listed.
        """
        now = self._parts.clock()
        jobs = self._parts.builds.job_names()
        before, self._settled = self._settled, {}
        swept = 0
        for stack in itertools.takewhile(lambda _: not ended(), self._parts.stacks.listed()):
            if stack.mark and before.get(stack.name) == stack.mark:
                self._settled[stack.name] = stack.mark
            else:
                swept += self._tried(stack.name, partial(self._sweep, stack, now, jobs))
        return swept

    def expire(self, ended: Callable[[], bool] = lambda: False) -> int:
        """Record the approvals that have expired since the last run; return how many.

        One that cannot be recorded waits for the next run. Raises DependencyUnavailable if they cannot be
        listed.
        """
        now = self._parts.clock()
        functions = self._parts.plans.expired(max(self._expired_until, now - _MISSED), now)
        self._expired_until = now
        expire = self._expire
        return sum(self._tried(one.stack, partial(expire, one)) for one in functions if not ended())

    def _tried(self, stack: str, change: Callable[[], bool]) -> bool:
        with Isolated("failed to clean up a stack", kl_stack=stack):
            return change()
        return False

    def _sweep(self, stack: Listed, now: datetime.datetime, jobs: frozenset[str]) -> bool:
        parts, kept = self._parts, self._parts.kept_code.hashes(stack.name)
        snapshot = parts.stacks.outputs(stack.name)
        if (state := snapshot.state()) is None:
            return False
        is_forgotten = state.parked is None and deployments.is_forgotten(state, now)
        parts.directory.remember(stack, state)  # so that lists need not read it
        parts.kept_code.settle(state, kept, forgotten=is_forgotten)
        if snapshot.outputs.get(START_EVENTS, "") != start_events_url(state, parts.settings):
            self._apply(state.function, DriftHeal(renew=True))
        if state.rollout or access.needs_probe(state):
            parts.rollouts.doubted.add(state.function)
        unsent = parts.outbox is not None and parts.outbox.found(stack.name, state, now)
        if not unsent and _is_settled(state):
            self._settled[stack.name] = stack.mark
            return False
        present = approvals.with_expiry(state, now)
        if present is not state and self._expire(state.function):
            return True
        if present.parked:
            parts.plans.note(state.function, present.parked)
        if report := lost(state, now, jobs):
            parts.builds.report(report)
            _LOG.warning(
                "reported the result of an unreported build", extra={"kl_function": str(state.function)}
            )
            return True
        # A function's last events are sent before its stack is removed.
        return not unsent and is_forgotten and self._apply(state.function, TombstoneExpired())


def _is_settled(state: FunctionState) -> bool:
    """Whether a stack needs no work until its function changes."""
    waits = state.parked is not None or (state.build is not None and state.build.is_live)
    return not waits and state.phase is not Phase.ABSENT and state.deleted_at is None
