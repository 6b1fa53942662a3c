"""Tests the validation of stack names."""

import pytest

from kn_common.state_storage.errors import StackError
from kn_common.state_storage.stack_names import StackRef


@pytest.mark.parametrize("name", ["", "a/b", "..", "x" * 101, "späti", "a b"])
def test_rejects_invalid_stack_names(name: str) -> None:
    with pytest.raises(StackError, match="is not a valid stack name"):
        StackRef("proj", name)
