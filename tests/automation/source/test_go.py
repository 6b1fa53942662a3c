"""Go projects: compiler version, module downloads, the generated program and rejections."""

import os
import subprocess
from dataclasses import replace

from automation.source import go
from automation.source.dockerfile_parts import Toolchain
from tests.automation.source.projects import code, context, in_order
from tests.automation.tables import cases, expect_error

TOOLS = Toolchain(base_image="m.test/golang:1.27-alpine", run_image="alpine:3")
PARSER = "package parser\n\nfunc Handler(event any) any { return event }\n"
MAIN, PROGRAM = "package main\n\nfunc handler(e any) any { return e }\n", "package main\n\nfunc main() {}\n"
MOD = "module example.com/orders\n\ngo 1.24\n"
REQUIRES = f"{MOD}\nrequire example.com/a v1.0.0\n"
REPLACES, SUMMED = f"{REQUIRES}replace example.com/a => ", {"go.mod": REQUIRES, "go.sum": "x"}
COPY, DOWNLOAD = "COPY code ./code\n", "cd code && GOWORK=off go mod download"


def go_context(files, named="", **tools):
    return context({"parser.go": PARSER, "go.mod": MOD, **files}, replace(TOOLS, **tools), named)


@cases(
    ("go 1.18", {}, "m.test/golang:1.26-alpine"),
    ("go 1.27", {}, "m.test/golang:1.27-alpine"),
    ("go 1.27rc1", {}, "m.test/golang:1.27-alpine"),
    ("go 1.24\r\ntoolchain go1.27.1", {}, "m.test/golang:1.27-alpine"),
    ("go 1.24\ntoolchain default", {}, "m.test/golang:1.26-alpine"),
    ("go 1.24 // not 1.27", {}, "m.test/golang:1.26-alpine"),
    ("", {}, "m.test/golang:1.27-alpine"),
    ("go 1.28", {"base_image": "golang:1.29"}, "golang:1.29"),
    ("go 1.26", {"base_image": "golang:alpine"}, "golang:alpine"),
    ("go 1.24", {"base_image": "golang:1.27", "runtime": "go1.27"}, "golang:1.27"),
)
def test_go_mod_selects_oldest_sufficient_compiler(lines, tools, image):
    assert f"FROM {image} AS build" in go_context({"go.mod": f"module m\n{lines}\n"}, **tools).dockerfile


def importing(lines):
    return SUMMED | {"parser.go": PARSER.replace("func", f"import {lines}\nfunc")}


WORKSPACE = SUMMED | {"go.work": "go 1.24\nuse (\n\t.\n\t./lib\n)\n", "lib/go.mod": MOD}
SEVERAL = '(\n\t"os"\n\n\t// "example.com/a/old"\n\t_ "example.com/a/sums" // why\n\t"example.com/ab"\n)\n'
COMPILE = "RUN cd code && GOWORK=off go build example.com/a/sums || true\n"


@cases(
    (SUMMED, ["COPY code/go.mod code/go.sum ./code/\n", DOWNLOAD, COPY]),
    ({"go.mod": f"{REPLACES}./a\n", "a/go.mod": MOD}, ["COPY code/a/go.mod ./code/a/\n", DOWNLOAD, COPY]),
    ({"go.mod": f"{REPLACES}./lib\n"}, [COPY, DOWNLOAD]),
    (WORKSPACE, ["COPY code/go.mod code/go.sum code/go.work ./code/\n", "cd code && go mod download", COPY]),
    (importing(SEVERAL), [DOWNLOAD, COMPILE, COPY]),
    ({"go.work": "go 1.24\nuse ./tools\n", "tools/go.mod": MOD}, ["GOWORK=off go build"]),
    ({"go.work": "go 1.27.0\nuse .\n"}, ["golang:1.27-alpine", COPY]),
)
def test_modules_are_cached_before_code_copy(files, steps):
    assert in_order(go_context(files).dockerfile, *steps)


@cases("go.mod", "lib/go.mod", "go.work")
def test_windows_manifest_is_normalized(name):
    files = {"go.mod": MOD, "lib/go.mod": MOD, "go.work": "go 1.24\nuse .\n"}
    text = files[name] + "replace example.com/a => .\\lib\n"
    built = go_context(files | {name: f"\ufeff{text}"})
    assert built.files[f"modules/{name}"].decode() == text.replace("\\", "/")
    assert in_order(built.dockerfile, f"{COPY}COPY modules ./code\n", "-o knative_lambda")


CALLS, NOT_BUILT = "wrapper.Main(parser.Handler)", ("ignore", "windows || darwin", "!linux", "linux && tools")
ACCEPT, ORDERS = "package orders\nfunc Accept(e any) {}\n", '"example.com/orders'
COMMENTED = "/*\npackage x\n*/\npackage main // y\n"


