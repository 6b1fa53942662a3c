"""Guarantees of a function's stack under process, storage and cluster failures."""

import itertools
import json
import os
import subprocess
import sys
import time
from pathlib import Path
from unittest.mock import Mock

import pytest

from automation.errors import DependencyUnavailable, DeployFailed, InvalidEvent, StackBusy
from automation.events.model import FunctionId
from automation.function_stacks.function_list import FunctionList
from automation.function_stacks.objects import ObjectClient
from automation.function_stacks.records import retry_on_conflict
from automation.function_stacks.stacks import FunctionStacks
from automation.function_stacks.steps import differences
from automation.ports import StackMoved
from components.resources.declarations import Component, Program, kubernetes_resource
from kn_common.kubernetes_client.rest import Unreachable
from kn_common.state_storage.folder import FileBackend
from kn_common.state_storage.stack_files import Storage, StorageOptions
from kn_common.state_storage.stack_names import StackRef
from kn_common.system import REAL
from tests.automation.fake_cluster import Cluster
from tests.automation.fakes import Killed
from tests.automation.tables import cases, expect_error
from tests.support.on_the_path import needs

REF = StackRef("functions", "fn-a")
ENGINE = [sys.executable, "-m", "engine"]


def config_map(name, value):
    metadata = {"name": name, "namespace": "n", "labels": {"of": name}}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"value": value}}


def program(*resources, **outputs):
    return Program(components=(Component(type="t:t:T", name="t", resources=resources),), outputs=outputs)


def maps(**data):
    """Declare a ConfigMap with each name and value, and an output for each."""
    return program(*(kubernetes_resource(name, config_map(name, data[name])) for name in data), **data)


class StackHarness:
    """A stack in a folder, and the cluster with its objects."""

    def __init__(self, folder, is_ordered=True, **options):
        self.folder, self.cluster = folder, Cluster()
        self.storage = Storage(FileBackend(folder), StorageOptions(**options))
        self.stacks = FunctionStacks(
            self.storage, ObjectClient(self.cluster), "functions", {}, lambda: is_ordered
        )

    def up(self, declared=None, restore=False, **data):
        declared = declared or maps(**data)
        return self.stacks.up(REF.name, declared, expect=self.now.version, message="said", restore=restore)

    @property
    def now(self):
        return self.stacks.outputs(REF.name)

    @property
    def live(self):
        objects = self.cluster.objects.values()
        return {manifest["metadata"]["name"]: manifest.get("data", {}).get("value") for manifest in objects}

    def once(self, verb, before=lambda: None, after=lambda: None):
        """Have something happen around the next call of a verb."""

        def call(*arguments, **query):
            delattr(self.cluster, verb)
            before()
            return (getattr(self.cluster, verb)(*arguments, **query), after())[0]

        setattr(self.cluster, verb, call)

    def die_before(self, verb, declared):
        self.once(verb, before=Mock(side_effect=Killed))
        with pytest.raises(Killed):
            self.up(declared)

    def age(self, seconds, key=REF.checkpoint_key):
        os.utime(self.folder / key, (time.time() - seconds,) * 2)

    def lock(self, seconds=0, **more):
        """Leave a lock of another program."""
        owner = {"pid": 1, "username": "ann", "hostname": "vm", "timestamp": "2026-01-01T00:00:00.5Z", **more}
        key = f"{REF.locks_folder.rstrip('/')}/1.json"
        self.storage.backend.write(key, json.dumps(owner).encode())
        self.age(seconds, key)


@pytest.fixture(params=[True, False], ids=["conditions", "locks"])
def site(request, tmp_path):
    """A stack with one object, in a storage that orders writes by conditions, or needs locks."""
    (site := StackHarness(tmp_path, request.param)).up(a="1")
    return site


WRITES = {
    "up": lambda site: site.up(a="3"),
    "record": lambda site: site.stacks.record(REF.name, {"a": "3"}, expect=site.now.version, message=""),
    "remove": lambda site: site.stacks.remove(REF.name, expect=site.now.version),
}


@cases(
    a_creation_is_made_anew=("create", {"a": "1", "b": "0"}, {"a": "1", "b": "1"}),
    a_change_is_made_again=("patch", {"a": "2"}, {"a": "2"}),
    though_the_old_value_is_wanted=("patch", {"a": "2"}, {"a": "1"}),
    a_deletion_is_finished=("delete", {}, {}),
)
@pytest.mark.parametrize(
    ("error", "told"), [(Unreachable("it broke off"), DependencyUnavailable), (Killed(), Killed)]
)
def test_next_update_settles_lost_response(verb, first, then, error, told, site):
    site.once(verb, after=Mock(side_effect=error))
    with pytest.raises(told):
        site.up(**first)
    assert site.now.outputs == ({} if verb == "delete" else {"a": "1"}), "deletions come after the record"
    assert (site.up(**then).outputs, site.live) == (then, then)


