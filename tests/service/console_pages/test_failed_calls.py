"""Failed calls of a function that are sent again together."""

import re

from automation.errors import DependencyUnavailable
from service.console_pages import runs
from tests.service.console_world import HOSTILE, press, words
from tests.service.shop_world import PAGE, PRICES, answering, orders


async def test_failed_calls_are_retried_together_after_their_number_is_confirmed(mia, shopping):
    shopping.fail_call(PRICES, 7, 2, 30, message="ValueError: no order 7", stack="")
    assert f'{PAGE}/retry">Send all again' in (await mia.get(PAGE)).text
    ask = await mia.get(f"{PAGE}/retry")
    assert "Send 4 failed calls again" in words(ask)
    assert "Their events go to revision 2" in words(ask)
    assert "kn-lambda runs retry --all shop/prices" in words(ask)
    assert shopping.functions.called == []

    later = shopping.fail_call(PRICES, 8, 2, minutes_ago=-1)
    answering(shopping, 200, result={"statusCode": 200, "body": {"total": 6.49}})
    done = await press(mia, ask)

    assert "4 calls sent again" in words(done)
    assert sorted(orders(shopping)) == [7, 10451, 10467, 10489]
    assert "Send again to revision 2" in words(await mia.get(f"/console/runs/{later}"))


async def test_failed_calls_with_one_error_are_retried_together(mia, shopping):
    shopping.fail_call(PRICES, 7, 2, 30, message="ValueError: no order 7", stack="")
    link = re.search(r'href="([^"]+)">Send 3 again', (await mia.get(PAGE)).text)[1]
    ask = await mia.get(link)
    assert "They failed with KeyError: &#39;vat&#39; ." in words(ask)

    answering(shopping, 200, result={"statusCode": 200, "body": 1})
    assert "3 calls sent again" in words(await press(mia, ask))
    assert sorted(orders(shopping)) == [10451, 10467, 10489]


async def test_retried_calls_that_fail_again_are_listed_with_their_errors(mia, shopping):
    gone = shopping.fail_call(PRICES, 7, 2, 2, kept=False)
    answering(shopping, 422, error={"code": "RUNTIME_ERROR", "message": HOSTILE})
    done = await press(mia, await mia.get(f"{PAGE}/retry"))

    assert "3 calls sent again" in words(done)
    assert "4 calls did not succeed" in words(done)
    assert re.search(f'/console/runs/{gone}">order 7</a>: the event of this call is not kept', done.text)
    assert HOSTILE not in done.text
    assert "&lt;b id=injected&gt;" in done.text


async def test_retries_beyond_the_time_limit_are_left_for_the_next_request(mia, shopping, monkeypatch):
    monkeypatch.setattr(runs, "RETRY_SECONDS", -1)
    done = await press(mia, await mia.get(f"{PAGE}/retry"))

    assert "0 calls sent again 3 calls are left. Go on" in words(done)
    assert shopping.functions.called == []


async def test_retries_stop_after_one_call_that_cannot_reach_the_function(mia, shopping, monkeypatch):
    def call(name, message, seconds):
        tried.append(name)
        raise DependencyUnavailable("the function was not reached")

    tried = []
    monkeypatch.setattr(runs, "AT_ONCE", 1)
    monkeypatch.setattr(shopping.functions, "call", call)
    done = await press(mia, await mia.get(f"{PAGE}/retry"))

    assert "It stopped there: the function was not reached. 2 calls are left." in words(done)
    assert len(tried) == 1