@cases(
    ({}, "", [f'parser {ORDERS}"\n)\n\nfunc main() {{\n\t{CALLS}']),
    ({"go.mod": 'module "example.com/a-b/v2" // x\n'}, "", ['parser "example.com/a-b/v2"']),
    ({"parser.go": COMMENTED, "b.go": "package main\nfunc Parse(e any) {}\n"}, "", ["wrapper.Main(Parse)"]),
    ({"parser.go": 'package parser\nvar all = "/*"\nfunc Handler(e any) {}\n'}, "", [CALLS]),
    ({"parser.go": "package parser\nvar usage = `\nfunc Parse(`\nfunc Handler(e any) {}\n"}, "", [CALLS]),
    ({"parser.go": "\ufeffpackage parser\r\n\r\nfunc Handler(e any) {}\r\n"}, "", [CALLS]),
    ({"parser.go": "package parser\nvar Handler = logged(handle)\n"}, "", [CALLS]),
    ({"parser.go": "package parser\nfunc Handler[T any](e T) {}\n"}, "", [CALLS]),
    *(({"parser.go": MAIN, "b.go": f"//go:build {no}\n\n{PROGRAM}"}, "", ["(handler)"]) for no in NOT_BUILT),
    ({"shop/orders/a.go": ACCEPT}, "shop/orders.Accept", [f'{ORDERS}/shop/orders"', "parser.Accept"]),
    ({"internal/a.go": ACCEPT}, "internal/a.accept", [f'{ORDERS}/internal"', "parser.Accept"]),
    ({"cmd/job/main.go": MAIN}, "cmd/job.handler", [f'wrapper {ORDERS}/knative_lambda"', "(handler)"]),
)
def test_program_imports_and_calls_handler(files, named, parts):
    entry = next(iter(files)) if named else "parser.go"
    handler, generated = go.generate_files(
        code({"parser.go": PARSER, "go.mod": MOD, **files}), TOOLS, entry, named
    )
    assert in_order(generated["generated/knative_lambda_main.go"].decode(), *parts)
    assert handler == named or not named


SERVER = 'package main\nfunc main() {\n\thttp.ListenAndServe(":80", nil)\n}\n'
GIN = 'package main\nimport "github.com/gin-gonic/gin"\nfunc main() { gin.Default().Run() }\n'
CALLER = 'package main\nimport "example.com/orders/web"\nfunc main() { web.Run() }\n'
LISTENS = 'package web\nfunc Run() { http.ListenAndServe(os.Getenv("PORT"), nil) }\n'
ADAPTER = 'package main\nimport "github.com/{}"\nfunc main() {{ {}(nil) }}\n'
ADAPTERS = {
    "aws/aws-lambda-go/lambdaurl": "lambdaurl.Start",
    "apex/gateway/v2": "gateway.ListenAndServe",
    "akrylysov/algnhsa": "algnhsa.ListenAndServe",
}
TWO = {"cmd/a/main.go": SERVER, "cmd/b/main.go": SERVER}


@cases(
    ({"main.go": SERVER}, "", '"-one-server", "--", "exec orders"]'),
    ({"main.go": GIN}, "", '"-reads-port", "--", "exec orders"]'),
    ({"cmd/a/main.go": CALLER, "cmd/b/main.go": PROGRAM, "web/web.go": LISTENS}, "", '"exec a"]'),
    ({"cmd/a/main.go": SERVER, "examples/b/main.go": SERVER}, "", '"exec a"]'),
    (TWO, "cmd/b/main.main", '"exec b"]'),
    (TWO | {"Procfile": "web: bin/a up && X=1 ./b -p $PORT\r\n"}, "", '"a up && X=1 b -p $PORT"]'),
    (TWO | {"Procfile": "web: go run ./cmd/b -v"}, "Procfile", '"b -v"]'),
    ({"main.go": PROGRAM, "Procfile": "web: bin/application -v"}, "", '"orders -v"]'),
    *(
        ({"main.go": ADAPTER.format(*call)}, "", '"-lambda", "--", "exec orders"]')
        for call in ADAPTERS.items()
    ),
    ({"main.go": ADAPTER.format("x/gateway", "gateway.ListenAndServe")}, "", 'server", "--", "exec orders"]'),
    ({"main_linux.go": SERVER, "main_plan9.go": SERVER}, "", '"exec orders"]'),
)
def test_program_runs_unchanged_behind_proxy(files, named, ending):
    built = context({"go.mod": MOD, **files}, TOOLS, named)
    assert built.dockerfile.endswith(f"{ending}\n")
    assert not [path for path in built.files if path.startswith("generated/")]


