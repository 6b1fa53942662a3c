"""Who is at the console: signing in and out, sessions of browsers, and users of an identity provider."""

import asyncio
import base64
import hmac
import json
import re
import threading
import time

import pytest

from automation.adapters.http import fetch_jwks
from automation.errors import DependencyUnavailable
from service import identity
from service.errors import NotIdentified, Unauthorized
from service.identity import Identities, IssuerKeys, holder_from_claims
from service.sessions import COOKIE, Sessions
from service.sign_in_links import create_link
from service.tokens import Holder, Tokens
from tests.automation.tables import cases
from tests.service.clients import Client, Clock, eventually
from tests.service.console_world import PAGES, browser_of, shows, sign_in
from tests.service.issuer import EC, OTHER, RSA
from tests.service.messages import DELETE
from tests.service.rest_world import TOKEN, bearer


async def test_pages_without_a_session_are_the_form_to_sign_in_where_the_address_alone_leads(stranger):
    for path in PAGES:
        shows(page := await stranger.get(path), f'name="next" value="{path}"', status=401)
        assert "Sign out" not in page.text

    assert (await stranger.get("/")).headers["location"] == "/console"
    plain = await Client(stranger.app).get("/console")
    assert ("<form" in plain.text, "Open this page over HTTPS" in plain.text) == (False, True)


async def test_signing_in_sets_a_strict_cookie_and_leads_on_to_pages_of_the_console_only(stranger):
    asked = "/console/functions/acme/hello?x=1"
    response = await sign_in(stranger, next=asked)
    cookie = response.headers["set-cookie"].lower()

    assert all(word in cookie for word in ("httponly", "secure", "samesite=lax", "path=/", "max-age=43200"))
    assert (response.status_code, TOKEN in cookie) == (303, False)
    assert (await stranger.get(response.headers["location"])).headers["location"] == asked
    lookalikes = ("/console/\nx", "/console.evil", "/console\\x")
    for address in ("https://evil.test/", "//evil.test", "/builds", *lookalikes):
        response = await stranger.get("/console/sign-in", params={"next": address})
        assert response.headers["location"] == "/console", address


async def test_a_wrong_token_and_a_browser_without_cookies_are_told_why_they_have_no_session(stranger):
    shows(wrong := await sign_in(stranger, "wrong-0123456789abcdef"), "invalid token", status=401)
    assert "set-cookie" not in wrong.headers

    response = await sign_in(stranger)
    stranger.cookies.clear()
    shows(await stranger.get(response.headers["location"]), "did not store the session cookie")


def ticket(token=TOKEN, age=0):
    return create_link("", token, time.time() - age).removeprefix("#ticket=")


async def test_a_good_link_signs_in_once_and_signing_out_takes_the_cookie_away(stranger):
    wrong = ticket(age=601), ticket("wrong-0123456789abcdef"), f"9{ticket()}", ticket()[:-1], TOKEN
    for made, status in {**dict.fromkeys(wrong, 401), ticket(): 303}.items():
        form = {"ticket": made, "next": "/console/plans"}
        assert (await stranger.post("/console/sign-in", data=form)).status_code == status
        assert (await stranger.get("/console")).is_success == (status == 303)

    again = await stranger.post("/console/sign-in", data=form)
    assert (again.headers["location"], "set-cookie" in again.headers) == ("/console/plans", False)
    await stranger.post("/console/sign-out")
    assert await stranger.status("/console") == 401
    assert "it can be used once" in (await stranger.post("/console/sign-in", data=form)).text


async def test_a_session_ends_with_its_token_and_cannot_be_made_longer(reader, stranger, empty):
    end, _, signature = reader.cookies[COOKIE].partition(".")
    assert await stranger.status("/console", cookie=f"{COOKIE}={end}.{signature}") == 200
    assert await stranger.status("/console", cookie=f"{COOKIE}={int(end) + 1}.{signature}") == 401

    empty.tokens.write_text("another-0123456789abcdef\n")
    assert await reader.status("/console") == 401


def test_a_session_ends_after_twelve_hours(tokens):
    sessions = Sessions(Tokens(tokens), clock := Clock())
    cookie = sessions.create(TOKEN)

    clock.now += 12 * 3600 - 1
    assert sessions.holder(cookie, "read")
    clock.now += 1
    with pytest.raises(Unauthorized, match="the session has expired"):
        sessions.holder(cookie, "read")


