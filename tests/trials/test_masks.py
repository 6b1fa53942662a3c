"""Tests that masks give the same result in all three runtimes, including for worst-case input."""

import json
import random

import pytest

from components.manifests.invocation_history import HistorySettings
from runtimes.python.wrapper.text_search import Replacer
from tests.trials.test_recorded_invocations import ORDER

MAIL, OTHER = "one@example.org", "two@example.org"


@pytest.fixture(params=["shop", "shop-js", "shop-go"])
def mask(request, workbench):
    """Return values as a runtime stores them when it masks `mail`."""
    if missing := workbench.missing(request.param):
        pytest.skip(missing)

    def stored(*values):
        events = [{**ORDER, "extra": value} for value in values]
        calls = workbench.kept(request.param, events, HistorySettings(mask=("mail",)))
        return [json.loads(call.sample["body"])["extra"] for call in calls]

    return stored


def replace_slowly(text, strings):
    """Do what Replacer does, by comparing every string at every position."""
    spans = sorted(
        (at, at + len(string)) for string in strings for at in range(len(text)) if text.startswith(string, at)
    )
    result, position = "", 0
    for start, end in spans:
        if start >= position:
            result += text[position:start] + "masked"
        position = max(position, end)
    return result + text[position:]


def random_cases(count):
    rng = random.Random(1)

    def word(shortest, longest):
        return "".join(rng.choices("xy", k=rng.randint(shortest, longest)))

    return [([word(4, 9) for _ in range(rng.randint(1, 6))], word(0, 60)) for _ in range(count)]


def test_replacer_finds_every_occurrence():
    for strings, text in random_cases(2000):
        replacer = Replacer(strings, "masked")
        assert [replacer.replace(text), replacer.replace(text[::-1])] == [
            replace_slowly(text, strings),
            replace_slowly(text[::-1], strings),
        ]


def test_all_runtimes_find_every_occurrence(mask):
    cases = random_cases(60)
    masked = mask(*({"text": text, "mail": strings} for strings, text in cases))
    assert [result["text"] for result in masked] == [replace_slowly(text, strings) for strings, text in cases]


def test_masks_keys_without_losing_entries(mask):
    keys = {MAIL: 1, OTHER: 2, "masked": 3, "masked-2": 4, f"to {MAIL}": 5}
    plain, nested, own_name = mask(
        {"orders": keys, "mail": [MAIL, OTHER]},
        {"body": json.dumps({MAIL: 1}), "mail": {MAIL: MAIL}},
        {"mail": "mail", "__proto__": {"note": "mail"}},
    )
    assert plain["orders"] == {"masked-3": 1, "masked-4": 2, "masked": 3, "masked-2": 4, "to masked": 5}
    assert (json.loads(nested["body"]), nested["mail"]) == ({"masked": 1}, {"masked": "masked"})
    assert own_name == {"mail": "masked", "__proto__": {"note": "masked"}}


def test_masks_values_in_urls_and_json(mask):
    values = ["Ada L@ve", '{"key": 1}', "mask"]
    (masked,) = mask(
        {"mail": values, "copies": ["/Ada%20L%40ve?q=Ada+L%40ve&MAIL=x", '{"key": 1}', "a mask"]}
    )
    assert masked["copies"] == ["/masked?q=masked&MAIL=masked", "masked", "a masked"]


def test_masks_many_values_in_keys_and_strings(mask):
    mails = [f"u{number}@ex.org" for number in range(480)]
    (masked,) = mask(
        {"mail": mails, "notes": [f"to {address}" for address in mails], "by": dict.fromkeys(mails, 1)}
    )
    assert (set(masked["notes"]), len(masked["by"])) == ({"to masked"}, 480)
    assert "@" not in json.dumps(masked)


def test_deeply_nested_json_does_not_grow_exponentially(mask):
    text = json.dumps({"mail": MAIL})
    for _ in range(40):  # these escapes grow slowly; the usual ones double with each level
        text = '["' + text.replace("\\", "\\u005c").replace('"', "\\u0022") + '"]'
    (masked,) = mask(text)
    assert len(masked) < 200
    assert "masked" in masked


def test_masks_lone_surrogate(mask):
    (masked,) = mask({"mail": "one\ud83d", "note": "to one\ud83d"})
    assert masked == {"mail": "masked", "note": "to masked"}
