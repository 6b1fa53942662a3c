"""Slots that the coroutines of tenants share."""

import asyncio

import pytest

from automation.concurrency.async_slots import AsyncSlots


@pytest.mark.parametrize("has_slot", [False, True])
async def test_cancelled_waiter_passes_its_slot_on(has_slot):
    slots, served = AsyncSlots(1), []

    async def use(tenant, name):
        async with slots.hold(tenant):
            served.append(name)

    async with slots.hold("acme"):
        cancelled, last = (asyncio.create_task(use("acme", name)) for name in ("cancelled", "last"))
        await asyncio.create_task(use("globex", "other tenant"))
        if not has_slot:
            cancelled.cancel()
    cancelled.cancel()
    await asyncio.wait_for(last, 60)

    assert served == ["other tenant", "last"]
