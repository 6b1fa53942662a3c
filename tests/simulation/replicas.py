"""Three replicas of the real automation over a simulated bucket, cluster, builder and Broker."""

import io
import itertools
import json
from collections import defaultdict

from automation.assembly.tasks import create_reconciler, create_replay_test_watcher
from automation.assembly.wiring import create_automation
from automation.dependencies import Dependencies
from automation.errors import DependencyUnavailable, PlatformError
from automation.events.outbox_events import Kind
from automation.function_stacks.checkpoint import Checkpoint
from automation.function_stacks.objects import ObjectClient
from automation.function_stacks.stacks import FunctionStacks
from automation.functions.state import FunctionState
from automation.jobs.replay_test_watcher import REPLAY_TEST_POLL_SECONDS
from automation.outbox.derived_events import OutboxConfig
from automation.outbox.outbox import Outbox
from automation.outbox.sinks import BROKER_POLICY, CircuitBreaker, GuardedSink, Sinks
from automation.repair.reconciler import RECONCILER_SECONDS
from automation.rollouts.rollout_watcher import ROLLOUT_SECONDS, RolloutWatcher
from automation.runs.invocation_records import InvocationRecord
from automation.runs.record import TriggeringEvent, milliseconds
from components.manifests.replay_test import CALLER, NEW, OLD
from components.settings.approval_rules import GateSettings
from components.settings.functions import FunctionSettings
from kn_common.state_storage.stack_files import Storage, StorageOptions
from kn_common.state_storage.stack_names import StackRef
from tests.automation import environments, fakes, memory_stores
from tests.automation.conftest import SETTINGS, WRAPPERS
from tests.lifecycle.model import judge
from tests.simulation.bucket import Bucket, BucketClient
from tests.simulation.faults import Client, Network
from tests.simulation.knative import FUNCTION, ApiClient, Gateway, Knative
from tests.simulation.scheduler import Process

_UNAVAILABLE = DependencyUnavailable("it is unavailable")


def create_settings(gate_rules=(), **values):
    gates = GateSettings(rules=json.dumps(gate_rules) if gate_rules else "")
    functions = FunctionSettings(domain="fn.example.com")
    return environments.settings(**SETTINGS, functions=functions, gates=gates, **values)


class Backends:
    """The systems that outlive a replica."""

    def __init__(self, scheduler, settings):
        self.scheduler, self.settings = scheduler, settings
        self.outside = Process(scheduler, "outside")
        """Runs Knative, the builder and the senders, which no fault hits."""
        self.network = Network(scheduler)
        self.network.background = self.outside
        self.bucket, self.knative = Bucket(scheduler), Knative(self.outside)
        self.cluster = self.knative.cluster
        self.store, self.objects = Contexts(settings.context_bucket), memory_stores.MemoryObjects()
        self.replay_tests, self.broker = ReplayTests(self.outside, self.cluster.images), Broker()
        self.turns = defaultdict(memory_stores.MemoryScanCursor)
        self._parsed = {}

    def connect(self, process):
        """Return the dependencies of a replica that runs in this process."""
        return _connect(self, process)

    def create_stacks(self, storage, api, process):
        return FunctionStacks(storage, ObjectClient(api, process), self.settings.project, {})

    def read_checkpoint(self, stack):
        return self.bucket.get(stack.checkpoint_key)

    def read_stack(self, function):
        """Return a function's checkpoint and record as they are stored now."""
        stack = StackRef(self.settings.project, function.stack)
        data = self.read_checkpoint(stack)
        if function not in self._parsed or self._parsed[function][0] is not data:
            checkpoint = Checkpoint(stack, {}, data)
            state = checkpoint.snapshot().state() or FunctionState(function=function)
            self._parsed[function] = data, checkpoint, state
        return self._parsed[function][1:]

    def run_build(self, function, build):
        """Build an image from the stored context, and return whether that succeeded."""
        archive = self.store.objects.get((self.settings.context_bucket, build.context_key))
        assert archive, "the context of a build was deleted"
        return self.cluster.images.build(function, build, archive)


class Platform(Backends):
    """Three replicas that serve one function. A killed replica is replaced after a few seconds."""

    def __init__(self, scheduler, gate_rules=()):
        super().__init__(scheduler, create_settings(gate_rules))
        self.stack = StackRef(self.settings.project, FUNCTION.stack)
        self._pods = itertools.count(1)
        self.replicas = [self._start_replica() for _ in range(3)]
        self.outside.spawn(self._replace_killed_replicas)

    def _start_replica(self):
        return Replica(self, Process(self.scheduler, f"pod-{next(self._pods)}"))

    def _replace_killed_replicas(self):
        while True:
            self.outside.sleep(5)
            self.replicas = [
                replica if replica.process.is_alive else self._start_replica() for replica in self.replicas
            ]

    @property
    def checkpoint(self):
        return self.read_stack(FUNCTION)[0]

    @property
    def state(self):
        """The function's record as it is stored now."""
        return self.read_stack(FUNCTION)[1]


