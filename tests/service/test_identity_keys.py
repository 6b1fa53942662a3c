"""Keys of the identity provider: how long they are kept, and what happens without them."""

import asyncio
import functools
import threading
import time

import pytest

from automation.adapters.identity_provider import keys_of
from automation.errors import DependencyUnavailable
from service import identity
from service.errors import NotIdentified
from service.identity import KEPT_SECONDS, RENEWED_SECONDS, WAIT_SECONDS, Identities, IssuerKeys
from tests.service.issuer import OTHER, RSA


class Source:
    """Keys that are asked for, or an error; and a clock."""

    def __init__(self):
        self.now = 1000.0
        self.asked = 0
        self.fails = False
        self.threads = set()

    def fetch(self):
        self.asked += 1
        self.threads.add(threading.current_thread())
        if self.fails:
            raise DependencyUnavailable("down")
        return {"keys": [RSA.as_dict(private=False)]}


async def test_new_keys_of_the_provider_are_found(issuer):
    now = [1000.0]
    keys = IssuerKeys(functools.partial(keys_of, issuer.url), lambda: now[0])
    identities = Identities(issuer.settings(), keys, time.time)
    assert await identities.holder(issuer.token())

    issuer.keys = [OTHER]
    with pytest.raises(NotIdentified):
        await identities.holder(issuer.token(OTHER))
    now[0] += RENEWED_SECONDS

    assert await identities.holder(issuer.token(OTHER))
    with pytest.raises(NotIdentified):
        await identities.holder(issuer.token())


async def test_keys_are_fetched_once_for_many_requests(behind_proxy, issuer):
    answers = await asyncio.gather(*(behind_proxy.get("/console", headers=issuer.bearer()) for _ in range(5)))
    answers += [await behind_proxy.get("/console", headers=issuer.bearer(key=OTHER)) for _ in range(3)]

    assert [answer.status_code for answer in answers] == [200] * 5 + [401] * 3
    assert issuer.asked == ["/.well-known/openid-configuration", "/keys"]


@pytest.mark.parametrize(
    ("change", "said"),
    [
        ({"about": {"issuer": "https://other.test"}}, "it calls itself https://other.test"),
        ({"about": {"jwks_uri": "http://keys.test/"}}, "http://keys.test/ is no https URL"),
        ({"status": 500}, "answers with status 500"),
    ],
)
async def test_a_provider_without_readable_keys_is_a_503(behind_proxy, issuer, change, said):
    issuer.about |= change.pop("about", {})
    vars(issuer).update(change)

    response = await behind_proxy.get("/console", headers=issuer.bearer())

    assert response.status_code == 503
    assert response.headers["retry-after"] == "5"
    assert said in response.text


async def test_a_slow_provider_delays_no_other_requests(behind_proxy, issuer, monkeypatch):
    monkeypatch.setattr(identity, "WAIT_SECONDS", 0.5)
    issuer.gate.clear()
    waiting = [asyncio.create_task(behind_proxy.get("/console", headers=issuer.bearer())) for _ in range(5)]
    while not issuer.asked:
        await asyncio.sleep(0.01)

    assert (await behind_proxy.get("/health")).status_code == 200
    assert not any(each.done() for each in waiting)
    answers = await asyncio.gather(*waiting)
    assert {(answer.status_code, answer.headers["retry-after"]) for answer in answers} == {(503, "5")}
    assert "did not send its keys within" in answers[0].text
    assert len(issuer.asked) == 1
    issuer.gate.set()


async def test_keys_are_kept_for_an_hour_and_renewed_at_most_once_a_minute():
    source = Source()
    keys = IssuerKeys(source.fetch, lambda: source.now)

    asked = []
    for seconds in (0, RENEWED_SECONDS - 1, 1, KEPT_SECONDS - 1):
        source.now += seconds
        await keys.known()
        await keys.known(within_seconds=RENEWED_SECONDS)
        asked.append(source.asked)

    assert asked == [1, 1, 2, 3]
    assert threading.main_thread() not in source.threads


async def test_a_provider_that_is_down_is_asked_again_after_some_seconds_only():
    source = Source()
    keys = IssuerKeys(source.fetch, lambda: source.now)
    source.fails = True
    for _ in range(3):
        with pytest.raises(DependencyUnavailable):
            await keys.known()
    assert source.asked == 1

    source.fails = False
    source.now += WAIT_SECONDS

    assert await keys.known()


async def test_an_empty_set_of_keys_is_an_unavailable_dependency():
    with pytest.raises(DependencyUnavailable, match="cannot be read"):
        await IssuerKeys(lambda: {"keys": []}, time.monotonic).known()
