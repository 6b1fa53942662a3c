"""Web applications are built and asked in pods."""

import shutil
import urllib.request
from collections.abc import Iterator

import pytest

from tests.cluster.server import eventually
from tests.node.conftest import Make
from tests.node.environment import Environment

SERVING = "/apis/serving.knative.dev/v1/namespaces/{}/services"

pytestmark = [pytest.mark.node, pytest.mark.timeout(450)]


@pytest.fixture(scope="module")
def environment(make: Make) -> Iterator[Environment]:
    """One of their own: other tests use up the common one's quota of functions."""
    with make() as made:
        yield made


WSGI = """def app(environ, start_response):
    start_response("200 OK", [])
    return [environ["PATH_INFO"].encode()]
"""
FETCH = "export default { fetch: (request) => new Response(new URL(request.url).pathname) };\n"
MUX = """package main

import "net/http"

func main() {
	http.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) { w.Write([]byte(r.URL.Path)) })
	http.ListenAndServe(":3000", nil)
}
"""


@pytest.mark.parametrize(
    ("program", "file", "code"),
    [("python3", "app.py", WSGI), ("node", "index.mjs", FETCH), ("go", "main.go", MUX)],
    ids=["python", "nodejs", "go"],
)
def test_a_web_application_has_all_paths_but_the_platforms_own(
    environment: Environment, program, file, code
) -> None:
    if not shutil.which(program):
        pytest.skip(f"{program} is not on the PATH")
    name = f"web-{program}"
    environment.put_files(name, {file: code})
    service = environment.send("build.start", name)["service_name"]
    eventually(lambda: environment.reported("build.complete", name), seconds=180)

    with environment.running(service, environment.get(f"{SERVING}/{service}")["spec"]["template"]) as url:
        answers = []
        for path in ("/orders/17", "/health", "/_knative-lambda/metrics"):
            with urllib.request.urlopen(url.rstrip("/") + path, timeout=40) as answer:
                answers.append(answer.read().decode())

    assert answers[:2] == ["/orders/17", "/health"]
    assert "knative_lambda_function_invocations_total" in answers[2]
