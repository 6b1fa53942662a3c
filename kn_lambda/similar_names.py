"""Decides whether the name of a stage or a tenant is probably a mistake for another one."""

import re
from collections.abc import Iterable
from difflib import SequenceMatcher
from typing import Final

from components.naming.stages import PRODUCTION

_PRODUCTION_SYNONYMS: Final = ("live", "main", "master", "default")
"""What other platforms and Git branches call production."""
_MIN_RATIO: Final = 0.75
_MIN_ABBREVIATION: Final = 3
_COMMON_PREFIX: Final = 4


def resembles_production(stage: str) -> bool:
    """Return whether a user probably means production by another name."""
    return stage in _PRODUCTION_SYNONYMS or bool(find_similar(stage, [PRODUCTION]))


def find_similar(name: str, candidates: Iterable[str]) -> str:
    """Return the first candidate of which a name may be a misspelling or an abbreviation, or "".

    Names in a series are not similar: `pr-12` and `pr-13`, or `staging` and `staging-eu`.
    """
    return next((other for other in candidates if other != name and _are_similar(name, other)), "")


def _are_similar(name: str, other: str) -> bool:
    words, other_words = (re.findall(r"[a-z]+|[0-9]+", text.lower()) for text in (name, other))
    if "".join(words) == "".join(other_words):
        return True
    return len(words) == len(other_words) and all(map(_are_similar_words, words, other_words))


def _are_similar_words(word: str, other: str) -> bool:
    shorter, longer = sorted((word, other), key=len)
    if len(shorter) < _MIN_ABBREVIATION or word.isdecimal() or other.isdecimal():
        return word == other
    if longer.endswith(shorter) and len(longer) - len(shorter) > 1:  # Such as `preproduction`.
        return False
    consonants = longer[0] + re.sub("[aeiou]", "", longer[1:])
    return (
        longer.startswith(shorter)
        or consonants.startswith(shorter)
        or sorted(word) == sorted(other)
        or word[:_COMMON_PREFIX] == other[:_COMMON_PREFIX]
        or SequenceMatcher(None, word, other).ratio() >= _MIN_RATIO
    )