@cases(1, 2)
def test_removes_fields_set_by_interrupted_patch(deaths, site):
    site.once("patch", after=Mock(side_effect=Killed))
    with pytest.raises(Killed):
        site.up(program(kubernetes_resource("a", config_map("a", "1") | {"data": {"more": "1"}})))
    for _ in range(1, deaths):
        site.die_before("patch", maps(a="1"))
    site.up(a="1")
    assert (site.cluster.the("ConfigMap")["data"], site.stacks.drift(REF.name)) == ({"value": "1"}, ())


def test_interrupted_patch_does_not_adopt_object(site):
    site.die_before("patch", maps(a="2"))
    del site.cluster.objects["ConfigMap", "n/a"]
    site.cluster.create("", config_map("a", "theirs"), fieldManager="kubectl")
    with pytest.raises(DeployFailed):
        site.up(a="2")
    assert site.live == {"a": "theirs"}


def test_never_modifies_unowned_objects(site):
    del site.cluster.objects["ConfigMap", "n/a"]
    for name in "ab":
        site.cluster.create("", config_map(name, "theirs"), fieldManager="kubectl")
    for _ in range(2):
        with pytest.raises(DeployFailed) as error:
            site.up(a="1", b="1")
        assert "n/b: it already exists and is not owned by this function" in error.value.details[0]
    with pytest.raises(DeployFailed):
        site.up(a="2")
    site.up()
    assert site.live == {"a": "theirs", "b": "theirs"}


def test_drift_is_detected_and_restored_on_request(site):
    site.up(a="1", b="1")
    assert site.stacks.drift(REF.name) == ()
    site.cluster.objects["ConfigMap", "n/a"]["data"] = {"value": "theirs", "more": "stays"}
    del site.cluster.objects["ConfigMap", "n/b"]
    changed, gone = site.stacks.drift(REF.name)
    assert [(entry.name, entry.op) for entry in (changed, gone)] == [("a", "update"), ("b", "delete")]
    assert [entry.path for entry in changed.differences] == ["data.value"]
    for restore, expected in ((False, {"a": "theirs"}), (True, {"a": "1", "b": "1"})):
        site.up(restore=restore, a="1", b="1")
        assert (site.live, site.cluster.objects["ConfigMap", "n/a"]["data"]["more"]) == (expected, "stays")


def test_no_op_update_makes_no_calls(site):
    first, calls = site.now, list(site.cluster.calls)
    assert (site.up(a="1"), site.stacks.preview(REF.name, maps(a="1"))) == (first, ())
    assert (WRITES["record"](site), site.now.outputs, site.cluster.calls) == (site.now, {"a": "3"}, calls)


@cases(**WRITES)
@pytest.mark.parametrize(("lease", "held", "expired"), [(None, 8, 13), ({"host": "pod"}, 110, 130)])
def test_dead_process_holds_stack_until_lease_expires(write, lease, held, expired, site):
    site.die_before("patch", maps(a="2"))
    if lease:  # as a removal writes it
        document = json.loads(site.storage.backend.read(REF.checkpoint_key))
        document["checkpoint"]["latest"]["metadata"]["knative-lambda-worker"] = lease
        site.storage.backend.write(REF.checkpoint_key, json.dumps(document).encode())
    other = StackHarness(site.folder)
    other.cluster.objects = site.cluster.objects
    site.age(held)
    with pytest.raises(StackBusy):
        write(other)
    site.age(expired)
    write(other)


def test_interrupted_create_keeps_unowned_object(site):
    site.cluster.create("", config_map("b", "theirs"), fieldManager="pulumi-kubernetes")
    site.die_before("create", maps(a="1", b="1"))
    site.up(a="1")
    assert site.live == {"a": "1", "b": "theirs"}


def test_late_create_is_cleaned_up(site):
    site.cluster.create = request = Mock(side_effect=Unreachable("timed out"))
    with pytest.raises(DependencyUnavailable, match="timed out"):
        site.up(a="1", b="1")
    del site.cluster.create
    site.up(a="1")
    site.cluster.create(*request.call_args.args, **request.call_args.kwargs)
    assert (site.now.is_unfinished, "b" in site.live) == (True, True)
    site.up(a="1")
    assert site.live == {"a": "1"}


