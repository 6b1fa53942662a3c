"""Plans that wait for approval: their list, and what a person decides."""

import pytest

from tests.service.console_world import DELETE, form_of, phase, words
from tests.service.rest_world import TOKEN


async def test_a_waiting_plan_is_shown_with_the_commands_to_approve_and_reject(ann, world):
    assert (
        "globex/ reports Somebody wants to delete it , 31 January "
        "deletes: the function, with revision 1; cost: up to $33.67 a month less"
    ) in words(await ann.get("/console/plans"))
    assert 'Plans <span class="count">1<' in (await ann.get("/console")).text
    refreshed = await ann.get("/console", headers={"sec-fetch-mode": "same-origin"})
    assert 'class="count"' not in refreshed.text
    text = words(await ann.get(f"/console/plans/{world.plan_id}"))

    assert "globex/reports" in text
    assert "because of the rule no-deleting Deletes: the function, with revision 1. What will happen" in text
    assert f"kn-lambda approve {world.plan_id}" in text
    assert f"kn-lambda reject {world.plan_id}" in text


async def test_a_gate_holds_a_change_and_another_person_approves_it(ann, world, tmp_path):
    plan = await ann.post("/console/changes", data={"type": DELETE, "subject": "acme/hello"})
    parked = await ann.post("/console/changes", data=form_of(plan.text, "/console/changes"))

    assert parked.url.path.startswith("/console/plans/plan-")
    assert "Somebody else has to approve it" in words(parked)
    assert "Approve" not in words(parked)
    assert (await ann.post(f"{parked.url.path}/approve")).status_code == 403

    (tmp_path / "tokens").write_text(f"{TOKEN} name=bob rights=approve\n")
    page = await ann.get(parked.url.path)
    assert "Approve" in words(page)
    await ann.post(f"{parked.url.path}/approve")
    assert await phase(world, "acme/hello") == "deleted"


async def test_a_waiting_plan_lists_its_steps_and_is_rejected_with_a_reason(ann, world):
    address = f"/console/plans/{world.plan_id}"
    text = words(await ann.get(address))
    assert "delete Service knative-lambda-local/lambda-globex-reports" in text
    assert "no-deleting" in text
    assert "33.67" in text

    await ann.post(f"{address}/reject", data={"reason": "still needed"})

    assert "No plan waits" in words(await ann.get("/console/plans"))
    assert "ann has rejected this change of globex/reports: still needed" in (await ann.get(address)).text
    assert "still needed" in words(await ann.get("/console/functions/globex/reports"))


@pytest.mark.parametrize(
    ("begin", "end", "phase_then"), [(0, 13, "deleted"), (5, 11, "deleted"), (5, 10, "updating")]
)
async def test_a_plan_is_named_by_six_digits_of_its_id(ann, world, begin, end, phase_then):
    await ann.post(f"/console/plans/{world.plan_id[begin:end]}/approve")

    assert await phase(world, "globex/reports") == phase_then
