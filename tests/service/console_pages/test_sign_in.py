"""The pages to sign in and out."""

import time

from service.sign_in_links import link
from tests.service.clients import Client
from tests.service.console_world import PAGES, shows, sign_in
from tests.service.rest_world import TOKEN


async def test_pages_without_a_session_are_the_form_to_sign_in_where_the_address_alone_leads(stranger):
    for path in PAGES:
        shows(page := await stranger.get(path), f'name="next" value="{path}"', status=401)
        assert "Sign out" not in page.text

    assert (await stranger.get("/")).headers["location"] == "/console"
    plain = await Client(stranger.app).get("/console")
    assert ("<form" in plain.text, "Open this page over HTTPS" in plain.text) == (False, True)


async def test_signing_in_leads_to_the_page_that_was_asked_for(stranger):
    response = await sign_in(stranger, next="/console/functions/acme/hello?x=1")
    cookie = response.headers["set-cookie"].lower()

    assert response.status_code == 303
    assert all(word in cookie for word in ("httponly", "secure", "samesite=lax", "path=/", "max-age=43200"))
    assert TOKEN not in cookie
    response = await stranger.get(response.headers["location"])
    assert response.headers["location"] == "/console/functions/acme/hello?x=1"


async def test_signing_in_leads_to_pages_of_the_console_only(reader):
    for address in (
        "https://evil.test/",
        "//evil.test",
        "/builds",
        "/console/\nx",
        "/console.evil",
        "/console\\x",
    ):
        response = await reader.get("/console/sign-in", params={"next": address}, follow_redirects=False)
        assert response.headers["location"] == "/console", address


async def test_a_wrong_token_and_a_browser_without_cookies_are_told_why_they_have_no_session(stranger):
    shows(wrong := await sign_in(stranger, "wrong-0123456789abcdef"), "this token is not known", status=401)
    assert "set-cookie" not in wrong.headers

    response = await sign_in(stranger)
    stranger.cookies.clear()
    shows(await stranger.get(response.headers["location"]), "has not kept the session")


def ticket(token=TOKEN, age=0):
    return link("", token, time.time() - age).removeprefix("#ticket=")


async def test_a_link_signs_in_while_it_is_good_and_signing_out_takes_the_cookie_away(stranger):
    wrong = ticket(age=601), ticket("wrong-0123456789abcdef"), f"9{ticket()}", ticket()[:-1], TOKEN
    for made, status in {**dict.fromkeys(wrong, 401), ticket(): 303}.items():
        assert (await stranger.post("/console/sign-in", data={"ticket": made})).status_code == status
        assert (await stranger.get("/console")).is_success == (status == 303)

    await stranger.post("/console/sign-out")
    assert await stranger.status("/console") == 401


async def test_a_link_signs_in_once_and_then_leads_on_who_is_signed_in(stranger):
    form = {"ticket": ticket(), "next": "/console/plans"}
    await stranger.post("/console/sign-in", data=form)

    again = await stranger.post("/console/sign-in", data=form)
    stranger.cookies.clear()

    assert (again.headers["location"], "set-cookie" in again.headers) == ("/console/plans", False)
    assert "it works once" in (await stranger.post("/console/sign-in", data=form)).text
