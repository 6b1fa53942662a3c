"""Waiting invocations leave slots for the invocations that their handlers make."""

import asyncio
import threading

import pytest

from automation.errors import Saturated
from automation.events.model import FunctionId
from automation.invocations.slots import InvocationSlots


@pytest.mark.parametrize("tenants", [1, 2, 8])
async def test_busy_function_leaves_slots_for_others(tenants):
    slots, released = InvocationSlots(32), threading.Event()
    outer = [FunctionId(f"t{number}", "outer") for number in range(tenants)]
    waiting = [asyncio.create_task(slots.run(released.wait, caller)) for _ in range(40) for caller in outer]
    await asyncio.sleep(0)
    try:
        for function in outer:
            with pytest.raises(Saturated):
                await slots.run(released.wait, function)
            assert await slots.run(lambda: "done", FunctionId(function.third_party_id, "inner")) == "done"
    finally:
        released.set()
        results = await asyncio.gather(*waiting, return_exceptions=True)
    assert results.count(True) >= 32
    assert await slots.run(lambda: "done", outer[0]) == "done"
    slots.close()
