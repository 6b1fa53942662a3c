"""Inspectable in-memory fakes of external systems."""

import asyncio
import copy
import datetime
import functools
import json
import threading
from collections import Counter

from automation.errors import DependencyUnavailable
from automation.invocations.responses import FunctionResponse
from tests.automation import factories

START_EPOCH = 1_769_860_800  # seconds since 1970
KNATIVE = "lambda-tp1-parser1-0000"
RESPONSE_HEADERS = {
    "ce-specversion": "1.0",
    "ce-id": "response-1",
    "ce-source": "io.knative.lambda/lambda-tp1-p1",
    "ce-type": "io.knative.lambda.response.success",
}
SUCCESS_RESPONSE = FunctionResponse(status=200, headers=RESPONSE_HEADERS, body=b"{}")


class Killed(BaseException):
    """Simulates the death of the process."""


def raise_unavailable(*_, **__):
    """Replaces a method of an unavailable system."""
    raise DependencyUnavailable("it is away")


class Fake:
    """Has no connection that would have to be closed."""

    def close(self):
        pass


class Broker(Fake):
    """Records events, or raises `error`."""

    def __init__(self):
        self.sent, self.error = [], None

    def send(self, message):
        if self.error:
            raise self.error
        attributes = {name.removeprefix("ce-"): value for name, value in message.headers.items()}
        is_binary = attributes and "cloudevents" not in message.content_type
        self.sent.append({**attributes, "data": message.body} if is_binary else json.loads(message.body))

    async def send_async(self, message):
        await asyncio.to_thread(self.send, message)  # A test may replace `send` with one that blocks.


class Functions(Fake):
    """Records invocations and returns a fixed response."""

    def __init__(self):
        self.called, self.answer, self.held = [], SUCCESS_RESPONSE, None
        self.probed, self.requested = [], []

    def call(self, name, message, seconds, most_bytes=0):
        self.called.append((name, json.loads(message.body), seconds))
        if self.held:
            self.held.wait(10)
        return self.answer

    def request(self, name, request, seconds):
        self.requested.append((name, request))
        return self.answer

    def unreachable_reason(self, name, path):
        return ""

    def probe(self, name, headers):
        """Respond as a wrapper does."""
        self.probed.append((name, headers))
        return 403 if "ce-type" in headers else 401


class Pods(Fake):
    """Pods with log lines at seconds after START_EPOCH, as an API server reports them."""

    def __init__(self):
        self.written = {}
        self.before = {}
        self.revisions = {}
        self.functions = {}
        self.reads = Counter()
        self.down = 0
        self.lost = set()

    def write(self, pod, second, text, revision=1, function=factories.FUNCTION):
        self.written.setdefault(pod, []).append((second, text))
        self.revisions[pod] = revision
        self.functions[pod] = function

    def restart(self, pod):
        self.before[pod], self.written[pod] = self.written[pod], []

    def pods(self, function):
        if self.down:
            self.down -= 1
            raise DependencyUnavailable("the API server is away")
        return [self._pod(name) for name in self.written]

    def _pod(self, name):
        labels = {
            "serving.knative.dev/revision": f"{KNATIVE}{self.revisions[name]}",
            "build.notifi.network/third-party-id": self.functions[name].third_party_id,
            "build.notifi.network/parser-id": self.functions[name].parser_id,
        }
        status = {"containerStatuses": [{"name": "function", "restartCount": int(name in self.before)}]}
        return {"metadata": {"name": name, "creationTimestamp": stamp(0), "labels": labels}, "status": status}

    def read(self, pod, *, since, tail, limit, previous):
        self.reads[pod] += 1
        if pod in self.lost:
            raise DependencyUnavailable("no route to host")
        lines = (self.before if previous else self.written).get(pod, [])
        selected = [(at, text) for at, text in lines if int(START_EPOCH + at) >= since][-tail:]
        return "".join(f"{stamp(at)} {text}\n" for at, text in selected).encode()[:limit]


