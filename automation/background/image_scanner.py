"""Scans images that run after their rollout and each day, by the scanner of builds, and records what is bad.

A Job scans the images of some functions, so that they share one download of the vulnerability database. All
these Jobs have one name: so there is one at a time, whichever replica made it. Any replica records what a Job
has found: twice is as good as once. What cannot be recorded is found again the next day.
"""

import datetime
import itertools
import logging
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from typing import Final

from automation import provenance
from automation.events.model import FunctionId
from automation.events.scan_policy import COMPLETE, FAILED, Finding, Scan, counted
from automation.function_stacks.function_list import state_in
from automation.functions.pods import obstacle
from automation.functions.state import ImageScanned
from automation.parts import Parts
from automation.periodic_tasks import SCANS, Isolated
from components.manifests import rescan
from components.manifests.kaniko import as_pods_know
from monitor import trivy

SCAN_SECONDS: Final = 60.0
"""How often the Job that scans images that run is looked after."""

PERIOD: Final = datetime.timedelta(days=1)
ROLLOUTS: Final = datetime.timedelta(hours=1)
"""How often images are looked for that run since then. What builds have scanned waits for the next day."""
FUNCTIONS: Final = 20
"""Most functions whose images one Job scans: its reports have to fit into a log of 10 MiB."""

_ENDED: Final = ("Succeeded", "Failed")
_READY: Final = datetime.timedelta(minutes=10)
"""Time that a rollout may take until the image runs."""
_NONE: Final = Scan(status=FAILED, message="the scanner reported no result for this image")
_LOG: Final = logging.getLogger(__name__)


class ImageScanner:
    """One round at a time, in one thread."""

    def __init__(self, parts: Parts, apply: Callable[[FunctionId, ImageScanned], bool]) -> None:
        self._parts = parts
        self._apply = apply
        self._cursor = parts.turn(SCANS)
        """Has the last function that was scanned in a pass, and the time of the next pass."""
        self._rollouts = parts.turn(f"new-{SCANS}")
        """Has the time of the last look for new images between passes."""
        self._marks: dict[str, str] = {}
        """Stacks at the last look for rollouts. Others have changed since."""
        self._policy = parts.settings.scans.of_running

    def round(self, ended: Callable[[], bool] = lambda: False) -> int:
        """Record what the last Job has found, or start the next one; return the number of functions in it.

        Raises DependencyUnavailable.
        """
        pod = self._parts.jobs.pod(rescan.NAME)
        if pod is None:
            return self._begin()
        if pod["status"].get("phase") not in _ENDED:
            if why := obstacle(pod["status"]):
                _LOG.warning("daily scan of deployed images skipped", extra={"kl_error": why})
                self._parts.jobs.delete(rescan.NAME)
            return 0
        stacks = pod["metadata"]["annotations"][rescan.STACKS].split()
        found = self._reports()
        for stack in stacks:
            with Isolated("failed to record a scan result", kl_stack=stack):
                self._record(stack, found)
        self._parts.jobs.delete(rescan.NAME)
        return len(stacks)

    def _reports(self) -> Mapping[str, Scan]:
        log = self._parts.build_logs.scanned(rescan.NAME)
        try:
            return (
                reports(provenance.whole(log, self._parts.system).decode("utf-8", "replace")) if log else {}
            )
        except ValueError as error:
            _LOG.warning("failed to read scan reports", extra={"kl_error": str(error)})
            return {}

    def _begin(self) -> int:
        place, now = self._cursor.place(), self._parts.clock()
        if not place.last and place.at and now < place.at:
            return 0 if self._parts.settings.scans.builds else self._begin_new(now)
        listed = [
            one.name for one in itertools.islice(self._parts.stacks.listed(after=place.last), FUNCTIONS)
        ]
        running = self._running(listed)
        if running and not self._parts.jobs.create(self._job(running)):
            return 0  # the last one is still being deleted, or waits for a node
        next_pass = place.at if place.last else now + PERIOD
        last = listed[-1] if len(listed) == FUNCTIONS else ""
        self._cursor.move(replace(place, last=last, at=next_pass))
        return len(running)

    def _begin_new(self, now: datetime.datetime) -> int:
        """Start the Job for images that were rolled out since the last look; too many wait for the pass."""
        place = self._rollouts.place()
        since = place.at or now - ROLLOUTS
        if now < since + ROLLOUTS:
            return 0
        before, self._marks = self._marks, {one.name: one.mark for one in self._parts.stacks.listed()}
        changed = [name for name, mark in self._marks.items() if not mark or before.get(name) != mark]
        running = dict(itertools.islice(self._running(changed, since - _READY).items(), FUNCTIONS))
        if running and not self._parts.jobs.create(self._job(running)):
            self._marks = before
            return 0
        self._rollouts.move(replace(place, at=now))
        return len(running)

    def _running(self, stacks: Iterable[str], since: datetime.datetime | None = None) -> dict[str, str]:
        """Return the images that functions run, by stack; with `since` those deployed after that time."""
        states = ((stack, state_in(self._parts.stacks, stack)) for stack in stacks)
        return {
            stack: state.running_image
            for stack, state in states
            if state and state.running_image and state.serving
            if since is None or state.serving.deployed_at > since
        }

    def _job(self, running: Mapping[str, str]) -> dict[str, object]:
        settings = self._parts.settings
        assert settings.scanner is not None
        return rescan.job(
            rescan.RescanArgs(
                namespace=settings.namespace,
                stacks=tuple(running),
                images=tuple(dict.fromkeys(running.values())),
                scan=settings.scanner,
                severities=self._policy.severities,
                ignore_unfixed=self._policy.ignore_unfixed,
                region=settings.storage.region,
                push_secret=settings.push_secret,
                push_registry=settings.registry_options.push_address,
                insecure_registry=settings.registry_options.insecure,
            )
        )

    def _record(self, stack: str, found: Mapping[str, Scan]) -> None:
        """Record the findings of a function's image; one that was not scanned is logged."""
        state = state_in(self._parts.stacks, stack)
        image = state.running_image if state else ""
        if state is None or not image:
            return
        scan = found.get(as_pods_know(image, self._parts.settings.registry_options.push_address), _NONE)
        extra = {"kl_function": str(state.function), "kl_image": image}
        if scan.status != COMPLETE:
            _LOG.warning("deployed image was not scanned", extra={**extra, "kl_error": scan.message})
            return
        findings = counted(self._policy, scan.findings)
        if self._apply(state.function, ImageScanned(image=image, findings=findings)) and findings:
            extra["kl_findings"] = ", ".join(map(str, findings))
            _LOG.warning("deployed image has vulnerabilities", extra=extra)


def reports(log: str) -> dict[str, Scan]:
    """Return the scans in the log of a Job, by image. Pure."""
    _, *parts = f"\n{log}".split(f"\n{rescan.IMAGE}")
    images = (part.partition("\n") for part in parts)
    return {image: _report(text) for image, _, text in images}


def _report(text: str) -> Scan:
    if text.startswith(rescan.ERROR):
        return Scan(status=FAILED, message=text.removeprefix(rescan.ERROR).strip())
    try:
        findings = trivy.summary(text.encode())["findings"]
    except trivy.UnreadableReport as error:
        return Scan(status=FAILED, message=str(error))
    return Scan(status=COMPLETE, findings=tuple(Finding(**one) for one in findings))
