"""An automation for cluster tests, with in-memory storage and fake function invocations."""

from dataclasses import replace

from automation.app import Automation
from automation.assembly import assemble, connect
from automation.ports import ImageRegistry
from automation.settings import AutomationSettings
from tests.automation.fakes import Functions
from tests.automation.memory_stores import MemoryObjects, MemoryStore


def create_automation(settings: AutomationSettings, store: MemoryStore) -> Automation:
    """Create an automation without a registry. Image details come from build results."""
    parts = replace(connect(settings), store=store, images=ImageRegistry())
    return assemble(replace(parts, objects=MemoryObjects(), functions=Functions()))
