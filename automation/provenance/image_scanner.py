"""Scans deployed images after rollout and daily, and records their vulnerabilities.

It uses the same scanner as builds. One Job scans the images of several functions, so that they share one
download of the vulnerability database. The Job has a fixed name, so only one exists at a time across
replicas. Any replica may record its results, and recording is idempotent. Results that cannot be recorded are
found again the next day.
"""

import datetime
import itertools
import logging
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from typing import Final

from automation.events.model import FunctionId
from automation.events.scan_policy import COMPLETE, FAILED, Finding, Scan, blocking_findings
from automation.function_stacks.function_list import read_state
from automation.functions.inputs import ImageScanned
from automation.functions.pod_status import container_start_error
from automation.invocations.job_queue import JobCluster
from automation.periodic.periodic_tasks import Isolated
from automation.periodic.task_leases import TaskCursor
from automation.ports import DeploymentEngine, LiveLogs
from automation.provenance import sbom
from automation.settings import AutomationSettings
from components.manifests import rescan
from components.manifests.kaniko import in_cluster_reference, list_insecure_hosts
from kn_common.system import System
from monitor import trivy

SCAN_SECONDS: Final = 60.0
"""Interval at which the scan Job is checked."""

FULL_SCAN_INTERVAL: Final = datetime.timedelta(days=1)
NEW_IMAGE_INTERVAL: Final = datetime.timedelta(hours=1)
"""Interval of the check for newly deployed images.

Images that were scanned during their build wait for the daily pass.
"""
MAX_FUNCTIONS_PER_JOB: Final = 20
"""Maximum number of functions per Job, whose reports must fit into a 10 MiB log."""

_TERMINAL_PHASES: Final = ("Succeeded", "Failed")
_ROLLOUT_ALLOWANCE: Final = datetime.timedelta(minutes=10)
"""Time allowed for a rollout before the image is running."""
_NO_RESULT: Final = Scan(status=FAILED, message="the scanner reported no result for this image")
_LOG: Final = logging.getLogger(__name__)


