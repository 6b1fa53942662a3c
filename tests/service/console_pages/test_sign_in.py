"""The pages to sign in and out."""

import time

import httpx
import pytest

from service.sign_in_links import link
from tests.service.console_world import PAGES, sign_in
from tests.service.rest_world import TOKEN


@pytest.mark.parametrize("path", PAGES)
async def test_pages_without_a_session_are_the_form_to_sign_in(stranger, path):
    response = await stranger.get(path)

    assert response.status_code == 401
    assert f'name="next" value="{path}"' in response.text
    assert "Sign out" not in response.text


async def test_the_services_address_alone_leads_to_the_console(stranger):
    response = await stranger.get("/")

    assert (response.status_code, response.headers["location"]) == (303, "/console")


async def test_signing_in_leads_to_the_page_that_was_asked_for(stranger):
    response = await sign_in(stranger, next="/console/functions/acme/hello?x=1")
    cookie = response.headers["set-cookie"].lower()

    assert response.status_code == 303
    assert all(word in cookie for word in ("httponly", "secure", "samesite=lax", "path=/", "max-age=43200"))
    assert TOKEN not in cookie
    response = await stranger.get(response.headers["location"])
    assert response.headers["location"] == "/console/functions/acme/hello?x=1"


@pytest.mark.parametrize(
    "address",
    ["https://evil.test/", "//evil.test", "/builds", "/console/\nx", "/console.evil", "/console\\x"],
)
async def test_signing_in_leads_to_pages_of_the_console_only(reader, address):
    response = await reader.get("/console/sign-in", params={"next": address}, follow_redirects=False)

    assert response.headers["location"] == "/console"


async def test_a_browser_without_cookies_sees_that_the_session_was_not_kept(stranger):
    response = await sign_in(stranger)
    stranger.cookies.clear()

    assert "has not kept the session" in (await stranger.get(response.headers["location"])).text


async def test_a_wrong_token_is_refused_with_the_reason(stranger):
    response = await sign_in(stranger, "wrong-0123456789abcdef")

    assert response.status_code == 401
    assert "this token is not known" in response.text
    assert "set-cookie" not in response.headers


def ticket(token=TOKEN, age=0):
    return link("", token, time.time() - age).removeprefix("#ticket=")


@pytest.mark.parametrize(
    ("made", "status"),
    [
        pytest.param(ticket, 303, id="new"),
        pytest.param(lambda: ticket(age=601), 401, id="old"),
        pytest.param(lambda: ticket("wrong-0123456789abcdef"), 401, id="of another token"),
        pytest.param(lambda: f"9{ticket()}", 401, id="made longer"),
        pytest.param(lambda: ticket()[:-1], 401, id="cut off"),
        pytest.param(lambda: TOKEN, 401, id="the token"),
    ],
)
async def test_a_link_signs_in_while_it_is_good(stranger, made, status):
    assert (await stranger.post("/console/sign-in", data={"ticket": made()})).status_code == status
    assert (await stranger.get("/console")).is_success == (status == 303)


async def test_a_link_signs_in_once_and_then_leads_on_who_is_signed_in(stranger):
    form = {"ticket": ticket(), "next": "/console/plans"}
    await stranger.post("/console/sign-in", data=form)

    again = await stranger.post("/console/sign-in", data=form)
    stranger.cookies.clear()

    assert (again.headers["location"], "set-cookie" in again.headers) == ("/console/plans", False)
    assert "it works once" in (await stranger.post("/console/sign-in", data=form)).text


async def test_signing_out_takes_the_cookie_away(reader):
    await reader.post("/console/sign-out")

    assert (await reader.get("/console")).status_code == 401


async def test_pages_over_plain_http_ask_for_https_and_have_no_form(empty):
    transport = httpx.ASGITransport(empty.app)
    async with httpx.AsyncClient(transport=transport, base_url="http://console.test") as client:
        response = await client.get("/console")

    assert "<form" not in response.text
    assert "Open this page over HTTPS" in response.text


async def test_a_session_opens_logs_of_builds_and_no_other_path_of_rest(client, world):
    log = await client.get(f"/builds/{world.failed_build}/logs", headers={"accept": "text/plain"})

    assert log.text.startswith("INFO[0000] one\n")
    assert (await client.get("/builds")).status_code == 401
    assert (await client.post(f"/builds/{world.failed_build}/retry")).status_code == 401
