"""`python -m monitor`: watches a build and reports its result.

The exit status is 0 if the Broker accepted the event, or if the build was cancelled and needs no event.
The Job then has the build's own result. The status is 1 if the settings are invalid, if the event was
not delivered in time, or if the monitor was stopped while the build was running.
"""

import logging
import os
import sys
from contextlib import closing
from dataclasses import replace
from functools import partial

from monitor import credential, event_sender, logs, scan
from monitor.events import build_message
from monitor.kaniko import pushed_digest
from monitor.kubernetes import PodReader
from monitor.pod_status import Cancelled, Verdict, confirm_push
from monitor.scan import Scanner
from monitor.settings import InvalidSettings, Settings, settings_from
from monitor.stop import Stop
from monitor.watcher import Watcher

_log = logging.getLogger("monitor")


def main() -> int:
    """Watch a build until it finishes, and return the exit status."""
    stop = Stop()
    stop.install()
    try:
        settings = settings_from(os.environ)
    except InvalidSettings as error:
        logs.configure(None)
        _log.critical("the settings are invalid: %s", error)
        return 1
    logs.configure(settings.build)
    reader = PodReader(
        settings.api_url,
        namespace=settings.pod_namespace,
        name=settings.pod_name,
        token_file=settings.token_file,
        ca_file=settings.ca_file,
    )
    with closing(reader):
        return _run(settings, reader, stop)


def _run(settings: Settings, reader: PodReader, stop: Stop) -> int:
    _log.info("watching", extra={"pod": settings.pod_name, "container": settings.rules.container})
    scanner = Scanner(settings.scan, reader, stop) if settings.scan else None
    file, image = settings.pushed_file, settings.pushed_image
    pushed = partial(pushed_digest, file, image) if file else lambda: None
    outcome = Watcher(reader, settings.rules, stop, pushed).watch()
    if settings.is_pushed_file_trusted and isinstance(outcome.result, Verdict):
        outcome = replace(outcome, result=confirm_push(outcome.result, pushed()))
    succeeded = isinstance(outcome.result, Verdict) and outcome.result.diagnosis is None
    if scanner and not succeeded:
        scanner.cancel()
    if outcome.result is None:
        _log.error("stopped while the build was running; its result is unknown")
        return 1
    if isinstance(outcome.result, Cancelled):
        _log.info("nothing to report", extra={"why": outcome.result.why})
        return 0
    pod_uid = outcome.pod_uid or f"{settings.pod_namespace}/{settings.pod_name}"
    image = scan.by_digest(settings.pushed_image, outcome.result.image_digest)
    scanned = scanner.scan(image) if scanner and succeeded else None
    event = build_message(
        settings.build,
        outcome.result,
        pod_uid=pod_uid,
        pod_name=settings.pod_name,
        log=outcome.log,
        cache_hits=outcome.cache_hits,
        scan=scanned,
    )
    if settings.credential_file:
        authentication = credential.create_headers(settings.credential_file, settings.pod_name)
        event = replace(event, headers=event.headers | authentication)
    diagnosis = outcome.result.diagnosis
    _log.info("the build has ended", extra={"reason": diagnosis.reason if diagnosis else "success"})
    return 0 if event_sender.deliver(settings.broker_url, event, stop) else 1


if __name__ == "__main__":
    sys.exit(main())
