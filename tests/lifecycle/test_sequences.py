"""Sequences that protect one rule each. Every property of the model is checked in all of them.

When the search finds a fault, add its sequence here, under the rule that it broke.
"""

import pytest

from tests.lifecycle.checker import play
from tests.lifecycle.commands import parse, show

SEQUENCES = {
    # Settings
    "a rollback restores which settings come from the file": (
        "deploy v1 file:A=1; deploy v1; rollback; deploy v1",
        "deploy v1 file:A=1 file:cron=1; deploy crash; deploy v2 file:A=2",
        "deploy v1 --A=3; deploy v1 --unset=A file:A=1; rollback; deploy v2",
        "deploy v1 file:handler=other; deploy crash; deploy v1",
        "deploy v1 file:http=public; deploy v2; rollback; deploy v2",
    ),
    "a change that does not go live leaves no settings": (
        "deploy v1 file:A=1 file:jobs=60; deploy broken --B=wrong --try; deploy v2",
        "deploy v1; deploy v2 --B=wrong --try --no-wait; deploy v3",
        "deploy v1; deploy v2 --B=wrong --no-wait; cancel; deploy v3",
        "deploy v1; deploy wrong file:runtime=3.12 file:jobs=60 --try; deploy v1",
    ),
    "a tested change owns its settings": ("deploy v1; deploy v1 file:handler=other --try; deploy v1",),
    "a rollback restores the runtime and the jobs": (
        "deploy v1; deploy v1 --runtime=3.11; rollback; deploy v2",
        "deploy v1 file:jobs=60; deploy v2; rollback",
        "deploy v1 file:runtime=3.12; delete; restore; deploy v2",
    ),
    "a flag overrides the file until it is reset": (
        "deploy v1 --runtime=3.11; deploy v1 file:runtime=3.12; deploy v1 file:runtime=3.12 --runtime=auto",
        "deploy v1 --handler=third; deploy v1 file:handler=other; deploy v1 --handler=auto",
        "deploy v1 --max=5 --A=3; deploy v1 file:max=3 file:A=1; deploy v1 file:max=3 --max=auto --unset=A",
    ),
    "a prebuilt image follows the rules for settings": (
        "deploy v2 file:handler=other; deploy v1 --image",
        "deploy v1 --image file:cron=1; deploy v1 --image",
        "deploy v1; deploy v2 --image --runtime=3.11; deploy v3 file:runtime=3.12",
    ),
    "settings without code apply now and to the build later": (
        "deploy v1; deploy v2 --B=crash --no-wait; configure --A=3",
        "deploy v1; deploy v2 --no-wait; configure --B=wrong --try",
    ),
    "a retry has the settings of its build": (
        "deploy v1; deploy flaky --B=1 --canary; configure --A=3; retry",
        "deploy v1; deploy v2 --B=1 --no-wait; cancel; restart; retry",
    ),
    "a stored replay test applies to later changes": (
        "deploy v1 file:test=1; configure --B=wrong; configure --B=1",
        "deploy v1; configure --test=1; deploy wrong; deploy wrong --B=1; promote-trial",
        "deploy wrong; deploy v2; configure --test=1; rollback; restart",
    ),
    "a function that cannot be tested rejects that setting": (
        "deploy v1 file:test=1 file:http=internal",
        "deploy v1 --test=1; deploy v2 file:http=public",
    ),
    "a rebuild has the code that serves": (
        "deploy v1; deploy v2; rollback; rebuild",
        "deploy v1 --A=3; deploy broken --B=1; rebuild",
        "deploy v1 --test=1; deploy wrong; rebuild",
        "deploy v1 --image; rebuild",
    ),
    "a new function has nothing of a deleted one with its name": (
        "deploy v1 --A=3 --test=1; deploy v2; delete; deploy wrong; deploy v3",
        "deploy v1 --A=3; delete; restore; delete; deploy v1",
    ),
    # Traffic
    "a change without code leaves a canary alone": (
        "deploy v1; deploy v2 --canary; configure --B=1; promote --all; configure --B=1",
        "deploy v1; deploy v2 --canary --no-wait; configure --B=1; rebuild; rollback; configure --B=1",
        "deploy v1; deploy v2 --canary; configure --cron=1; restart",
    ),
    "a plan compares with the stable revision too": (
        "deploy v1; deploy v2 --canary; deploy v2 --B=1",
        "deploy v1; deploy v2 --canary; deploy v3",
    ),
    "a replaced canary gains no traffic": (
        "deploy v1; deploy v2 --canary; deploy v3",
        "deploy v1; deploy v2 --canary; deploy v2 --canary --max=5 --no-wait; promote 50",
    ),
    "a promotion waits for a canary that restarts": (
        "deploy v1; deploy v2 --canary; restart --no-wait; promote 30",
    ),
    "a timed canary takes one step after each pause": (
        "deploy v1; deploy v2 file:rollout=timed; wait; restart; wait",
        "deploy v1; deploy v2 file:rollout=timed; wait; promote 30; wait",
    ),
    "an abandoned deployment is no default target": (
        "deploy v1; deploy v2; rollback; restart; rollback",
        "deploy v1; deploy v2 --canary; deploy v3 --canary; rollback",
        "deploy v1; deploy v2; rollback --no-wait; deploy errors --image; traffic",
    ),
    "the suggested rollback is the default one": ("deploy v1; deploy v2; restart; deploy v2 file:cron=1",),
    "a deployment is watched for errors until its watch ends": (
        "deploy v1; deploy errors; restart; traffic",
        "deploy v1; deploy errors; wait; traffic",
    ),
    "a user's rollback stands": (
        "deploy errors; deploy v2; rollback; traffic",
        "deploy errors; deploy v2; rollback --no-wait; restart; traffic",
        "application; release file:api=v2; undo; outage",
    ),
    "exit code 0 means that the requested state holds": (
        "application; release file:api=v2 --replay-test --no-wait; step --no-wait; revert",
        "application --gate; release file:api=v2; revert",
        "application; release file:api=v2 --canary=10; release",
        "application; release file:api=v2 file:mail=v2; debug @api; undo",
        "application --gate; release file:mail=v2; release file:api=v3; undo; undo",
        "application --gate; release file:api=v2; debug @api; approve; undo",
        "application; release file:api=v2 --no-wait; undo; debug @api; undo",
        "application; release file:api=v2 file:mail=v2 --no-wait; release file:mail=gone; undo",
        "application; release file:secret=0; revoke; undo",
        "application; run; release file:secret=0; revoke",
        "application; release file:mail=crash --no-wait; step --no-wait; rotate",
    ),
    # Instances
    "a restart replaces all instances": (
        "deploy v1; restart --no-wait; deploy v1 --max=5 --canary",
        "deploy v1 file:secret=1; deploy v2 --canary; rotate",
    ),
    "a change of the environment reaches all instances": (
        "deploy v1; placement --no-wait; wait",
        "deploy v1; gate changes; isolation --no-wait; deploy v2",
        "deploy v1; placement; deploy v2 --canary; isolation",
    ),
    # Public addresses
    "a withdrawn address stays closed": (
        "deploy v1 file:http=public; deploy broken; configure --A=3",
        "deploy v1 file:http=public; deploy crash",
        "deploy v1 file:http=public; deploy broken; restart; deploy crash file:http=token",
        "deploy v1 file:http=public; deploy v1 --no-wait; deploy bare file:http=token",
    ),
    "authentication applies to all traffic and survives an automatic rollback": (
        "deploy v1 file:http=public; deploy errors file:http=token --canary; traffic",
    ),
    "an image without the wrapper is never public": (
        "deploy v1 --image file:http=token; deploy bare file:http=token",
    ),
    # Releases
    "a release returns to the revision before it": (
        "deploy v1; deploy v2 --release file:A=1; restart; rollback --release; rollback --release",
        "deploy v1; deploy v2 --canary; deploy v3 --release; rollback --release",
        "deploy v1; deploy v2 --no-wait; deploy v2 --release; rollback --release",
        "deploy v1; deploy flaky --release; retry; rollback --release",
        "deploy v1; deploy wrong --release --try; promote-trial; rollback --release",
    ),
    "a release that changes only schedules or jobs can be undone": (
        "deploy v1; deploy v1 --release file:cron=1 file:rollout=timed; rollback --release",
        "deploy v1; deploy v1 --release file:jobs=60; rollback --release",
    ),
    "the rollback of a release undoes no later change": (
        "deploy v1; deploy v2 --release; deploy v2 file:cron=1; rollback --release",
        "deploy v1; deploy v2 --release; deploy v3 --no-wait; rollback --release",
        "deploy v1 --release; rollback --release",
    ),
    "a promotion runs the same code with the target's settings": (
        "deploy v1 @staging file:A=1; deploy v1 --from-stage file:http=token; delete @staging; restart",
        "deploy v1; deploy v2 @staging; deploy v3 --from-stage; deploy v2 --from-stage --canary; rollback",
        "deploy v1; deploy v2 @staging; deploy v2 --no-wait; deploy v2 --from-stage --try",
    ),
    "a handler whose name was removed does not return": (
        "deploy v2 file:handler=other; deploy v3 --no-wait; deploy v3",
    ),
    "a promotion without function.yaml loses no settings": (
        "deploy v1 file:http=public; deploy v1 file:http=public @staging; deploy v1 --from-stage",
    ),
    "an approval covers the promoted image": (
        "deploy v1 @staging; gate changes; deploy v1 --from-stage --release; approve",
    ),
    # Tenants and gates
    "stages share nothing but the quota": (
        "deploy v1 file:cron=1; deploy v2 @preview file:cron=1; quota functions=2; deploy v1 @staging",
        "deploy v1; deploy v1 @staging; quota functions=2; deploy v1 @preview",
        "quota instances=20; deploy v1; deploy v1 @staging --max=15; deploy v1 --max=5; deploy v1 @other",
    ),
    "an automatic rollback skips what a user has rolled back from": (
        "deploy v1; deploy v2; restart --no-wait; rollback --no-wait; deploy crash --image",
    ),
    "a copy of the stable revision is no canary": (
        "deploy v1; deploy v2 --canary; deploy v1 --canary; restart",
    ),
    "a change in a replay test counts toward the quota": (
        "quota instances=20; deploy v1; deploy v1 @other; deploy v1 --max=15 --B=1 --try",
    ),
    "one approval covers the build and its rollout": (
        "deploy v1 file:http=public; gate changes; deploy v3; approve",
    ),
    "a canary does not advance without invocations": (
        "deploy v1; deploy v2 file:rollout=timed; pause; wait; resume; wait",
        "deploy v1; deploy v2 file:rollout=timed; suspend; wait; unsuspend; wait",
    ),
    "an error watch does not end without invocations": (
        "deploy v1; pause; deploy errors; wait; restart; resume; traffic",
        "deploy v1; deploy errors; suspend; wait; unsuspend; traffic",
    ),
    "nothing starts a suspended tenant's code": (
        "deploy v1 file:http=token; pause; suspend; rotate; placement; deploy v2; unsuspend; resume",
        "deploy v1; deploy v2 --try --no-wait; suspend; unsuspend",
        "deploy v1; deploy v2 --no-wait; suspend; unsuspend --no-wait; configure --B=crash",
    ),
    "a failed build needs no approval": ("deploy v1; gate changes; deploy broken; approve",),
}


@pytest.mark.parametrize(
    "text",
    [
        pytest.param(text, id=f"{rule.replace(' ', '_')}-{number}")
        for rule, texts in SEQUENCES.items()
        for number, text in enumerate(texts, 1)
    ],
)
def test_sequence_breaks_no_property(text):
    played, violation = play(parse(text))
    assert violation is None, f"after {show(played)}"
    assert show(played) == text, "a command was skipped"
