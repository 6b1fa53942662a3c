"""What code written for AWS Lambda or for uvicorn expects of the runtime."""

import pytest

CONTEXTS = {
    "python": {
        "parser.py": "def handler(event, c):\n"
        "    return [c.function_version, c.invoked_function_arn, c.log_group_name, c.memory_limit_in_mb]"
    },
    "nodejs": {
        "parser.js": "exports.handler = (event, c) =>"
        " [c.functionVersion, c.invokedFunctionArn, c.logGroupName, c.memoryLimitInMB]"
    },
}
STREAM = """
import asyncio, gc
gc.disable()
async def app(scope, receive, send):
    if scope["type"] == "http":
        headers = [(b"content-type", b"text/event-stream")]
        await send({"type": "http.response.start", "status": 200, "headers": headers})
        if scope["path"] == "/wait":
            while (await receive())["type"] != "http.disconnect":
                pass
        await send({"type": "http.response.body", "body": repr(scope["server"]).encode()})
        await asyncio.sleep(0.05)
        raise RuntimeError("the mail server said no")
"""
BUSY_THREADS = """
import asyncio, time
async def app(scope, receive, send):
    assert scope["type"] == "http"
    for _ in range(40):
        asyncio.get_running_loop().run_in_executor(None, time.sleep, 600)
    await send({"type": "http.response.start", "status": 200})
    await send({"type": "http.response.body", "body": bytes(100_000)})
"""
SLOW_STREAMS = """
import asyncio, os, time

def first_chunk(_):
    while not os.path.exists(os.environ["TMPDIR"] + "/released"):
        time.sleep(0.01)
    return b"first"

async def asgi(scope, receive, send):
    await send({"type": "http.response.start", "status": 200})
    assert scope["path"] != "/fail"
    await send({"type": "http.response.body", "body": await asyncio.to_thread(first_chunk, "/")})

def wsgi(environ, start_response):
    start_response("200 OK", [])
    return map(first_chunk, [environ])

def generator(environ, start_response):
    yield from wsgi(environ, start_response)
"""


@pytest.mark.parametrize("language", CONTEXTS)
def test_context_has_aws_members(run, language):
    *names, memory = run(CONTEXTS[language]).send({}).result
    arn = "arn:aws:lambda:local:000000000000:function:lambda-acme-p1"
    assert (names, memory.isdigit()) == (["$LATEST", arn, "/aws/lambda/lambda-acme-p1"], True)


def test_asgi_stream_head_server_and_background_error(functions):
    function = functions.run("python", {"parser.py": STREAM}, HANDLER="web:parser.app")
    assert function.request("GET", "/", None, {"host": "shop:81"}).body == b"('shop', 81)"
    assert "the mail server said no" in str(function.wait_for_record(level="error"))
    with function.http() as connection:
        connection.request("GET", "/wait")
        assert connection.getresponse().status == 200


@pytest.mark.parametrize("name", ["asgi", "wsgi", "generator"])
def test_head_of_stream_precedes_first_chunk(functions, name):
    function = functions.run("python", {"parser.py": SLOW_STREAMS}, HANDLER=f"web:parser.{name}")
    with function.http() as connection:
        connection.request("GET", "/")
        response = connection.getresponse()
        (function.tmp / "released").touch()
        assert (response.status, response.read()) == (200, b"first")
    if name == "asgi":  # WSGI would have to fail before a real deadline; see python/test_wsgi.py
        assert function.request("GET", "/fail").status == 500


def test_list_in_result_headers_repeats_the_header(common):
    with common("url").http() as connection:
        result = '{"statusCode": 200, "headers": {"Set-Cookie": ["a=1", "b=2"]}, "cookies": ["c=3"]}'
        connection.request("POST", "/return", result, {"content-type": "application/json"})
        assert connection.getresponse().headers.get_all("set-cookie") == ["a=1", "b=2", "c=3"]


def test_large_asgi_response_does_not_wait_for_threads_of_application(functions):
    function = functions.run("python", {"parser.py": BUSY_THREADS}, HANDLER="web:parser.app")
    assert len(function.request("GET", "/").body) == 100_000
