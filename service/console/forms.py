"""What all forms share: the ID that makes a repeated submission harmless, and the wording of errors."""

import re
import uuid
from collections.abc import Mapping
from typing import Final

SUBMISSION: Final = "submission"
"""The hidden field that identifies one display of a form."""

_FORM: Final = re.compile(
    rf'(<form[^>]* method="post"[^>]*>)(<input type="hidden" name="{SUBMISSION}"[^>]*>)?'
)
_FIELD_PATH: Final = re.compile(r"([\w.\[\]]+): (.*)", re.DOTALL)


def identify_forms(page: str) -> str:
    """Give all forms of a page that change something a new ID.

    The next step of a bulk action keeps its first ID. A reload thus joins that step, and counts its work.
    """
    field = f'<input type="hidden" name="{SUBMISSION}" value="{uuid.uuid4()}">'
    return _FORM.sub(
        lambda form: form[0] if form[2] and " data-continues" in form[1] else form[1] + field, page
    )


def label_problem(problem: str, labels: Mapping[str, str]) -> str:
    """Replace the path that starts a message, such as `spec.on[1]`, with the label of the nearest field."""
    if match := _FIELD_PATH.fullmatch(problem):
        path = re.sub(r"\[\d*\]", "", match[1])
        while path and path not in labels:
            path = path.rpartition(".")[0]
        if path:
            return f"{labels[path]}: {match[2]}"
    return problem
