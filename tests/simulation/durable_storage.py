"""The bucket of the durable simulation, with latency, errors, stalls and outages."""

from dataclasses import dataclass

from automation.errors import DependencyUnavailable
from tests.simulation.scheduler import Process


@dataclass
class Incident:
    """A period in which requests wait (a stall) or fail (an outage), for all replicas."""

    start: float
    end: float
    is_stall: bool
    affects_reads: bool


class Bucket:
    """The objects that all replicas share. `on_write` is called with each stored key and body."""

    def __init__(self, scheduler):
        self.scheduler, self.objects, self.incidents = scheduler, {}, []
        self._process = Process(scheduler, "storage")
        self.on_write = lambda key, body: None

    def start_incident(self, seconds, is_stall, affects_reads):
        now = self.scheduler.now
        if not self.find_incident(is_write=True):
            kind = "stalls" if is_stall else "fails"
            self.scheduler.log(f"storage {kind} {'all' if affects_reads else 'writes'} for {seconds:.0f} s")
            self.incidents.append(Incident(now, now + seconds, is_stall, affects_reads))

    def find_incident(self, is_write):
        for incident in self.incidents[-1:]:
            if incident.end > self.scheduler.now and (is_write or incident.affects_reads):
                return incident
        return None

    def count_available_seconds(self, since):
        """Return for how long the storage has accepted writes since a time."""
        now = self.scheduler.now
        return (
            now
            - since
            - sum(max(0, min(incident.end, now) - max(incident.start, since)) for incident in self.incidents)
        )

    def apply_later(self, apply):
        def wait_and_apply():
            self._process.sleep(self._process.random.uniform(0, 10))
            apply()

        self._process.spawn(wait_and_apply)

    def store(self, key, body):
        self.objects[key] = body
        self.on_write(key, body)


class BucketClient:
    """One replica's `Objects`. `inject_fault` runs before and after the effect of each request."""

    def __init__(self, bucket, process, inject_fault):
        self._bucket, self._process, self._inject_fault = bucket, process, inject_fault

    def create(self, key, body):
        def create():
            if is_new := key not in self._bucket.objects:
                self._bucket.store(key, body)
            return is_new

        return self._request("create", key, create)

    def put(self, key, body, content_type):
        self._request("put", key, lambda: self._bucket.store(key, body))

    def delete(self, key):
        self._request("delete", key, lambda: self._bucket.objects.pop(key, None))

    def get(self, key):
        return self._request("get", key, lambda: self._bucket.objects.get(key))

    def keys(self, prefix, after=""):
        def list_keys():
            return sorted(key for key in self._bucket.objects if key.startswith(prefix) and key > after)

        return iter(self._request("list", prefix, list_keys))

    def close(self):
        pass

    def _request(self, method, key, apply):
        process, is_write = self._process, method not in ("get", "list")
        process.sleep(process.random.uniform(0.002, 0.04))
        try:
            self._inject_fault(process, "before", method, key)
        except DependencyUnavailable:
            if method == "create" and process.random.random() < 0.5:  # it times out, and arrives later
                self._bucket.apply_later(apply)
            raise
        while incident := self._bucket.find_incident(is_write):
            if not incident.is_stall:
                raise DependencyUnavailable("the storage is unavailable")
            # The S3 client hides a stall by retries, so each request resumes after its own backoff.
            process.sleep(incident.end - process.scheduler.now + process.random.uniform(0.001, 2))
        result = apply()
        self._inject_fault(process, "after", method, key)
        if is_write:  # for a read, the latency of the next request has the same effect
            process.sleep(process.random.uniform(0.002, 0.02))
        return result
