"""`python -m monitor.schedule`: sends the events of one minute of a function's schedule.

It runs in the pod of a CronJob, and sends what a PingSource would send. A CronJob has no field for seconds,
so this program waits for each scheduled second of its minute. If the pod starts late, it catches up.

The exit status is 0 if all events were accepted, and 1 otherwise.
"""

import datetime
import json
import os
import sys
import time
import uuid
from collections.abc import Mapping

from kn_common.job_variables import EVENT_ATTRIBUTES, EVENT_DATA, JOB_NAME, SCHEDULE_SECONDS
from monitor import event_sender, logs
from monitor.events import Message
from monitor.stop import Stop

_NAMESPACE = uuid.uuid5(uuid.NAMESPACE_DNS, "schedules.notifi.network")
_MAX_DELAY_SECONDS = 3600


def send_events(environ: Mapping[str, str], stop: Stop) -> bool:
    """Send the event at each of the minute's seconds. Return whether all events were accepted."""
    job, now = environ[JOB_NAME], time.time()
    minute = scheduled_minute(job, now)
    for second in map(int, environ[SCHEDULE_SECONDS].split(",")):
        at = minute * 60 + second
        if at > time.time() and stop.wait(at - time.time()):
            return False
        if not event_sender.deliver(environ["BROKER_URL"], _build_event(environ, job, at), stop):
            return False
    return True


def scheduled_minute(job: str, now: float) -> int:
    """Return a Job's scheduled time in minutes since 1970, which the CronJob controller appends to its name.

    A Job that was created by hand counts as scheduled for the current minute.
    """
    suffix = job.rpartition("-")[2]
    is_scheduled = suffix.isdecimal() and abs(int(suffix) * 60 - now) < _MAX_DELAY_SECONDS
    return int(suffix) if is_scheduled else int(now // 60)


def _build_event(environ: Mapping[str, str], job: str, at: int) -> Message:
    """Return the event for a time. Its ID is the same in every attempt."""
    attributes = {
        **json.loads(environ[EVENT_ATTRIBUTES]),
        "specversion": "1.0",
        "id": str(uuid.uuid5(_NAMESPACE, f"{job}/{at}")),
        "time": f"{datetime.datetime.fromtimestamp(at, datetime.UTC):%Y-%m-%dT%H:%M:%SZ}",
    }
    headers = {f"ce-{name}": value for name, value in attributes.items()}
    return Message({**headers, "content-type": "application/json"}, environ[EVENT_DATA].encode())


def main(environ: Mapping[str, str]) -> int:
    """Send the events, and return the exit status."""
    stop = Stop()
    stop.install()
    logs.configure(None)
    return 0 if send_events(environ, stop) else 1


if __name__ == "__main__":
    sys.exit(main(os.environ))
