"""Tables of cases, a line for each, and what a refusal has to say."""

import contextlib
import inspect
import re

import pytest

from automation.errors import InvalidEvent


def cases(*rows, **named):
    """Run a test for each row. A tuple fills the test's first arguments, anything else only the first one."""
    table = [*((None, row) for row in rows), *named.items()]
    table = [pytest.param(*(row if type(row) is tuple else [row]), id=name) for name, row in table]

    def decorate(test):
        names = list(inspect.signature(test).parameters)[: len(table[0].values)]
        return pytest.mark.parametrize(names, table)(test)

    return decorate


def refused(text, error=InvalidEvent):
    """Expect an error that says this, where … stands for anything; with an empty text expect none."""
    pattern = "(?s)" + ".*".join(map(re.escape, text.split("…")))
    return pytest.raises(error, match=pattern) if text else contextlib.nullcontext()
