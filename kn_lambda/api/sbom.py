"""Finds packages in the software bill of materials (SBOM) of a revision's image."""

import operator
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final, Self

from automation.api_types.functions import FunctionJson
from kn_lambda.api.client import Service
from kn_lambda.api.transport import build_path
from kn_lambda.errors import CommandError, Exit

_COMPARISONS: Final[Mapping[str, Callable[[Any, Any], bool]]] = {
    "<=": operator.le,
    ">=": operator.ge,
    "==": operator.eq,
    "<": operator.lt,
    ">": operator.gt,
}
_NAME: Final = re.compile(r"[\w@][\w@/.+-]*")
_BOUND: Final = re.compile(rf"({'|'.join(_COMPARISONS)})\s*(v?\d[\w.+:~-]*)")
_EPOCH_OR_PREFIX: Final = re.compile(r"^(?:\d+:|v)")
_VERSION_PART: Final = re.compile(r"(~|-?(?:alpha|beta|dev|pre|rc)|(?<=\d)[ab](?=\d))|(\d+)|([a-z]+)")
_RELEASE: Final = re.compile(r"(?:\+|-r?\d|[.~](?:dfsg|ds)).*")
"""What a distribution or a build appends to the upstream version."""
_SOURCE_PACKAGE: Final = "aquasecurity:trivy:SrcName"
"""The property in which Trivy names a source package, such as `openssl` for Debian's `libssl3`."""

_SortKey = list[tuple[int, int, str]]


@dataclass(frozen=True)
class PackageQuery:
    """A package's name, and bounds that its version must all satisfy."""

    name: str
    bounds: tuple[tuple[str, str], ...]

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parse a query such as `openssl>=3,<3.0.19`. Raises CommandError."""
        name = _NAME.match(text)
        rest = text[name.end() :].strip() if name else ""
        bounds = [_BOUND.fullmatch(part.strip()) for part in rest.split(",")] if rest else []
        if name is None or not all(bounds):
            raise CommandError(
                f"invalid --containing {text!r}: expected a package with optional bounds, such as "
                f"'openssl<3.0.19' or 'urllib3>=2,<2.5'; allowed comparisons: {', '.join(_COMPARISONS)}",
                Exit.USAGE_ERROR,
            )
        return cls(_normalize_name(name[0]), tuple((bound[1], bound[2]) for bound in bounds if bound))

    def find(self, sbom: Mapping[str, Any]) -> str:
        """Return the name and version of the first matching package of a CycloneDX document, or ""."""
        for component in _walk_components(sbom):
            version = component.get("version") or ""
            # A package without a version may be affected.
            if self.name in _names_of(component) and (not version or self._accepts(version)):
                return f"{component['name']} {version}".strip()
        return ""

    def _accepts(self, version: str) -> bool:
        """A bound without a distribution's release is compared with the upstream version alone."""
        actual = _split_version(version)
        limits = ((_COMPARISONS[comparison], _split_version(bound)) for comparison, bound in self.bounds)
        return all(compare(actual[: len(limit)], limit) for compare, limit in limits)


def fetch_sbom(service: Service, function: FunctionJson) -> Mapping[str, Any] | None:
    """Return the SBOM of a function's newest revision, or None if it has none. Raises CommandError."""
    newest = function["revisions"][0]
    build = service.find(build_path("builds", newest["build_id"])) if newest["build_id"] else {}
    # Senders choose build IDs, so the latest build with this one may be of other code.
    if not build or build["content_hash"] != newest["content_hash"]:
        return None
    return service.find(build_path("builds", newest["build_id"], "sbom")) or None


def _walk_components(parent: Mapping[str, Any]) -> Iterator[Mapping[str, Any]]:
    for component in parent.get("components") or ():
        yield component
        yield from _walk_components(component)


def _names_of(component: Mapping[str, Any]) -> set[str]:
    name, group = component.get("name", ""), component.get("group")
    sources = (each["value"] for each in component.get("properties", ()) if each["name"] == _SOURCE_PACKAGE)
    return set(map(_normalize_name, (name, *([f"{group}/{name}"] if group else []), *sources)))


def _normalize_name(name: str) -> str:
    return re.sub(r"[-_.]+", "-", name.lower())


def _split_version(version: str) -> list[_SortKey]:
    """Return the sort keys of the upstream version and, if there is one, of the distribution's release."""
    return [_sort_key(part) for part in (_RELEASE.sub("", version), *_RELEASE.findall(version))]


def _sort_key(version: str) -> _SortKey:
    """Order versions by their numbers and letters. A pre-release comes before its release."""
    text = re.sub(r"(?:\.0)+(?![.\d])", "", _EPOCH_OR_PREFIX.sub("", version.lower()))  # 2.0 is 2.
    parts = [
        (3, int(number), "") if number else (2, 0, letters) if letters else (0, 0, pre_release.lstrip("-"))
        for pre_release, number, letters in _VERSION_PART.findall(text)
    ]
    return [*parts, (1, 0, "")]
