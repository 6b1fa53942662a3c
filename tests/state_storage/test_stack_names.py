"""Names of stacks."""

import pytest

from state_storage.errors import StackError
from state_storage.stack_names import StackRef


@pytest.mark.parametrize("name", ["", "a/b", "..", "x" * 101, "späti", "a b"])
def test_names_that_are_no_file_names_are_refused(name: str) -> None:
    with pytest.raises(StackError, match="is not a valid stack name"):
        StackRef("proj", name)