async def test_forms_are_taken_from_the_consoles_own_pages_only(reader, stranger, browser, issuer):
    del stranger.headers["sec-fetch-site"]
    for headers, status in [
        ({"sec-fetch-site": "cross-site"}, 403),
        ({"sec-fetch-site": "same-site"}, 403),
        ({"origin": "https://evil.test"}, 403),
        ({}, 403),
        ({"origin": "https://service"}, 303),
    ]:
        answer = await stranger.post("/console/sign-in", data={"token": TOKEN}, headers=headers)
        assert answer.status_code == status

    pages = [one for one in reader.app.routes if one.path.startswith("/console")]
    forms = [one.path for one in pages if "POST" in one.methods]
    assert len(forms) > 10
    for path in forms:
        response = await reader.post(re.sub("{.+?}", "x", path), headers={"sec-fetch-site": "cross-site"})
        assert (response.status_code, "cross-site request rejected" in response.text) == (403, True), path
    of_a_provider = issuer.bearer() | {"sec-fetch-site": "same-site"}
    shows(
        await browser.post("/console/changes", headers=of_a_provider),
        "cross-site request rejected",
        status=403,
    )


@pytest.fixture
def browser(make, issuer):
    """A browser behind the provider's proxy."""
    return browser_of(make(console=True, identity=issuer.settings(sign_out="/oauth2/sign_out")))


async def test_rights_come_by_group_and_verified_address(browser, issuer):
    for claims, status, said in [
        ({"key": RSA}, 200, "Signed in as ann@example.com"),
        ({"key": EC}, 200, '<a href="/oauth2/sign_out">Sign out</a>'),
        ({"groups": ["staff", "platform-team"], "email": None}, 200, "Signed in as user-1"),
        ({"groups": "readers", "email": None}, 200, "Signed in as user-1"),
        ({"email": "ANN@example.com"}, 200, "Signed in as ann@example.com"),
        ({"email_verified": False}, 401, "user-1 has no permissions"),
        ({"email_verified": None}, 401, "user-1 has no permissions"),
        ({"email": "bob@example.com", "groups": ["staff"]}, 401, "bob@example.com has no permissions"),
        ({"email": "bob@example.com", "groups": {"a": 1}}, 401, "bob@example.com has no permissions"),
    ]:
        page = await browser.get("/console", headers=issuer.bearer(**claims))
        assert (page.status_code, said in page.text) == (status, True), claims
        assert "/console/sign-out" not in page.text


async def test_a_token_that_does_not_fit_is_refused_with_the_reason(browser, issuer):
    def encoded(content):
        return base64.urlsafe_b64encode(content).decode().rstrip("=")

    def unsigned(algorithm):
        head = encoded(json.dumps({"alg": algorithm, "kid": "rsa"}).encode())
        return f"{head}.{issuer.token().split('.')[1]}"

    by_the_public_key = hmac.digest(RSA.as_pem(private=False), unsigned("HS256").encode(), "sha256")
    forged, now = "its signature does not match", int(time.time())
    for token, why in [
        (issuer.token(exp=now - 90), "it has expired; sign out of the identity provider and sign in again"),
        (issuer.token(exp=None), "its exp claim is missing or invalid"),
        (issuer.token(sub=None), "its sub claim is missing or invalid"),
        (issuer.token(nbf=now + 900), "its nbf claim is missing or invalid"),
        *[(issuer.token(aud=aud), "it is intended for a different audience") for aud in ("x", ["x"], None)],
        (issuer.token(iss="https://evil.test"), "it was issued by a different issuer"),
        (issuer.token(OTHER), forged),
        (issuer.token(OTHER, header={"kid": "ec"}), forged),
        (issuer.token()[:-8] + "AAAAAAAA", forged),
        (f"{unsigned('none')}.", forged),
        (f"{unsigned('HS256')}.{encoded(by_the_public_key)}", forged),
        ("eyJ.a.b", forged),
        ("eyJhIjoxfQ.eyJhIjoxfQ.", forged),
    ]:
        page = await browser.get("/console", headers=bearer(token))
        shows(page, f'id="problem">the identity provider\'s token was rejected: {why}', status=401)
        shows(page, 'name="token"', '<a href="/oauth2/sign_out">Sign in again</a>', status=401)

    assert issuer.asked == ["/.well-known/openid-configuration", "/keys"], "nobody has keys fetched again"


async def test_an_asterisk_gives_rights_to_all_and_signing_out_needs_its_setting(make, issuer):
    readers = issuer.settings(rights={"*": frozenset({"read"})})
    browser = browser_of(make(console=True, identity=readers), **issuer.bearer(email=None))

    read, decided = await browser.get("/console"), await browser.post("/console/plans/plan-1/approve")

    assert (read.status_code, "Sign out" in read.text, decided.status_code) == (200, False, 403)
    assert "user-1 lacks the approve permission (granted: read)" in decided.text