@cases(the_engines=({"leaseSeconds": 60}, 20, 70), pulumis=({}, 14 * 60, 16 * 60))
@pytest.mark.parametrize("write", WRITES.values(), ids=WRITES)
def test_respects_external_locks_until_stale(lease, held, left, write, site):
    site.lock(held, **lease)
    with pytest.raises(StackBusy):
        write(site)
    assert site.now.outputs == site.live == {"a": "1"}
    site.lock(left, **lease)
    write(site)


def test_locked_empty_stack_is_not_removed(site):
    site.up()
    site.lock()
    with pytest.raises(StackBusy):
        WRITES["remove"](site)
    assert site.now.version


def test_lock_taken_during_update_forces_retry(tmp_path):
    """Its holder may have read the state before this one, and may overwrite it."""
    (site := StackHarness(tmp_path)).once("create", before=site.lock)
    with pytest.raises(StackBusy):
        site.up(a="1")


@pytest.mark.virtual_clock
@cases(**WRITES)
def test_paused_process_is_fenced(write, tmp_path):
    late, other = StackHarness(tmp_path), StackHarness(tmp_path)
    late.up(a="1")
    other.cluster.objects, newer = late.cluster.objects, []

    def pause():
        late.age(130)
        time.sleep(130)
        write(other)
        newer.append(other.now.outputs)

    late.once("patch", before=pause)
    with pytest.raises(StackMoved):
        late.up(a="late")
    assert [late.now.outputs] == newer
    if write is WRITES["record"]:  # it changes no object, and leaves the request pending
        late.up(**newer[0])
    assert late.live == newer[0]


class ConflictingBackend(FileBackend):
    """A folder in which another process is always faster."""

    def replace(self, key, data, known, *, forced=True):
        self.write(key, b"theirs")
        super().replace(key, data, known, forced=forced)


@cases(**WRITES)
def test_concurrent_write_raises_stack_moved(write, site):
    site.storage.backend = ConflictingBackend(site.folder)
    with pytest.raises(StackMoved):
        write(site)
    assert site.storage.backend.read(REF.checkpoint_key) == b"theirs"


@cases((False, [("said", "succeeded", {"update": 1})] * 2, 9), (True, [], 2))
def test_keeps_history_unless_storage_is_versioned(versions, history, files, tmp_path):
    site = StackHarness(tmp_path, history_limit=2, keeps_versions=lambda: versions)
    for value in "123":
        site.up(a=value)
    entries = site.storage.history.entries(REF)
    assert [(one["message"], one["result"], one["resourceChanges"]) for one in entries] == history
    assert sum(one.is_file() for one in tmp_path.rglob("*")) == files


@cases(
    (b'{"version": 5, "checkpoint": {"latest": {"resources": []}}}', "version 5"),
    (b'{"version": 3, "check', "is not a valid checkpoint"),
    (b"[]", "is not a valid checkpoint"),
)
def test_invalid_state_is_left_unchanged(state, why, site):
    site.storage.backend.write(REF.checkpoint_key, state)
    with expect_error(f"{why}… in the .bak file next to it", DeployFailed):
        site.up(a="1")
    assert site.storage.backend.read(REF.checkpoint_key) == state


