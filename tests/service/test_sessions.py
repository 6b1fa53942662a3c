"""Tests console authentication: sign-in, sign-out, sessions and identity provider users."""

import asyncio
import base64
import hmac
import json
import re
import threading
import time

import pytest

from automation.adapters.http.identity_provider import fetch_jwks
from automation.errors import DependencyUnavailable
from service.auth import identity
from service.auth.identity import Identities, IssuerKeys, holder_from_claims
from service.auth.sessions import COOKIE, Sessions
from service.auth.sign_in_links import create_link
from service.auth.tokens import Holder, Tokens
from service.http.errors import NotIdentified, Unauthorized
from tests.automation.tables import cases
from tests.service.clients import Client, Clock
from tests.service.console_helpers import PAGES, assert_shows, browser_of, sign_in
from tests.service.issuer import EC, OTHER, RSA
from tests.service.messages import DELETE
from tests.service.rest_harness import TOKEN, bearer
from tests.support.waiting import eventually_async


async def test_pages_without_session_show_sign_in_form(stranger):
    for path in PAGES:
        assert_shows(page := await stranger.get(path), f'name="next" value="{path}"', status=401)
        assert "Sign out" not in page.text

    assert (await stranger.get("/")).headers["location"] == "/console"
    plain = await Client(stranger.app).get("/console")
    assert ("<form" in plain.text, "Open this page over HTTPS" in plain.text) == (False, True)


async def test_sign_in_sets_cookie_and_restricts_redirects(stranger):
    next_path = "/console/functions/acme/hello?x=1"
    response = await sign_in(stranger, next=next_path)
    cookie = response.headers["set-cookie"].lower()

    assert all(word in cookie for word in ("httponly", "secure", "samesite=lax", "path=/", "max-age=43200"))
    assert (response.status_code, TOKEN in cookie) == (303, False)
    assert (await stranger.get(response.headers["location"])).headers["location"] == next_path
    lookalikes = ("/console/\nx", "/console.evil", "/console\\x")
    for address in ("https://evil.test/", "//evil.test", "/builds", *lookalikes):
        response = await stranger.get("/console/sign-in", params={"next": address})
        assert response.headers["location"] == "/console", address


async def test_explains_invalid_token_and_missing_cookie(stranger):
    assert_shows(wrong := await sign_in(stranger, "wrong-0123456789abcdef"), "invalid token", status=401)
    assert "set-cookie" not in wrong.headers

    response = await sign_in(stranger)
    stranger.cookies.clear()
    assert_shows(await stranger.get(response.headers["location"]), "did not store the session cookie")


def ticket(token=TOKEN, age=0):
    return create_link("", token, time.time() - age).removeprefix("#ticket=")


async def test_link_is_single_use_and_sign_out_clears_cookie(stranger):
    wrong = ticket(age=601), ticket("wrong-0123456789abcdef"), f"9{ticket()}", ticket()[:-1], TOKEN
    for candidate, status in {**dict.fromkeys(wrong, 401), ticket(): 303}.items():
        form = {"ticket": candidate, "next": "/console/plans"}
        assert (await stranger.post("/console/sign-in", data=form)).status_code == status
        assert (await stranger.get("/console")).is_success == (status == 303)

    again = await stranger.post("/console/sign-in", data=form)
    assert (again.headers["location"], "set-cookie" in again.headers) == ("/console/plans", False)
    await stranger.post("/console/sign-out")
    assert await stranger.status("/console") == 401
    assert "it can be used once" in (await stranger.post("/console/sign-in", data=form)).text


async def test_session_ends_with_token_and_rejects_extension(reader, stranger, empty):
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


