"""Replicas of two releases change the same record in turn, and this release reads the result.

An earlier release's state machine runs in a process of its own. Steps are expressions, which each release
evaluates with its own `scenarios`.
"""

import contextlib
import functools
import json
import subprocess
import sys

import pytest

from automation.functions import serialization
from tests.automation.tables import cases
from tests.support.releases import PREVIOUS, extract_release

REPLICA = """
from automation.events.configuration import *
from automation.events.job_limits import JobLimits
from automation.events.model import FunctionRestart
from automation.functions import serialization
from tests.automation import factories
from tests.automation.functions.scenarios import *

JOBS, PUBLIC = JobLimits(), Public()
RESTART = FunctionRestart(meta=factories.meta(""), function=factories.FUNCTION)

def file(content, jobs=None, tries=False, **settings):
    configuration = Configuration(**settings)
    layers = Layers(file=configuration, in_file=configuration.settings | ({"jobs"} if jobs else set()))
    return code(content, layers=layers, jobs=jobs, tries=tries)

def live(content, **settings):
    digest = "sha256:" + factories.content_hash(content)
    return [file(content, **settings), built(image_digest=digest), ready(), ready()]

def promote_test(function):
    name = "replay_test" if hasattr(function.state, "replay_test") else "trial"
    return replace(promote(), **{name: getattr(function.state, name).id})

def apply(record, steps):
    state = serialization.loads(record) if record else factories.absent()
    function = Function(state, replies=(None,) * len(state.handled))
    return serialization.dumps(function.after(eval(f"[{steps}]")).state)
"""
SERVER = "import json, sys\nfor line in sys.stdin: print(apply(*json.loads(line)), flush=True)"


@pytest.fixture(scope="module")
def releases(tmp_path_factory):
    """Returns a function that returns the `apply` of a commit, or of this release."""
    exec(REPLICA, current := {})
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with contextlib.ExitStack() as processes:

        @functools.cache
        def start(commit):
            if not commit:
                return current["apply"]
            folder = extract_release(commit, tmp_path_factory.mktemp("release"))
            command = [sys.executable, "-c", REPLICA + SERVER]
            process = processes.enter_context(subprocess.Popen(command, cwd=folder, **pipes))

            def apply(record, steps):
                print(json.dumps([record, steps]), file=process.stdin, flush=True)
                record = process.stdout.readline()
                assert record, f"release {commit} has crashed"
                return record

            return apply

        yield start


@pytest.fixture(params=[(PREVIOUS, ""), ("e7e5563e", "87cda612")], ids=["rolling_update", "stored_by_0_2_0"])
def play(request, releases):
    """Returns a function that applies steps by an old and a new release in turn.

    The update from 0.2.0 to 0.3.0 has left records that are still stored. This release takes the last turn
    of the new one.
    """

    def play(*turns):
        record = ""
        for turn, steps in enumerate(turns):
            is_last_of_new = turn % 2 and turn == len(turns) - 1
            record = releases("" if is_last_of_new else request.param[turn % 2])(record, steps)
        return record

    return play


@cases(
    "file('v1', max_scale=3)",
    "live('v1', jobs=JOBS), live('v2', max_scale=3), rollback(), ready(), RESTART",
    "live('v1', public=PUBLIC), file('v2')",
    "live('v1', jobs=JOBS), delete()",
)
def test_rewritten_record_keeps_every_field(steps, play):
    rewritten = json.loads(serialization.dumps(serialization.loads(record := play(steps))))
    assert rewritten == {"additions": rewritten["additions"]} | json.loads(record)


LIMITED = "live('v1', max_scale=3)"


@cases(
    old_build_ends_on_new=(["file('v1', max_scale=3, jobs=JOBS)", "built()"], (3, True)),
    new_build_ends_on_old=([LIMITED, "file('v2', max_scale=4, jobs=JOBS)", "built()"], (4, True)),
    new_build_fails_on_old=(
        [LIMITED, "file('v2', max_scale=4, jobs=JOBS)", "failed()", "live('v3')"],
        (None, False),
    ),
    old_build_fails_on_new=(
        [LIMITED, "RESTART", "file('v2', max_scale=4, jobs=JOBS)", "failed()"],
        (3, False),
    ),
    old_failure_leaves_no_settings=([f"{LIMITED}, file('v2', max_scale=4), failed()"], (3, False)),
    old_configures_new_build=([LIMITED, "file('v2')", "configure(max_scale=5)", "built()"], (5, False)),
    old_enables_jobs=([LIMITED, "RESTART", "file('v1', max_scale=3, jobs=JOBS)"], (3, True)),
    old_promotes_new_test=(
        [LIMITED, "live('v2', max_scale=4, jobs=JOBS, tries=True)", "promote_test"],
        (4, True),
    ),
    file_controls_old_revision=([f"{LIMITED}, live('v2')", "rollback(), live('v3')"], (None, False)),
    file_controls_old_rollback=([LIMITED, "live('v2')", "rollback()", "live('v3')"], (None, False)),
    old_restores_deleted=(["", "live('v1', max_scale=3, jobs=JOBS), delete()", "rollback('1')"], (3, True)),
    new_restores_deleted=(["live('v1', max_scale=3, jobs=JOBS), delete()", "rollback('1')"], (3, True)),
)
def test_settings_survive_both_releases(turns, expected, play):
    state = serialization.loads(play(*turns))
    assert (state.configuration.max_scale, state.jobs is not None) == expected


THREE, BACK = "live('v1'), live('v2'), live('v3')", "rollback(), ready(), ready()"


@cases(
    old_restart_keeps_place=([f"{THREE}, {BACK}, RESTART, ready()", "rollback()"], 1),
    old_restart_after_new_rollback=([THREE, BACK, "RESTART, ready()", "rollback()"], 1),
    old_change_of_a_restart_is_new=(
        [THREE, "RESTART, ready()", "configure(max_scale=2), ready()", "rollback()"],
        3,
    ),
    old_rollback_to_abandoned_one=([THREE, BACK, "rollback('3'), ready()", "live('v4'), rollback()"], 3),
)
def test_rollback_target_survives_both_releases(turns, restored, play):
    assert serialization.loads(play(*turns)).deployment.restored == restored


@cases(
    (["", "live('v1', public=PUBLIC), file('v2')", "failed()"], False),
    (["live('v1', public=PUBLIC), file('v2')", "failed()"], False),
    (["", "live('v1', public=PUBLIC), file('v2'), failed()", "file('v1', public=PUBLIC)"], True),
)
def test_withdrawal_survives_both_releases(turns, is_public, play):
    assert bool(serialization.loads(play(*turns)).configuration.public) is is_public