def job(name, is_finished=False, **spec):
    metadata = {"name": name, "namespace": "n"}
    manifest = {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": {"of": name, **spec}}
    ignored = ("metadata", "spec") if is_finished else ()
    return program(kubernetes_resource("job", manifest, ignore_changes=ignored), of=name)


@cases(
    ("delete", job("first", True), ["first"]),
    ("create", job("first", True), []),
    ("create", job("second"), ["second"]),
)
def test_interrupted_replacement_does_not_rerun_build(verb, goes_on, left, site):
    site.up(job("first"))
    site.die_before(verb, job("second"))
    site.up(goes_on)
    assert list(site.live) == left


@cases(("1000m", "1", False), ("1001m", "1", True), ("1", "1000m", True))
def test_another_spelling_of_a_quantity_does_not_replace_a_job(cpu, variable, is_replaced, site):
    def apply(cpu, variable):
        container = {"resources": {"limits": {"cpu": cpu}}, "env": [{"name": "A", "value": variable}]}
        site.up(job("first", containers=[container]))
        return [each["metadata"]["uid"] for each in site.cluster.objects.values()]

    assert (apply("1", "1") != apply(cpu, variable)) == is_replaced


def test_failed_delete_stays_recorded(site):
    site.up(job("first"))
    site.cluster.reject("delete", "Job")
    with pytest.raises(DeployFailed):
        site.up(job("second"))
    site.cluster.refusals.clear()
    site.up(job("second"))
    assert list(site.live) == ["second"]


@cases(True, False)
def test_storage_outage_is_unavailable_dependency(is_ordered, tmp_path):
    (tmp_path / ".pulumi").write_text("no folder")
    with pytest.raises(DependencyUnavailable):
        StackHarness(tmp_path, is_ordered).up(a="1")


@pytest.mark.parametrize("command", [ENGINE, pytest.param(["pulumi"], marks=needs("pulumi"))])
def test_pulumi_reads_stack_during_update(command, tmp_path):
    (site := StackHarness(tmp_path / "state")).up(a="1")
    site.die_before("patch", maps(a="2"))
    (tmp_path / "Pulumi.yaml").write_text(f"name: {REF.project}\nruntime: python\n")
    env = os.environ | {
        "PYTHONPATH": str(Path(__file__).parents[3]),
        "PULUMI_BACKEND_URL": f"file://{site.folder}",
        "PULUMI_HOME": f"{tmp_path}/home",
        "PULUMI_CONFIG_PASSPHRASE": "",
        "PULUMI_SKIP_UPDATE_CHECK": "true",
    }
    output = subprocess.check_output(
        [*command, "stack", "export", "--stack", REF.name], cwd=tmp_path, env=env
    )
    deployment = json.loads(output)["deployment"]
    assert [operation["type"] for operation in deployment["pending_operations"]] == ["updating"]
    assert deployment["resources"][0]["outputs"] == {"a": "1"}


@cases(
    ({"a": {"x.y/z": 1}}, {"a": {}}, None, ['a["x.y/z"]']),
    ({"a": [{"b": 1}]}, {"a": [{"b": 1, "c": 2}]}, None, ["a[0].c"]),
    what_others_add_is_no_drift=({"a": [{"b": 1}]}, {"a": [{"b": 1, "c": 2}]}, {"a": [{"b": 1}]}, []),
)
def test_diff_paths_match_pulumi(before, after, only, paths):
    assert [difference.path for difference in differences(before, after, only)] == paths


@cases(
    ("batch/v1", "Job", "suspend", "update", "theirs"),
    ("eventing.knative.dev/v1", "Trigger", "delivery", "update", "ours"),
    ("eventing.knative.dev/v1", "Trigger", "filter", "create", "ours"),
)
def test_updates_in_place_where_allowed(version, kind, field, verb, left, site):
    """For a Job, only the change is sent. The API server rejects reverting what a webhook mutated."""
    empty = {"apiVersion": version, "kind": kind, "metadata": {"name": "it", "namespace": "n"}}
    site.up(program(kubernetes_resource("it", empty | {"spec": {"x": "ours"}})))
    site.cluster.the(kind)["spec"]["x"] = "theirs"
    site.up(program(kubernetes_resource("it", empty | {"spec": {"x": "ours", field: 1}})))
    assert (site.cluster.writes_to(kind)[-1], site.cluster.the(kind)["spec"]["x"]) == ((verb, "it"), left)


@pytest.mark.virtual_clock
@cases(
    (StackMoved, [0.005, 0.01, 0.02, 0.04, 0.08, 0.16, 0.32]),
    (StackBusy, [0.1, 0.2, 0.4]),
    *((error, []) for error in (DependencyUnavailable, DeployFailed, InvalidEvent)),
)
def test_retries_only_contention_with_jitter(error, least):
    attempt_times = []

    def fail():
        attempt_times.append(time.monotonic())
        raise error("x")

    with pytest.raises(error):
        retry_on_conflict(fail, REAL)
    pauses = [later - earlier for earlier, later in itertools.pairwise(attempt_times)]
    for minimum, pause in zip(least, pauses, strict=True):
        assert minimum < pause < 1.51 * minimum


def test_function_list_rereads_only_changed_stacks(world):
    world.specify(image="registry.test/a:1", function=FunctionId("tp1", "a"))
    world.start()
    list((functions := FunctionList(world.engine, world.clock)).summaries())
    world.do(world.delete())
    world.engine.outputs = Mock(wraps=world.engine.outputs)
    assert [summary["phase"] for summary in functions.summaries()] == ["updating", "deleted"]
    world.engine.outputs.assert_called_once_with("fn-tp1-p1")
