"""Special values in JSON."""

from engine.values import wire
from engine.values.model import UNKNOWN
from engine.values.signatures import UNKNOWN_TEXT


def test_recognises_all_unknown_sentinels() -> None:
    struct = wire.to_struct({"string": UNKNOWN_TEXT, "list": "6a19a0b0-7e62-4c92-b797-7f8e31da9cc2"})

    assert wire.from_struct(struct) == {"string": UNKNOWN, "list": UNKNOWN}
