"""Supported language versions and base images, and their end-of-life dates.

The dates come from https://devguide.python.org/versions, https://github.com/nodejs/Release,
https://go.dev/doc/devel/release (support of a Go version ends with the second release after it, in February
or August) and https://alpinelinux.org/releases.

`make lint-versions` runs this module. It lists versions that reach end of life within 92 days, and fails if
one has. Move that version to OUTDATED. It also lists languages that should have a newer release by now. Add
the release to the table after testing the wrappers with it. The EKS guide's cluster gets the same notice.
"""

import datetime
import re
import sys
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from automation.errors import InvalidEvent

END_OF_LIFE: Final[Mapping[str, Mapping[str, str]]] = {
    "python": {
        "3.11": "2027-10-31",
        "3.12": "2028-10-31",
        "3.13": "2029-10-31",
        "3.14": "2030-10-31",
        "3.15": "2031-10-31",
    },
    "nodejs": {"22": "2027-04-30", "24": "2028-04-30", "26": "2029-04-30"},
    "go": {"1.26": "2027-02-01", "1.27": "2027-08-01"},
    "alpine": {"3.23": "2027-11-01"},
}
"""End-of-life dates of all supported versions, oldest version first."""

OUTDATED: Final[Mapping[str, tuple[str, ...]]] = {
    "python": ("3.8", "3.9", "3.10"),
    "nodejs": ("16", "18", "20"),
    "go": ("1.20", "1.21", "1.22", "1.23", "1.24", "1.25"),
}
"""End-of-life versions. They are still accepted, and the oldest newer version is built."""

EKS_END_OF_STANDARD_SUPPORT: Final[Mapping[str, str]] = {"1.36": "2027-08-02"}
"""The Kubernetes version of stacks/eksctl.yaml, with its date from https://endoflife.date/amazon-eks."""

EXPECTED_END_OF_SUPPORT: Final[Mapping[str, str]] = {
    "Knative 1.23": "2027-02-02",
    "RabbitMQ 4.3": "2026-11-30",
}
"""The versions that components/constants pins. The dates move with later releases, so they only warn."""

_OFFICIAL_IMAGES: Final = "public.ecr.aws/docker/library"
"""Docker's official images, in a registry without accounts and daily pull limits."""

DEFAULTS: Final[Mapping[str, str]] = {"python": "3.14", "nodejs": "24"}
"""Default versions for new functions: the newest that most packages are built for."""

LEGACY_DEFAULTS: Final[Mapping[str, str]] = {"python": "3.11", "nodejs": "22"}
"""Versions for functions whose last build recorded none. These were the defaults at the time."""

IMAGES: Final[Mapping[str, str]] = {
    "python": f"{_OFFICIAL_IMAGES}/python:{DEFAULTS['python']}-slim",
    "nodejs": f"{_OFFICIAL_IMAGES}/node:{DEFAULTS['nodejs']}-slim",
    "go": f"{_OFFICIAL_IMAGES}/golang:1.27-alpine",
    "alpine": f"{_OFFICIAL_IMAGES}/alpine:3.23",
}
"""Images that functions are built on by default."""

_RELEASE_CYCLE: Final[Mapping[str, tuple[int, int]]] = {
    "python": (60, 12),
    "nodejs": (36, 12),
    "go": (12, 6),
    "alpine": (23, 6),
}
"""Support period of a version and interval between releases, in months."""

NOTICE_PERIOD: Final = datetime.timedelta(days=92)
"""How long before its end of life a version is listed."""

TAG: Final = re.compile(r"(?<=:)\d+(?:\.\d+)*(?=[^/:]*$)")
"""The version in an image's tag."""


def tag_version(image: str) -> str:
    """Return the version in an image's tag, or "" if there is none."""
    match = TAG.search(image.partition("@")[0])
    return match[0] if match else ""


