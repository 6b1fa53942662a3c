"""Tests that masks give the same result in all three runtimes, including for worst-case input."""

import json
import random

import pytest

from components.manifests.invocation_history import HistorySettings
from runtimes.python.wrapper.text_search import Replacer
from tests.trials.test_recorded_invocations import ORDER

MAIL, OTHER = "one@example.org", "two@example.org"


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


def nest_json(levels):
    text = json.dumps({"mail": MAIL})
    for _ in range(levels):  # these escapes grow slowly; the usual ones double with each level
        text = '["' + text.replace("\\", "\\u005c").replace('"', "\\u0022") + '"]'
    return text


SEARCHES = random_cases(60)
MAILS = [f"u{number}@ex.org" for number in range(480)]
VALUES = {
    **{number: {"text": text, "mail": strings} for number, (strings, text) in enumerate(SEARCHES)},
    "keys": {
        "orders": {MAIL: 1, OTHER: 2, "masked": 3, "masked-2": 4, f"to {MAIL}": 5},
        "mail": [MAIL, OTHER],
    },
    "nested keys": {"body": json.dumps({MAIL: 1}), "mail": {MAIL: MAIL}},
    "own name": {"mail": "mail", "__proto__": {"note": "mail"}},
    "encoded": {
        "mail": ["Ada L@ve", '{"key": 1}', "mask"],
        "copies": ["/Ada%20L%40ve?q=Ada+L%40ve&MAIL=x", '{"key": 1}', "a mask"],
    },
    "many": {"mail": MAILS, "notes": [f"to {address}" for address in MAILS], "by": dict.fromkeys(MAILS, 1)},
    "deep": nest_json(40),
    "surrogate": {"mail": "one\ud83d", "note": "to one\ud83d"},
}


@pytest.fixture(scope="module", params=["shop", "shop-js", "shop-go"])
def masked(request, workbench):
    """VALUES as a runtime stores them when it masks `mail`."""
    if missing := workbench.missing(request.param):
        pytest.skip(missing)
    events = [{**ORDER, "extra": value} for value in VALUES.values()]
    calls = workbench.kept(request.param, events, HistorySettings(mask=("mail",)))
    return {name: json.loads(call.sample["body"])["extra"] for name, call in zip(VALUES, calls, strict=True)}


def test_all_runtimes_find_every_occurrence(masked):
    texts = [masked[number]["text"] for number in range(len(SEARCHES))]
    assert texts == [replace_slowly(text, strings) for strings, text in SEARCHES]


def test_masks_keys_without_losing_entries(masked):
    assert masked["keys"]["orders"] == {
        "masked-3": 1,
        "masked-4": 2,
        "masked": 3,
        "masked-2": 4,
        "to masked": 5,
    }
    assert json.loads(masked["nested keys"]["body"]) == {"masked": 1}
    assert masked["nested keys"]["mail"] == {"masked": "masked"}
    assert masked["own name"] == {"mail": "masked", "__proto__": {"note": "masked"}}


def test_masks_values_in_urls_and_json(masked):
    assert masked["encoded"]["copies"] == ["/masked?q=masked&MAIL=masked", "masked", "a masked"]


def test_masks_many_values_in_keys_and_strings(masked):
    assert set(masked["many"]["notes"]) == {"to masked"}
    assert len(masked["many"]["by"]) == len(MAILS)
    assert "@" not in json.dumps(masked["many"])


def test_deeply_nested_json_does_not_grow_exponentially(masked):
    assert len(masked["deep"]) < 200
    assert "masked" in masked["deep"]


def test_masks_lone_surrogate(masked):
    assert masked["surrogate"] == {"mail": "masked", "note": "to masked"}
