"""A bucket that counts requests, and replicas that share it and a manual clock."""

import datetime
from collections import Counter
from pathlib import PurePosixPath

from automation.logs.lines import SECOND, PodLine
from automation.logs.stored_logs import BucketLogStore
from automation.quotas.storage_budget import StorageBudget
from automation.runs.invocation_history import InvocationHistory
from automation.runs.invocation_records import InvocationRecord
from automation.runs.record import FAILED, Entry, TriggeringEvent
from automation.runs.store import RunStore
from automation.settings import AutomationSettings
from kn_common.system import System
from tests.automation import factories
from tests.automation.factories import FUNCTION
from tests.automation.logs.test_function_logs import Pods
from tests.automation.memory_stores import MemoryObjects

DAY = 86_400
SETTINGS = AutomationSettings(backend_url="file:///state", registry="registry.test", monitor_image="monitor")


class CountingObjects(MemoryObjects):
    def __init__(self):
        super().__init__()
        self.requests, self.written, self.listed = [], [], []

    def get(self, key):
        self.requests.append("GET")
        return super().get(key)

    def put(self, key, body, content_type):
        self.requests.append("PUT")
        self.written.append(len(body))
        super().put(key, body, content_type)

    def keys(self, prefix, after=""):
        self.requests.append("LIST")
        for key in super().keys(prefix, after):
            self.listed.append(key)
            yield key

    def measure(self, work):
        self.requests, self.written, self.listed = [], [], []
        work()
        return Counter(self.requests)

    def count_inodes(self):
        return len({path for key in map(PurePosixPath, self.objects) for path in (key, *key.parents)})


class Storage(System):
    """Each of the `open_` methods returns a part of a replica that has just started."""

    def __init__(self):
        super().__init__()
        self.objects, self.seconds, self.limit = CountingObjects(), factories.NOW.timestamp(), 0
        self.state, self.stores = factories.running(), []

    def time(self):
        return self.seconds

    monotonic = time

    def now(self):
        return datetime.datetime.fromtimestamp(self.seconds, datetime.UTC)

    def open_runs(self):
        budget = StorageBudget(self.objects, "runs/", self.limit, system=self)
        self.stores.append(RunStore(self.objects, self.now, self, budget))
        return self.stores[-1]

    def open_logs(self):
        return BucketLogStore(
            self.objects, self, StorageBudget(self.objects, "logs/", self.limit, system=self)
        )

    def open_history(self):
        return InvocationHistory(
            self.objects, Pods(), lambda _: self.state, lambda *_: (), SETTINGS, self.now
        )

    def failure(self, event, function=FUNCTION, **fields):
        values = {"kind": FAILED, "pod": "pod", "revision": 1, "correlation_id": str(event), **fields}
        return Entry(function=function, event=_event(event), at=self.now(), **values)

    def invocation(self, event, **fields):
        return InvocationRecord(at=int(self.seconds * 1000), ms=1, event=_event(event), **fields)

    def line(self, text):
        return PodLine(int(self.seconds) * SECOND, "pod", 1, text)


def _event(identity):
    return TriggeringEvent(id=str(identity), source="shop", type="paid")