async def test_a_session_by_an_api_token_replaces_the_providers_user(browser, issuer, tmp_path):
    (tmp_path / "tokens").write_text(f"{TOKEN} name=admin rights=deploy\n")
    browser.headers.update(issuer.bearer(exp=1))

    assert (await browser.post("/console/sign-in", data={"token": TOKEN})).status_code == 303
    page = (await browser.get("/console")).text
    assert ("Signed in as admin" in page, '<button class="quiet">Sign out</button>' in page) == (True, True)
    await browser.post("/console/sign-out")
    assert "Signed in as ann@example.com" in (await browser.get("/console", headers=issuer.bearer())).text


async def test_a_user_reaches_dead_letters_by_an_api_token_with_their_own_rights(make, issuer, program):
    path, chosen = "/console/dead-letters", {"cause": "timeout", "count": "9", "looked": int(time.time())}
    program.keep("e-1", code="504", type=DELETE)
    operators = issuer.settings(rights={"*": frozenset({"operate"})})
    world = make(console=True, dead_letters_url=program.url, identity=operators, holder="rights=deploy")
    browser = browser_of(world, **issuer.bearer())

    shows(await browser.get(path), "acme/")
    shows(await browser.post(f"{path}/replay", data=chosen), "lacks the deploy permission")
    shows(await browser.post(f"{path}/purge", data=chosen))
    assert (program.sent, list(program.folder.glob("e-*"))) == ([], [])
    world.tokens.write_text("")
    shows(await browser.get(path), "no token in API_TOKENS_FILE has this permission", status=403)


@cases(
    ({"email": "Ann@example.com", "email_verified": True}, "ann@example.com", ("Ann@example.com", "u1")),
    ({"email": "ann@example.com"}, "u1", ("ann@example.com",)),
    ({"preferred_username": "ann", "email": None}, "u1", ("ann",)),
    ({}, "u1", ()),
)
def test_a_user_is_known_by_all_names_that_the_provider_has(claims, name, also):
    holder = holder_from_claims({"sub": "u1", **claims}, {"*": frozenset({"approve"})})

    assert (holder.name, holder.also) == (holder.sender.name, holder.sender.also) == (name, also)


@cases(
    ({"issuer": "https://other.test"}, 200, [RSA], "it reports the issuer https://other.test"),
    ({"jwks_uri": "http://keys.test/"}, 200, [RSA], "http://keys.test/ is not an https URL"),
    ({}, 500, [RSA], "returned status 500"),
    ({}, 200, [], "cannot read the identity provider"),
)
async def test_a_provider_without_readable_keys_is_a_503(about, status, keys, said, browser, issuer):
    issuer.about, issuer.status, issuer.keys = issuer.about | about, status, keys

    page = await browser.get("/console", headers=issuer.bearer())

    assert (page.status_code, page.headers["retry-after"], said in page.text) == (503, "5", True)


async def test_a_slow_provider_delays_no_other_requests(browser, issuer, monkeypatch):
    monkeypatch.setattr(identity, "FETCH_TIMEOUT_SECONDS", 0.3)
    issuer.gate.clear()
    waiting = asyncio.gather(*(browser.get("/console", headers=issuer.bearer()) for _ in range(5)))
    await eventually(lambda: issuer.asked)

    assert (await browser.status("/health"), waiting.done()) == (200, False)
    pages = await waiting
    assert ({page.status_code for page in pages}, len(issuer.asked)) == ({503}, 1)
    assert "did not send its keys within" in pages[0].text
    issuer.gate.set()


async def test_keys_are_fetched_off_the_loop_once_an_hour_and_sooner_for_a_new_one_or_after_a_failure(issuer):
    threads = []

    def fetch():
        threads.append(threading.current_thread())
        return fetch_jwks(issuer.url)

    holder = Identities(issuer.settings(), IssuerKeys(fetch, clock := Clock()), time.time).holder
    for seconds, issuer.status, issuer.keys, key, outcome, fetches in [
        (0, 500, [RSA], RSA, DependencyUnavailable, 1),
        (identity.FETCH_TIMEOUT_SECONDS, 200, [RSA], RSA, Holder, 2),
        (59, 200, [OTHER], OTHER, NotIdentified, 2),
        (1, 200, [OTHER], OTHER, Holder, 3),
        (0, 200, [OTHER], RSA, NotIdentified, 3),
        (3599, 200, [RSA], OTHER, Holder, 3),
        (1, 200, [RSA], OTHER, NotIdentified, 4),
    ]:
        clock.now += seconds
        found = await asyncio.gather(*(holder(issuer.token(key)) for _ in range(3)), return_exceptions=True)
        assert ([isinstance(one, outcome) for one in found], len(threads)) == ([True] * 3, fetches), found
    assert threading.main_thread() not in threads