async def test_rejects_cross_site_form_posts(reader, stranger, browser, issuer):
    del stranger.headers["sec-fetch-site"]
    for headers, status in [
        ({"sec-fetch-site": "cross-site"}, 403),
        ({"sec-fetch-site": "same-site"}, 403),
        ({"origin": "https://evil.test"}, 403),
        ({}, 403),
        ({"origin": "https://service"}, 303),
    ]:
        sign_in_response = await stranger.post("/console/sign-in", data={"token": TOKEN}, headers=headers)
        assert sign_in_response.status_code == status

    pages = [route for route in reader.app.routes if route.path.startswith("/console")]
    forms = [route.path for route in pages if "POST" in route.methods]
    assert len(forms) > 10
    for path in forms:
        response = await reader.post(re.sub("{.+?}", "x", path), headers={"sec-fetch-site": "cross-site"})
        assert (response.status_code, "cross-site request rejected" in response.text) == (403, True), path
    provider_headers = issuer.bearer() | {"sec-fetch-site": "same-site"}
    assert_shows(
        await browser.post("/console/changes", headers=provider_headers),
        "cross-site request rejected",
        status=403,
    )


@pytest.fixture
def browser(make, issuer):
    """A browser behind the identity provider's proxy."""
    return browser_of(make(console=True, identity=issuer.settings(sign_out="/oauth2/sign_out")))


async def test_permissions_come_from_group_and_verified_email(browser, issuer):
    for claims, status, expected in [
        ({"key": RSA}, 200, "Signed in as ann@example.com"),
        ({"key": EC}, 200, '<a href="/oauth2/sign_out">Sign out</a>'),
        ({"groups": ["staff", "platform-team"], "email": None}, 200, "Signed in as user-1"),
        ({"groups": "readers", "email": None}, 200, "Signed in as user-1"),
        ({"email": "ANN@example.com"}, 200, "Signed in as ann@example.com"),
        ({"email_verified": False}, 401, "user-1 has no permissions"),
        ({"email_verified": None}, 401, "the email address is not verified"),
        ({"email_verified": None, "xms_edov": True}, 200, "Signed in as ann@example.com"),
        ({"email_verified": None, "xms_edov": False}, 401, "not verified"),
        ({"email_verified": False, "xms_edov": True}, 401, "not verified"),
        ({"email": "bob@example.com", "groups": ["staff"]}, 401, "bob@example.com has no permissions"),
        ({"email": "bob@example.com", "groups": {"a": 1}}, 401, "bob@example.com has no permissions"),
    ]:
        page = await browser.get("/console", headers=issuer.bearer(**claims))
        assert (page.status_code, expected in page.text) == (status, True), claims
        assert "/console/sign-out" not in page.text


async def test_rejects_invalid_identity_token_with_reason(browser, issuer):
    def encode(content):
        return base64.urlsafe_b64encode(content).decode().rstrip("=")

    def unsigned(algorithm):
        head = encode(json.dumps({"alg": algorithm, "kid": "rsa"}).encode())
        return f"{head}.{issuer.token().split('.')[1]}"

    public_key_hmac = hmac.digest(RSA.as_pem(private=False), unsigned("HS256").encode(), "sha256")
    forged, now = "its signature does not match", int(time.time())
    for token, reason in [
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
        (f"{unsigned('HS256')}.{encode(public_key_hmac)}", forged),
        ("eyJ.a.b", forged),
        ("eyJhIjoxfQ.eyJhIjoxfQ.", forged),
    ]:
        page = await browser.get("/console", headers=bearer(token))
        assert_shows(page, f'id="problem">the identity provider\'s token was rejected: {reason}', status=401)
        assert_shows(page, 'name="token"', '<a href="/oauth2/sign_out">Sign in again</a>', status=401)

    assert issuer.asked == ["/.well-known/openid-configuration", "/keys"], "nobody has keys fetched again"


async def test_wildcard_permissions_and_optional_sign_out_link(make, issuer):
    readers = issuer.settings(rights={"*": frozenset({"read"})})
    browser = browser_of(make(console=True, identity=readers), **issuer.bearer(email=None))

    read, decided = await browser.get("/console"), await browser.post("/console/plans/plan-1/approve")

    assert (read.status_code, "Sign out" in read.text, decided.status_code) == (200, False, 403)
    assert "user-1 lacks the approve permission (granted: read)" in decided.text


