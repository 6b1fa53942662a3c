"""Tests Dockerfile instructions and the layer cache."""

import contextlib
import os
import shlex
import subprocess
import time

import pytest
from hypothesis import given
from hypothesis import strategies as st

from local.emulator.builder.dockerfile import parse
from local.emulator.builder.dockerfile_variables import expand, split_words
from local.emulator.builder.errors import DockerfileError
from tests.emulator.builder.conftest import BASE

EVERYTHING = f"""# syntax=x
ARG VERSION=0

FROM {BASE}
ARG NAME=world
ENV GREETING="hello ${{NAME}}" EMPTY=
ENV OLD an old  form
LABEL a="b c" d=e
WORKDIR /srv
WORKDIR sub
COPY --chmod=750 code .
COPY code/x code/y /flat/
RUN [ -f x ] && echo "$GREETING" \\
  # between

  again > said
RUN ["touch", "a b"]
USER 1000:1000
CMD ["one", "two"]
ENTRYPOINT [1]
EXPOSE 80 53/udp
"""
STAGES = f"""FROM {BASE} AS build
COPY source ./source
RUN mkdir made && tr a-z A-Z < source > made/program && chmod 755 made/program
FROM {BASE}
WORKDIR /app
COPY --from=build /made ./
COPY --from=0 /source ./notes/
COPY own ./own
"""
INSTALL = "ENV A=1\nCOPY source ./\nRUN cp source installed\nCOPY own ./\n"
FILES = {"source": "hello", "own": "1"}


def files(image):
    """Return the mode and content of each file in an image, by path."""
    paths = [path for path in image.rootfs.rglob("*") if path.is_file()]
    descriptions = {path: f"{path.stat().st_mode & 0o777:o} {path.read_text()}" for path in paths}
    return {str(path.relative_to(image.rootfs)): text for path, text in descriptions.items()}


def test_instructions_follow_docker_semantics(builder):
    image = builder.build_image(
        builder.context(EVERYTHING, {"code/x": "1", "code/y": "2"}), "--build-arg=NAME=you"
    )
    config = image.config

    assert config.env.items() >= {"GREETING": "hello you", "EMPTY": "", "OLD": "an old  form"}.items()
    assert (config.labels, config.workdir, config.user) == ({"a": "b c", "d": "e"}, "/srv/sub", "1000:1000")
    assert (config.entrypoint, config.cmd) == (("/bin/sh", "-c", "[1]"), ("one", "two"))
    assert config.exposed_ports == ("80/tcp", "53/udp")
    expected = {"x": "750 1", "y": "750 2", "said": "644 hello you again\n", "a b": "644 "}
    assert files(image).items() >= {f"srv/sub/{name}": text for name, text in expected.items()}.items()
    assert sorted(os.listdir(image.rootfs / "flat")) == ["x", "y"]


def test_base_and_stage_files_are_copied_unchanged(builder):
    base = builder.build_image(builder.context(STAGES, FILES), to="team/base:1")
    derived = builder.build_image(builder.context("FROM team/base:1\nRUN printf 2 >> own\nENTRYPOINT []"))
    contents = [{path: text[4:] for path, text in files(image).items()} for image in (base, derived)]

    assert contents[0] == {"app/program": "HELLO", "app/notes/source": "hello", "app/own": "1"}
    assert (contents[1], files(base)["app/program"]) == (contents[0] | {"app/own": "12"}, "755 HELLO")
    assert (derived.config.entrypoint, derived.config.cmd) == ((), ())


@pytest.mark.parametrize(
    ("steps", "told"),
    [
        ("#FROM", "on line 1: no FROM"),
        ("RUN x\nFROM a", "on line 1: RUN before FROM"),
        ("FROM --platform=x a", "on line 1: FROM --platform=x is not supported"),
        ("FROM a b", "on line 1: FROM requires either one or three arguments"),
        ("# escape=`\nFROM a", "on line 1: unsupported escape character"),
        ("RUN a \\\n# note\n b\n\nNONSENSE \\\n x", "on line 7: unknown instruction: NONSENSE"),
        ("ADD x y", "dockerfile parse error on line 3: ADD is not supported by the local builder"),
        ("VOLUME /x", "VOLUME is not supported"),
        ("COPY --link x y", "COPY --link is not supported"),
        ("COPY *.py ./", "wildcard in COPY '*.py'"),
        ("COPY a b c", "destination that ends with a /"),
        ("COPY a", "at least two arguments"),
        ("COPY --chmod=rwx a b", "octal"),
        ("RUN --mount=type=cache x", "RUN --mount=type=cache is not supported"),
        ("RUN <<EOF\nx\nEOF", "heredoc"),
        ("RUN", "RUN requires at least one argument"),
        ("RUN []", "the command is empty"),
        ("ENV x", "ENV must have two arguments"),
        ('ENV a="b', "unterminated"),
        ("ARG 1x", "expected one name"),
        ("USER ${A", "unterminated"),
        ("USER 'x", "unterminated"),
        ("USER ${A:?no}", "unsupported modifier"),
        ("USER ${}", "unsupported modifier"),
        ("FROM nosuch:1", "unable to retrieve image nosuch:1: MANIFEST_UNKNOWN"),
        ("FROM rust:1", "`kn-lambda dev --run COMMAND` runs the function without an image"),
        ("FROM python:2.7-slim", "--runtime python3.N or nodejsN, or with FROM in your own Dockerfile"),
        ("COPY none ./", "failed to get fileinfo for none"),
        ("COPY ../log ./", "failed to get fileinfo for ../log"),
        ("RUN ln -s ../.. out\nCOPY Dockerfile out/x", "is outside the image"),
        (STAGES.replace("=build", "=nobody"), "no earlier stage has this name"),
        (STAGES.replace("=build", "=1"), "no earlier stage has this name"),
        (STAGES.replace("/made ./", "/nothing ./"), "No such file"),
        (STAGES.replace("/made ./", "../../../../../log ./"), "No such file"),
        ('RUN ["nosuchprogram"]', "starting command: fork/exec nosuchprogram: No such file"),
        ("RUN kill -9 $$", "waiting for process to exit: signal: killed"),
        ("RUN mkfifo pipe", "failed to take snapshot: 'app/pipe' is a device, socket or pipe"),
    ],
)
def test_failed_build_logs_reason_last(shared_builder, steps, told):
    line = shared_builder.expect_build_failure(shared_builder.context(steps, FILES))
    assert (line.startswith("error building image: "), told in line) == (True, True), line