class Replica:
    def __init__(self, platform, process):
        self.process = process
        self._queue = process.lock()
        self.automation = automation = create_automation(parts := platform.connect(process))
        rollouts = RolloutWatcher(
            parts.rollouts, automation.updates.process_observation, parts.clock, system=process
        )
        replay_tests = create_replay_test_watcher(parts, automation.updates.process_observation)
        self._repeat(rollouts.run_once, ROLLOUT_SECONDS)
        self._repeat(replay_tests.run_once, REPLAY_TEST_POLL_SECONDS)
        self._repeat(
            create_reconciler(parts, automation.updates.process_observation).run_once, RECONCILER_SECONDS
        )

    def _repeat(self, run_once, seconds):
        def run():
            self.process.sleep(self.process.random.uniform(0, seconds))
            while True:
                try:
                    run_once()
                except PlatformError as error:
                    self.process.scheduler.log(f"background task failed: {error}")
                self.process.sleep(seconds)

        self.process.spawn(run)

    def handle(self, event):
        """Return the reply or the error. As in the control plane, a function's events are serialized."""
        with self._queue:
            try:
                return self.automation.updates.process_event(event)
            except PlatformError as error:
                return error

    def read(self):
        """Read the record, as each invocation does."""
        try:
            self.automation.deps.state(FUNCTION)
        except PlatformError:
            return


def _connect(platform, process):
    settings, network, cluster = platform.settings, platform.network, platform.knative.cluster
    api = ApiClient(cluster, network)
    bucket = BucketClient(platform.bucket, network, caches=process.random.random() < 0.5)
    storage = Storage(bucket, StorageOptions(keeps_versions=bucket.keeps_versions), process)
    broker = Client(platform.broker, network, _UNAVAILABLE, send="POST event")
    sinks = Sinks(GuardedSink(broker, CircuitBreaker(BROKER_POLICY, process.monotonic)), None)
    events = OutboxConfig(kinds=frozenset({Kind.LIFECYCLE}), environment="local", url_of=settings.url_of)
    parts = Dependencies(
        settings=settings,
        system=process,
        clock=process.now,
        wrappers=WRAPPERS,
        stacks=platform.create_stacks(storage, api, process),
        store=platform.store.client(network),
        objects=platform.objects,
        images=cluster.images,
        builds=api,
        build_logs=memory_stores.MemoryLogs(),
        services=api,
        pod_logs=fakes.Pods(),
        jobs=Client(platform.replay_tests, network, _UNAVAILABLE, create="POST test", begin="PATCH test"),
        token_storage=memory_stores.MemoryTokenStorage(),
        secret_storage=memory_stores.MemorySecretStorage(),
        task_cursor=platform.turns.__getitem__,
        subscriptions=None,
        functions=Client(Gateway(cluster), network, _UNAVAILABLE, probe="GET probe"),
        broker=fakes.Broker(),
        outbox=Outbox(events, sinks, process),
    )
    parts.invocation_history.list_invocations = lambda function: [_recorded_invocation(process)]
    return parts


def _recorded_invocation(process):
    sample = {"headers": {}, "body": "{}", "mask": []}
    return InvocationRecord(
        at=milliseconds(process.now()),
        ms=1,
        event=TriggeringEvent(id="1", source="s", type="t"),
        sample=sample,
    )


class Contexts(memory_stores.MemoryStore):
    def client(self, network):
        client = Client(self, network, _UNAVAILABLE, keys="LIST contexts", remove_context="DELETE context")

        def put_context(key, archive):
            archive.seek(0)
            data = archive.read()  # a late request must not need the sender's file
            network.request("PUT context", lambda: self.put_context(key, io.BytesIO(data)), _UNAVAILABLE)

        client.put_context = put_context
        return client


class Broker(fakes.Fake):
    def __init__(self):
        self.received = set()

    def send(self, message):
        self.received.add(json.loads(message.body)["id"])


class ReplayTests(fakes.JobCluster):
    """Replay test Jobs. Each one finishes as soon as it starts, with the verdict of its two containers."""

    def __init__(self, process, images=None):
        super().__init__()
        self._process, self._images = process, images
        self.passed = []
        """The pods that have passed a test."""

    def create(self, job):
        created = {"creationTimestamp": self._process.now().isoformat()}
        return super().create(job | {"metadata": job["metadata"] | created})

    def pod(self, job):
        caller = {"name": CALLER, "state": {"terminated": {"exitCode": 0, "reason": "Completed"}}}
        return {"metadata": {"name": job}, "status": {"containerStatuses": [caller]}}

    def ensure_config_map(self, config_map):
        pass

    def report(self, pod):
        if pod not in self.all:
            return None
        containers = {item["name"]: item for item in self.all[pod]["spec"]["template"]["spec"]["containers"]}
        old, new = (self._images.inspect(containers[name]) for name in (OLD, NEW))
        verdict = judge(old, new)
        if verdict == "same":
            self.passed.append(new)
        return {"calls": [{"kind": verdict, "what": "", "stack": "", "is_doubted": False}], "slower": ""}