async def test_api_token_session_overrides_provider_user(browser, issuer, tmp_path):
    (tmp_path / "tokens").write_text(f"{TOKEN} name=admin rights=deploy\n")
    browser.headers.update(issuer.bearer(exp=1))

    assert (await browser.post("/console/sign-in", data={"token": TOKEN})).status_code == 303
    page = (await browser.get("/console")).text
    assert ("Signed in as admin" in page, '<button class="quiet">Sign out</button>' in page) == (True, True)
    await browser.post("/console/sign-out")
    assert "Signed in as ann@example.com" in (await browser.get("/console", headers=issuer.bearer())).text


async def test_dead_letter_access_uses_user_permissions(make, issuer, program):
    path, selection = "/console/dead-letters", {"cause": "timeout", "count": "9", "looked": int(time.time())}
    program.store_dead_letter("e-1", code="504", type=DELETE)
    operators = issuer.settings(rights={"*": frozenset({"operate"})})
    world = make(console=True, dead_letters_url=program.url, identity=operators, holder="rights=deploy")
    browser = browser_of(world, **issuer.bearer())

    assert_shows(await browser.get(path), "acme/")
    assert_shows(await browser.post(f"{path}/replay", data=selection), "lacks the deploy permission")
    assert_shows(await browser.post(f"{path}/purge", data=selection))
    assert (program.sent, list(program.folder.glob("e-*"))) == ([], [])
    world.tokens.write_text("")
    assert_shows(await browser.get(path), "no token in API_TOKENS_FILE has this permission", status=403)


@cases(
    ({"email": "Ann@example.com", "email_verified": True}, "ann@example.com", ("Ann@example.com", "u1")),
    ({"email": "ann@example.com"}, "u1", ("ann@example.com",)),
    ({"preferred_username": "ann", "email": None}, "u1", ("ann",)),
    ({}, "u1", ()),
)
def test_user_has_all_provider_names_as_aliases(claims, name, also):
    holder = holder_from_claims({"sub": "u1", **claims}, {"*": frozenset({"approve"})})

    assert (holder.name, holder.also) == (holder.sender.name, holder.sender.also) == (name, also)


@cases(
    ({"issuer": "https://other.test"}, 200, [RSA], "it reports the issuer https://other.test"),
    ({"jwks_uri": "http://keys.test/"}, 200, [RSA], "http://keys.test/ is not an https URL"),
    ({}, 500, [RSA], "returned status 500"),
    ({}, 200, [], "cannot read the identity provider"),
)
async def test_unreadable_provider_keys_return_503(about, status, keys, reported, browser, issuer):
    issuer.about, issuer.status, issuer.keys = issuer.about | about, status, keys

    page = await browser.get("/console", headers=issuer.bearer())

    assert (page.status_code, page.headers["retry-after"], reported in page.text) == (503, "5", True)


@pytest.mark.virtual_clock
async def test_slow_provider_does_not_delay_other_requests(browser, issuer):
    started_at = time.monotonic()
    issuer.gate.clear()
    waiting = asyncio.gather(*(browser.get("/console", headers=issuer.bearer()) for _ in range(5)))
    await eventually_async(lambda: issuer.asked)

    assert (await browser.status("/health"), waiting.done()) == (200, False)
    pages = await waiting
    assert time.monotonic() - started_at == pytest.approx(identity.FETCH_TIMEOUT_SECONDS, abs=0.1)
    assert ({page.status_code for page in pages}, len(issuer.asked)) == ({503}, 1)
    assert "did not send its keys within" in pages[0].text
    issuer.gate.set()


async def test_refreshes_provider_keys_off_event_loop(issuer):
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
        results = await asyncio.gather(*(holder(issuer.token(key)) for _ in range(3)), return_exceptions=True)
        assert ([isinstance(result, outcome) for result in results], len(threads)) == ([True] * 3, fetches), (
            results
        )
    assert threading.main_thread() not in threads
