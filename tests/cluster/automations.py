"""The automation in a cluster: what is kept in buckets is in memory, and no function is called."""

from dataclasses import replace

from automation.app import Automation
from automation.assembly import assemble, connect
from automation.ports import ImageRegistry
from automation.settings import AutomationSettings
from tests.automation.fakes import Functions
from tests.automation.memory import MemoryObjects, MemoryStore


def automation_of(settings: AutomationSettings, store: MemoryStore) -> Automation:
    """No registry is there either: images are known by what their builds tell."""
    parts = replace(connect(settings), store=store, images=ImageRegistry())
    return assemble(replace(parts, objects=MemoryObjects(), functions=Functions()))
