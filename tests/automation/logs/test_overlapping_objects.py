"""Two collectors may store the same lines. Readers get each line once."""

from automation.logs.lines import PodLine
from automation.logs.stored_logs import BucketLogStore
from tests.automation.factories import FUNCTION
from tests.automation.memory_stores import MemoryObjects


def test_deduplicates_overlap_but_keeps_repeats():
    logs = BucketLogStore(MemoryObjects())
    lines = [PodLine(at, "pod", 1, text) for at, text in [(1, "a"), (1, "a"), (2, "b"), (3, "a")]]
    logs.put(FUNCTION, lines[:3])
    logs.put(FUNCTION, lines)
    assert list(logs.lines(FUNCTION, 0, 0)) == list(logs.lines(FUNCTION, 0, 10)) == lines
    assert sorted(line for _, part in logs.search(FUNCTION, "a", 0, 9) for line in part) == lines
