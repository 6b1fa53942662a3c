"""The section `http` of specifications."""

import pytest

from tests.automation.events.specifications import problems, read, with_spec


@pytest.mark.parametrize(
    ("said", "http"), [({}, True), (True, True), ({"public": False}, True), (False, None)], ids=str
)
def test_a_handler_answers_requests_or_not_by_its_specification(said, http):
    event = read({"http": said}, "command.service.update")

    assert (event.configuration.http, event.said) == (http, {"http", "public"})


@pytest.mark.parametrize(
    ("sections", "problem"),
    [
        ({"http": {"tokenFrom": "TOKEN"}}, "spec.http: only callers from the internet show tokens"),
        ({"http": {"public": True, "tokenFrom": "a b"}}, '"a b" is not allowed; allowed: '),
        (
            {"http": {"token": "a"}},
            "spec.http.token: is not known; allowed: public, tokenFrom, signatureFrom",
        ),
        ({"http": "on"}, 'spec.http: "on" is not allowed; allowed: an object'),
    ],
)
def test_mistakes_in_http_are_reported_with_the_remedy(sections, problem):
    assert any(problem in found for found in problems(with_spec(**sections)))