@functools.cache
def stamp(second):
    """Return a time as containerd writes it: nanoseconds, without zeros at the end."""
    moment = datetime.datetime.fromtimestamp(START_EPOCH + int(second), datetime.UTC)
    fraction = f"{round(second % 1 * 10**9):09}".rstrip("0")
    return f"{moment:%Y-%m-%dT%H:%M:%S}{'.' + fraction if fraction else ''}Z"


class JobCluster(Fake):
    """See RunCluster."""

    def __init__(self):
        self.all, self.pods, self.answers, self.refusals = {}, {}, {}, {}
        self.config_maps = {}

    def create(self, job):
        name = job["metadata"]["name"]
        if name in self.all:
            return False
        self.all[name] = copy.deepcopy(job) | {"status": {}}
        return True

    def jobs(self):
        return [job for job in self.all.values() if "settled" not in job]

    def list_all(self):
        return list(self.all.values())

    def pod(self, job):
        return self.pods.get(job)

    def rejection_reason(self, job):
        return self.refusals.get(job, "")

    def resume(self, job):
        if job not in self.all:
            return False
        self.all[job]["spec"]["suspend"] = False
        self.all[job]["status"]["startTime"] = factories.NOW.isoformat()
        return True

    def evict(self, job):
        self.end(job, reason="BackoffLimitExceeded")
        self.pods.pop(job, None)

    def mark_recorded(self, job):
        if job in self.all:
            self.all[job]["settled"] = True

    def delete(self, job):
        self.all.pop(job, None)

    def read_response(self, pod):
        return self.answers.get(pod)

    report = read_response

    def replay_test_jobs(self):
        trial_jobs = [job for name, job in self.all.items() if name.startswith("trial-")]
        defaults = {"uid": "1", "creationTimestamp": factories.NOW.isoformat()}
        return [{**job, "metadata": defaults | job["metadata"]} for job in trial_jobs]

    def ensure_config_map(self, config_map):
        assert config_map["metadata"]["name"] in self.all
        self.config_maps.setdefault(config_map["metadata"]["name"], config_map)

    def read_config_map(self, name):
        return self.config_maps.get(name)

    def end(self, job, status=None, *, at=60, reason="", kind="", **body):
        """Ends a Job, with the function's response if a status is given."""
        if status:
            self.pods[job] = {"metadata": {"name": job}, "spec": {"containers": []}, "status": {}}
            self.answers[job] = {"status": status, "body": json.dumps(body)}
        kind = kind or ("Complete" if status and status < 400 else "Failed")
        when = factories.at(at).isoformat()
        condition = {"type": kind, "status": "True", "lastTransitionTime": when, "reason": reason}
        self.all[job]["status"]["conditions"] = [condition]


class Services(Fake):
    """Knows no Knative Service."""

    def list_pending_rollouts(self):
        return []

    def list_functions(self):
        return []

    def service(self, function):
        return None

    def pods(self, revision):
        return []

    def set_image(self, pod, image):
        return False

    def delete_pods(self, function, revisions):
        self.replaced_revisions = set(revisions)

    def list_revisions(self, function):
        return []

    def list_unrouted_revisions(self):
        return []

    def list_rejected_revisions(self):
        return []

    def list_quotas(self):
        return []

    def annotate_revision(self, name, annotations):
        pass

    def trigger(self, name):
        return {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}

    def annotate_trigger(self, name, annotations):
        return False

    def list_ping_sources(self, function):
        return []

    def list_domain_mappings(self, functions):
        return []

    def list_replicas(self):
        return []


class Subscriptions:
    """A subscription source without subscriptions."""

    def __init__(self):
        self._closed = threading.Event()

    def list_all(self):
        return {}, ""

    def watch(self, version, seconds):
        self._closed.wait(seconds)
        return iter(())

    def close(self):
        self._closed.set()
