"""The Automation API engine for tests of the control plane.

Pulumi's CLI is real. Its Kubernetes plugin is replaced by a provider for the test's in-memory cluster. Like
the plugin since release 4.29, that provider neither creates an existing object nor updates a missing one.
"""

import atexit
import contextlib
import functools
import json
import os
import signal
import threading
from pathlib import Path

import pytest

from automation.adapters.automation_api import AutomationApiEngine, cli
from automation.adapters.automation_api.function_stacks import AutomationApiStacks
from automation.adapters.automation_api.worker_pool import Workers
from automation.function_stacks.objects import ObjectClient
from automation.function_stacks.steps import differences, merge_patch, with_fields_of
from engine.provider import CheckResult, CreateResult, DiffKind, DiffResult, PropertyDiff, ProviderError
from kn_common.kubernetes_client.rest import ApiError, NotFound, Unreachable
from kn_common.state_storage.folder import FileBackend
from kn_common.state_storage.stack_files import Storage
from tests.automation.fakes import Killed
from tests.contract.plugin import Servicer, serve_plugin
from tests.support import salts

_MANAGER = "pulumi-kubernetes-0123abcd"


class ClusterProvider:
    """The provider. If the cluster raises Killed, it kills the worker and the CLI."""

    def __init__(self):
        self.cluster = self.folder = None
        self.is_killed = False
        self.before_step = lambda manifest: None
        """Called before Pulumi records a step as pending."""
        self._applied, self._lock = {}, threading.Lock()

    def check_config(self, urn, olds, news):
        return CheckResult(inputs=news)

    def diff_config(self, urn, olds, news):
        return DiffResult(changes=olds != news)

    def configure(self, config):
        pass

    def check(self, news, **_):
        with self._requesting("check", news):
            self.before_step(news)
        return CheckResult(inputs=news)

    def diff(self, old_inputs, news, **_):
        paths = [difference.path for difference in differences(old_inputs, news)]
        immutable = ("metadata.name", *(["spec.template"] if news["kind"] == "Job" else []))
        replaces = tuple(path for path in paths if path.startswith(immutable))
        kinds = {path: DiffKind("update-replace" if path in replaces else "update") for path in paths}
        detailed = {path: PropertyDiff(kind, input_diff=True) for path, kind in kinds.items()}
        return DiffResult(changes=bool(paths), replaces=replaces, detailed=detailed)

    def create(self, inputs, preview, **_):
        if preview:
            return CreateResult(id="", outputs=inputs)
        with self._requesting("create", inputs) as path:
            live = self.cluster.create(path.rpartition("/")[0], inputs, fieldManager=_MANAGER)
        return CreateResult(id="{namespace}/{name}".format(**inputs["metadata"]), outputs=live)

    def update(self, old_inputs, old_outputs, news, preview, **_):
        if preview:
            return news
        with self._requesting("change", news) as path:
            # A server-side apply removes the fields of earlier ones, even if the state does not have them.
            applied = self._applied.setdefault(old_outputs["metadata"]["uid"], {})
            applied |= with_fields_of(with_fields_of(applied, old_inputs), news)
            return self.cluster.patch(path, merge_patch(applied, news, whole=True), "merge")

    def delete(self, old_inputs, **_):
        with self._requesting("delete", old_inputs) as path, contextlib.suppress(NotFound):
            self.cluster.delete(path, {"preconditions": {}})

    @contextlib.contextmanager
    def _requesting(self, verb, manifest):
        kind, metadata = manifest["kind"], manifest["metadata"]
        with self._lock:
            if self.is_killed:
                raise ProviderError("killed")
            try:
                yield f"{metadata['namespace']}/{kind.lower()}s/{metadata['name']}"
            except (ApiError, Unreachable) as error:
                raise ProviderError(f"cannot {verb} {kind}: {error}") from error
            except Killed:
                self.is_killed = True
                (lock,) = Path(self.folder).glob(".pulumi/locks/**/*.json")
                os.killpg(os.getpgid(json.loads(lock.read_text())["pid"]), signal.SIGKILL)
                raise ProviderError("killed") from None


class PulumiStacks:
    """Creates the Automation API engines of one test."""

    def __init__(self, workers):
        self.provider, self.command, self.engines = ClusterProvider(), workers.command, []
        self._workers, self.slots = workers, workers.slots

    def create(self, folder, cluster, project):
        self.provider.cluster, self.provider.folder, self.provider.is_killed = cluster, folder, False
        self.engines.append(engine := AutomationApiEngine(f"file://{folder}", workers=self))
        return AutomationApiStacks(engine, Storage(FileBackend(folder)), ObjectClient(cluster), project, {})

    def __call__(self, *request):
        """Run a request in a worker. After a kill, the control plane gets no chance to clean up."""
        try:
            self._workers(*request)
        finally:
            if self.provider.is_killed:
                raise Killed


@functools.cache
def _share_workers():
    """Return workers for all tests, because starting one takes longer than an update."""
    workers = Workers(cli.find())
    atexit.register(workers.close)
    return workers


@contextlib.contextmanager
def run_pulumi():
    """Yield a PulumiStacks, and serve its provider to the CLI."""
    stacks = PulumiStacks(_share_workers())
    with serve_plugin("kubernetes", Servicer(lambda: stacks.provider)), pytest.MonkeyPatch.context() as patch:
        salts.use_fixed_salts(patch)
        try:
            yield stacks
        finally:
            for engine in stacks.engines:
                engine.close(30)