def with_version(image: str, version: str | None) -> str | None:
    """Return the image with this version in its tag, or None if the tag has no version to replace.

    An image with a digest cannot change. It is returned if its tag already has this version. Otherwise the
    result is None.
    """
    if version is None:
        return image
    match = TAG.search(image.partition("@")[0])
    if match and "@" in image:
        return image if f"{match[0]}.".startswith(f"{version}.") else None
    return match and image[: match.start()] + version + image[match.end() :]


def image_for_runtime(image: str, version: str | None, language: str, runtime: str | None) -> str:
    """Return the base image for a runtime. Raises InvalidEvent if the version is not available."""
    if (versioned := with_version(image, version)) is None:
        raise InvalidEvent(
            f"cannot select runtime {runtime}: this platform builds {language} on the fixed image "
            f"{image}; omit the version"
        )
    return versioned


def version_key(version: str) -> tuple[int, ...]:
    """Return the sort key of a version."""
    return tuple(int(number) for number in version.split("."))


def split_runtime(runtime: str) -> tuple[str, str]:
    """Return the language and the version of a runtime such as `python3.14`. Either may be empty."""
    language = runtime.rstrip("0123456789.")
    return language, runtime.removeprefix(language)


class EndOfLife(NamedTuple):
    """An end of life that is near or has passed."""

    text: str
    """A phrase such as `end of life on 2027-10-31`."""
    has_passed: bool


def find_end_of_life(runtime: str, today: datetime.date) -> EndOfLife | None:
    """Return a runtime's end of life if it has passed or is within the notice period, or else None."""
    language, version = split_runtime(runtime)
    if version in OUTDATED.get(language, ()):
        return EndOfLife("past end of life", has_passed=True)
    end = END_OF_LIFE.get(language, {}).get(version)
    if end is None or end > (today + NOTICE_PERIOD).isoformat():
        return None
    has_passed = end <= today.isoformat()
    return EndOfLife(f"end of life {'since' if has_passed else 'on'} {end}", has_passed)


def end_of_life_warnings(today: datetime.date, notice: datetime.timedelta = NOTICE_PERIOD) -> Iterator[str]:
    """Yield a message for each version that reaches end of life within the notice period."""
    last_day = (today + notice).isoformat()
    for name, versions in END_OF_LIFE.items():
        default = tag_version(IMAGES[name])
        for version, end in versions.items():
            if end <= last_day:
                role = ", the default," if version == default else ""
                yield (
                    f"{name} {version}{role} reaches end of life on {end}: see "
                    "automation/source/language_versions.py"
                )
    for version, end in EKS_END_OF_STANDARD_SUPPORT.items():
        if end <= last_day:
            yield (
                f"Kubernetes {version} reaches end of standard support on EKS on {end}: select a newer "
                "version in stacks/eksctl.yaml and automation/source/language_versions.py"
            )


def missing_release_warnings(today: datetime.date) -> Iterator[str]:
    """Yield a message for each language whose next release was due two months ago, and for old operators."""
    for release, end in EXPECTED_END_OF_SUPPORT.items():
        if end <= (today + NOTICE_PERIOD).isoformat():
            yield f"support for {release} is due to end on {end}: see components/constants"
    for name, versions in END_OF_LIFE.items():
        newest, end = list(versions.items())[-1]
        support_months, interval_months = _RELEASE_CYCLE[name]
        year, month = divmod(int(end[:4]) * 12 + int(end[5:7]) - 1 - support_months + interval_months, 12)
        if today >= datetime.date(year, month + 1, 1) + datetime.timedelta(days=61):
            since = f"{year}-{month + 1:02}"
            yield (
                f"a release of {name} newer than {newest} has been available since {since}: test the "
                "runtime wrappers with it"
            )


def main() -> int:
    """Print warnings about expiring and missing versions. Return 1 if one has reached end of life."""
    today = datetime.datetime.now(datetime.UTC).date()  # noqa: TID251 - a lint command, not the service
    sys.stdout.writelines(
        f"{line}\n" for line in (*end_of_life_warnings(today), *missing_release_warnings(today))
    )
    return int(any(end_of_life_warnings(today, datetime.timedelta())))


if __name__ == "__main__":
    sys.exit(main())
