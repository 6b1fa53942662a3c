"""Helpers for table-driven tests and expected errors."""

import contextlib
import inspect
import re

import pytest

from automation.errors import InvalidEvent


def cases(*rows, **named):
    """Parametrize a test by rows.

    A tuple fills the leading parameters. Any other value fills only the first parameter.
    """
    table = [*((None, row) for row in rows), *named.items()]
    table = [pytest.param(*(row if type(row) is tuple else [row]), id=name) for name, row in table]

    def decorate(test):
        names = list(inspect.signature(test).parameters)[: len(table[0].values)]
        return pytest.mark.parametrize(names, table)(test)

    return decorate


def expect_error(text, error=InvalidEvent):
    """Expect an error that matches `text`, where … is a wildcard. Empty text expects no error."""
    pattern = "(?s)" + ".*".join(map(re.escape, text.split("…")))
    return pytest.raises(error, match=pattern) if text else contextlib.nullcontext()
