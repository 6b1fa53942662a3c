"""The state bucket, with conditional writes as S3 has them."""

import itertools
from typing import NamedTuple

from kn_common.state_storage.errors import BackendError, Replaced
from kn_common.state_storage.pages import Part


class Stored(NamedTuple):
    data: bytes
    at: float
    etag: str


class Bucket:
    def __init__(self, scheduler):
        self.scheduler, self.objects, self._etags = scheduler, {}, itertools.count()

    def get(self, key):
        return self.objects[key].data if key in self.objects else None

    def put(self, key, data):
        self.objects[key] = Stored(data, self.scheduler.now, str(next(self._etags)))

    def age(self, key):
        return self.scheduler.now - self.objects[key].at if key in self.objects else None


class BucketClient:
    """One replica's RemoteBackend. With `caches` it remembers recent reads, as an idle one does."""

    url = "s3://states"

    def __init__(self, bucket, network, caches):
        self._bucket, self._network, self._caches, self._recent = bucket, network, caches, {}

    def _request(self, name, effect):
        return self._network.request(name, effect, BackendError("503 Slow Down"))

    def _remember(self, key, data):
        self._recent[key] = data, self._bucket.scheduler.now
        return data

    def read(self, key):
        return self._remember(key, self._request("GET state", lambda: self._bucket.get(key)))

    def recent(self, key):
        data, at = self._recent.get(key, (None, 0))
        return data if self._caches and self._bucket.scheduler.now - at < 5 else None

    def latest(self, *keys):
        present = self._request("LIST state", lambda: [key for key in keys if key in self._bucket.objects])
        return (present, self.read(present[-1])) if present else ([], None)

    def replace(self, key, data, known, *, forced=True):
        def put():
            if self._bucket.get(key) != known:
                raise Replaced(key)
            self._bucket.put(key, data)

        self._request("PUT state", put)
        self._remember(key, data)

    def write(self, key, data, *, durable=True):
        self._request("PUT file", lambda: self._bucket.put(key, data))

    create = write

    def copy(self, source, target):
        self.write(target, self._bucket.get(source))

    def delete(self, key):
        self._request("DELETE file", lambda: self._bucket.objects.pop(key, None))

    def list(self, folder):
        return self._request(
            "LIST folder", lambda: sorted({name.partition("/")[0] for name, _ in self._files(folder)})
        )

    def pages(self, folder, prefix="", after="", first_size=0):
        files = self._request("LIST stacks", lambda: self._files(folder))
        yield Part([(name, mark) for name, mark in files if name.startswith(prefix) and name > after], False)

    def _files(self, folder):
        start = folder.rstrip("/") + "/"
        stored = sorted(self._bucket.objects.items())
        return [
            (key.removeprefix(start), stored_object.etag)
            for key, stored_object in stored
            if key.startswith(start)
        ]

    def modified(self, *keys):
        objects = self._bucket.objects
        return self._request("LIST state", lambda: {key: objects[key].at for key in keys if key in objects})

    def touch(self, key, *, durable=False):
        raise AssertionError("only locks are touched, and this bucket needs none")

    def age(self, key):
        return self._request("HEAD state", lambda: self._bucket.age(key))

    def is_ordered(self):
        return True

    def keeps_versions(self):
        return True