@pytest.mark.parametrize(
    ("word", "expected"),
    [
        ("$A-$B ${A}x $1 $", "1- 1x $1 $"),
        ("${B:-two} ${B:-${A}} ${A:+set}${B:+set}", "two 1 set"),
        (r'"$A \$A \n"', r"1 $A \n"),
        (r"'$A' \$A a\ b", "$A $A a b"),
        ('"it\'s"', "it's"),
    ],
)
def test_words_are_expanded_as_docker_does(word, expected):
    assert expand(word, {"A": "1"}) == expected


@given(st.lists(st.text("FROMa\\\n #\"'$ä{}[]=:-<")), st.sampled_from(["ENV", "COPY", "RUN", ""]))
def test_quoting_round_trips_and_parser_never_crashes(words, instruction):
    assert [expand(word, {}) for word in split_words(shlex.join(words))] == words
    with contextlib.suppress(DockerfileError):
        assert parse(f"FROM base\n{instruction} {' '.join(words)}").stages


@pytest.mark.parametrize("steps", [INSTALL, STAGES], ids=["one stage", "two stages"])
def test_cached_command_reruns_only_after_change(builder, steps):
    def build(*flags, **changes):
        image = builder.build_image(builder.context(steps, FILES | changes), *flags)
        return image.digest, "Running:" in builder.log

    (usual, _), (own, _), (source, _) = build(), build(own="2"), build(source="other")
    assert len({usual, own, source}) == 3
    assert build("--cache") == (usual, True)
    assert build("--cache") == (usual, False)
    assert build("--cache", own="2") == (own, False)
    assert build("--cache", source="other") == (source, True)
    assert build() == (usual, True)


def test_layer_cache_expires_by_ttl_or_change(builder, monkeypatch):
    def build_markers(steps=INSTALL):
        builder.build_image(builder.context(steps, FILES), "--cache", "--cache-ttl=1h")
        return [text for text in (*ran, *cached, "extracting") if text in builder.log]

    ran, cached = ["Running:"], ["Using caching version of cmd: RUN cp"]
    assert [build_markers(), build_markers()] == [ran, cached]
    builder.images.remove(builder.images.list()[-1].digest)
    assert [build_markers(), build_markers(INSTALL.replace("A=1", "A=2"))] == [[*cached, "extracting"], ran]
    monkeypatch.setattr(time, "time", lambda now=time.time: now() + 3601)
    assert [build_markers(), build_markers()] == [ran, cached]


def test_build_without_cache_keeps_the_layers_of_other_builds(builder, monkeypatch):
    builder.build_image(builder.context(INSTALL, FILES), "--cache", "--cache-ttl=24h")
    monkeypatch.setattr(time, "time", lambda now=time.time: now() + 7200)

    builder.build_image(builder.context(INSTALL.replace("A=1", "A=2"), FILES), "--cache", "--cache-ttl=1s")
    builder.build_image(builder.context(INSTALL, FILES), "--cache", "--cache-ttl=24h")

    assert "Using caching version of cmd: RUN cp" in builder.log


def test_cached_layers_restore_all_changes(builder):
    steps = """COPY code ./
        RUN rm -r old && echo new > kept && ln -s kept link && mkdir -m 700 empty && echo one > d/made
        COPY salt ./
        RUN echo second >> kept
        COPY --chmod=755 salt more d/
    """
    for salt in "1231":
        context_files = {"code/old/x": "", "code/kept": "old", "code/d/x": "", "salt": salt, "more/x": "2"}
        context = builder.context(steps + f"LABEL n={len(builder.images.list())}", context_files)
        app = builder.build_image(context, "--cache").rootfs / "app"
        assert sorted(os.listdir(app)) == ["d", "empty", "kept", "link", "salt"]
        assert ((app / "kept").read_text(), os.readlink(app / "link")) == ("new\nsecond\n", "kept")
        modes = [(app / name).stat().st_mode & 0o777 for name in ("empty", "d/made", "d/x")]
        assert modes == [0o700, 0o644, 0o755]
    assert "Running:" not in builder.log


def test_run_does_not_find_a_git_repository_around_the_cache(builder):
    subprocess.run(["git", "init", "-q", builder.root], check=True)
    assert builder.run(builder.context("RUN git --version && ! git rev-parse --git-dir")) == 0, builder.log