class ImageScanner:
    """Runs the image scans. Not thread-safe."""

    def __init__(
        self,
        *,
        settings: AutomationSettings,
        stacks: DeploymentEngine,
        jobs: JobCluster,
        build_logs: LiveLogs,
        clock: Callable[[], datetime.datetime],
        system: System,
        cursor: TaskCursor,
        new_image_cursor: TaskCursor,
        apply: Callable[[FunctionId, ImageScanned], bool],
    ) -> None:
        self._settings = settings
        self._stacks = stacks
        self._jobs = jobs
        self._build_logs = build_logs
        self._clock = clock
        self._system = system
        self._apply = apply
        self._cursor = cursor
        """Stores the last function scanned in this pass, and the time of the next pass."""
        self._new_image_cursor = new_image_cursor
        """Stores the time of the last check for new images."""
        self._marks: dict[str, str] = {}
        """The change marker of each stack at the last check for new images."""
        self._policy = settings.scans.of_running

    def run_once(self, should_stop: Callable[[], bool] = lambda: False) -> int:
        """Record the last Job's results, or start the next Job. Return its number of functions.

        Raises DependencyUnavailable.
        """
        pod = self._jobs.pod(rescan.NAME)
        if pod is None:
            return self._start_job()
        if pod["status"].get("phase") not in _TERMINAL_PHASES:
            if reason := container_start_error(pod["status"])[0]:
                _LOG.warning("daily scan of deployed images skipped", extra={"kl_error": reason})
                self._jobs.delete(rescan.NAME)
            return 0
        stacks = pod["metadata"]["annotations"][rescan.STACKS].split()
        scans = self._read_reports()
        for stack in stacks:
            with Isolated("failed to record a scan result", kl_stack=stack):
                self._record(stack, scans)
        self._jobs.delete(rescan.NAME)
        return len(stacks)

    def _read_reports(self) -> Mapping[str, Scan]:
        log = self._build_logs.open_scanner_log(rescan.NAME)
        try:
            return (
                parse_reports(sbom.read_scanner_log(log, self._system).decode("utf-8", "replace"))
                if log
                else {}
            )
        except ValueError as error:
            _LOG.warning("failed to read scan reports", extra={"kl_error": str(error)})
            return {}

    def _start_job(self) -> int:
        position, now = self._cursor.position(), self._clock()
        if not position.last and position.at and now < position.at:
            return 0 if self._settings.scans.builds else self._start_job_for_new_images(now)
        names = [
            entry.name
            for entry in itertools.islice(
                self._stacks.list_stacks(after=position.last), MAX_FUNCTIONS_PER_JOB
            )
        ]
        running = self._running_images(names)
        if running and not self._jobs.create(self._job_manifest(running)):
            return 0  # the previous Job is still being deleted, or is waiting for a node
        next_pass = position.at if position.last else now + FULL_SCAN_INTERVAL
        last = names[-1] if len(names) == MAX_FUNCTIONS_PER_JOB else ""
        self._cursor.advance(replace(position, last=last, at=next_pass))
        return len(running)

    def _start_job_for_new_images(self, now: datetime.datetime) -> int:
        """Scan the images deployed since the last check. Images over the limit wait for the daily pass."""
        position = self._new_image_cursor.position()
        since = position.at or now - NEW_IMAGE_INTERVAL
        if now < since + NEW_IMAGE_INTERVAL:
            return 0
        previous_marks, self._marks = (
            self._marks,
            {entry.name: entry.mark for entry in self._stacks.list_stacks()},
        )
        changed = [name for name, mark in self._marks.items() if not mark or previous_marks.get(name) != mark]
        running = dict(
            itertools.islice(
                self._running_images(changed, since - _ROLLOUT_ALLOWANCE).items(), MAX_FUNCTIONS_PER_JOB
            )
        )
        if running and not self._jobs.create(self._job_manifest(running)):
            self._marks = previous_marks
            return 0
        self._new_image_cursor.advance(replace(position, at=now))
        return len(running)

    def _running_images(
        self, stacks: Iterable[str], since: datetime.datetime | None = None
    ) -> dict[str, str]:
        """Return the running images by stack. If `since` is set, return only those deployed later."""
        states = ((stack, read_state(self._stacks, stack)) for stack in stacks)
        return {
            stack: state.running_image
            for stack, state in states
            if state and state.running_image and state.serving
            if since is None or state.serving.deployed_at > since
        }

    def _job_manifest(self, running: Mapping[str, str]) -> dict[str, object]:
        settings, options = self._settings, self._settings.registry_options
        assert settings.scanner is not None
        return rescan.job(
            rescan.RescanArgs(
                namespace=settings.namespace,
                stacks=tuple(running),
                images=tuple(dict.fromkeys(map(self._reference_for_pods, running.values()))),
                scan=settings.scanner,
                severities=self._policy.severities,
                ignore_unfixed=self._policy.ignore_unfixed,
                region=settings.storage.region,
                push_secret=settings.push_secret,
                insecure_hosts=list_insecure_hosts(
                    settings.registry, options.push_address, options.insecure, options.insecure_hosts
                ),
            )
        )

    def _reference_for_pods(self, image: str) -> str:
        """Return the name by which pods reach an image. Only the platform's registry has a second name."""
        settings = self._settings
        is_own = image.partition("/")[0] == settings.registry.partition("/")[0]
        return in_cluster_reference(image, settings.registry_options.push_address) if is_own else image

    def _record(self, stack: str, scans: Mapping[str, Scan]) -> None:
        """Record the findings of a function's image. Log a warning if the image was not scanned."""
        state = read_state(self._stacks, stack)
        image = state.running_image if state else ""
        if state is None or not image:
            return
        scan = scans.get(self._reference_for_pods(image), _NO_RESULT)
        extra = {"kl_function": str(state.function), "kl_image": image}
        if scan.status != COMPLETE:
            _LOG.warning("deployed image was not scanned", extra={**extra, "kl_error": scan.message})
            return
        findings = blocking_findings(self._policy, scan.findings)
        if self._apply(state.function, ImageScanned(image=image, findings=findings)) and findings:
            extra["kl_findings"] = ", ".join(map(str, findings))
            _LOG.warning("deployed image has vulnerabilities", extra=extra)


def parse_reports(log: str) -> dict[str, Scan]:
    """Parse a Job's log into scan results by image."""
    _, *sections = f"\n{log}".split(f"\n{rescan.IMAGE}")
    images = (section.partition("\n") for section in sections)
    return {image: _parse_report(text) for image, _, text in images}


def _parse_report(text: str) -> Scan:
    if text.startswith(rescan.ERROR):
        return Scan(status=FAILED, message=text.removeprefix(rescan.ERROR).strip())
    try:
        findings = trivy.summary(text.encode())["findings"]
    except trivy.UnreadableReport as error:
        return Scan(status=FAILED, message=str(error))
    return Scan(status=COMPLETE, findings=tuple(Finding(**finding) for finding in findings))