@cases(
    ({}, "`cmd/a/main.main`, or `cmd/b/main.main`"),
    ({"Procfile": "web: bin/c"}, "runs none of the Go programs; use one of bin/a, bin/b"),
    ({"Procfile": "web: bin/a", "cmd/a/put.go": SERVER}, "own directory, such as cmd/a/put/main.go"),
    ({"Procfile": "web: go build && ./a"}, "needs the Go toolchain"),
    ({"Procfile": "web: go run ./cmd/c"}, "not a main package; use one of ./cmd/a, ./cmd/b"),
)
def test_rejects_unclear_program(files, problem):
    with expect_error(problem):
        context({"go.mod": MOD, **TWO, **files}, TOOLS)


SDK = 'package main\n\nimport "github.com/aws/aws-durable-execution-sdk-go/durable"\n\nfunc main() {}\n'


CGO = 'package parser\nimport "C"\nfunc init() { rate = 30 }\n'


@cases(
    {"rate.go": f"//go:build cgo\n\n{CGO}"},
    {"rate.go": CGO, "pure.go": "//go:build !cgo\n\npackage parser\n"},
    {"rate_freebsd.go": CGO},
    {"unused/rate.go": CGO},
)
def test_accepts_cgo_that_the_function_does_not_need(files):
    assert (
        context({"parser.go": "package parser\nfunc Handler(event any) {}\n", **files}).handler
        == "parser.Handler"
    )


@cases(
    ({"parser.go": "package parser\n"}, "parser.go defines none of the functions Handler, Handle, Parse;"),
    (
        {"parser.go": f"{MAIN}func main() {{}}\n"},
        "func main conflicts with the runtime wrapper's main function",
    ),
    (
        {"parser.go": MAIN, "tool.go": f"//go:build linux\n\n{PROGRAM}"},
        "func main conflicts with the runtime wrapper's main function",
    ),
    ({"parser.go": "// nothing\n"}, "no package clause"),
    ({"parser.go": b"package \xff"}, "parser.go is not UTF-8 text"),
    ({"rate.go": CGO}, 'rate.go has `import "C"`, but builds have no cgo'),
    ({"rate.go": f"//go:build linux\n\n{CGO}"}, 'rate.go has `import "C"`'),
    ({"parser.go": SDK}, "parser.go imports the AWS durable execution SDK for Go"),
    ({"knative_lambda_main.go": "package parser"}, "is reserved for the runtime wrapper; rename the file"),
    ({"knative_lambda/a.go": "package a\n"}, "the name knative_lambda is reserved for the runtime wrapper"),
    ({"knative_lambda": "x"}, "the name knative_lambda is reserved for the runtime wrapper"),
    ({"go.mod": "module knative-lambda/wrapper\n"}, "change it in go.mod"),
    ({"go.mod": 'module m"; import "os\n'}, "go.mod does not declare a valid module path"),
    ({"go.mod": REQUIRES}, "there is no go.sum; run `go mod tidy`"),
    ({"go.mod": "module m\ngo 1.99\n"}, "go.mod requires Go 1.99; available versions: 1.26, 1.27"),
    ({"go.mod": f"{REPLACES}../lib\n"}, "go.mod refers to ../lib, which is outside the uploaded files"),
    ({"go.mod": f"{REPLACES}C:\\lib\n"}, "go.mod refers to C:/lib, which is outside"),
    ({"go.work": "go 1.24\nuse (\n\t.\n\t../lib\n)\n"}, "go.work refers to ../lib, which is outside"),
    comments_without_an_end_in_linear_time=({"parser.go": b"/* " * 200_000}, "no package clause"),
)
def test_rejects_unbuildable_project(files, problem):
    with expect_error(problem):
        go_context(files)


def test_rejects_compiler_older_than_go_mod():
    with expect_error("requires Go 1.27, but the event specifies go1.26"):
        go_context({"go.mod": "module m\ngo 1.27\n"}, base_image="golang:1.26", runtime="go1.26")


@cases(
    by_kaniko=("/kaniko/executor", 0, "/go /cache /modules /kaniko/done\n"),
    on_a_machine_that_needs_its_go=("/usr/bin/python3", 0, ""),
    failed=("/kaniko/executor", 1, ""),
)
def test_go_is_moved_before_kaniko_snapshot(parent, status, moved, tmp_path):
    compiler = f'case $1 in env) echo "/go /cache /modules";; *) exit {status};; esac'
    commands = {"readlink": f"echo {parent}", "go": compiler, "mkdir": "", "mv": 'echo "$@" >../moved; false'}
    for name, text in commands.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    (tmp_path / "code/knative_lambda").mkdir(parents=True)
    for name in ("code/knative_lambda/go.mod", "moved"):
        (tmp_path / name).touch()
    last = go_context({}).dockerfile.rpartition("\nRUN ")[2].partition("\n")[0]
    process = subprocess.run(
        ["sh", "-c", last], cwd=tmp_path, env={"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    )
    assert (process.returncode, (tmp_path / "moved").read_text()) == (status, moved)
