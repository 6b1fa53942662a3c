"""Builds a vulnerability database that the real Trivy can read.

The buckets follow trivy-db schema 2 (pkg/db, pkg/types). The file format is bbolt's (internal/common, page.go
and meta.go): 4 KiB pages, of which the first two point to the root. Each bucket is one leaf page, with
overflow if needed.
"""

import gzip
import io
import json
import struct
import tarfile

MEDIA_TYPE = "application/vnd.aquasec.trivy.db.layer.v1.tar+gzip"

_PAGE = 4096
_META, _FREELIST, _LEAF, _BUCKET = 0x04, 0x10, 0x02, 1


def tar_archive(files):
    """Return a tar archive of these contents by their paths."""
    with tarfile.open(fileobj=(buffer := io.BytesIO()), mode="w") as archive:
        for path, content in files.items():
            member = tarfile.TarInfo(path)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return buffer.getvalue()


def archive(*vulnerabilities):
    """Return the database as a registry layer.

    Each vulnerability is an id, a PyPI package, the fixed version (if any) and the severity.
    """
    source = "pip::GitHub Security Advisory Pip"
    vendor = {"ID": "ghsa", "Name": "GitHub Security Advisory Pip", "URL": "https://github.com/advisories"}
    packages, details = {}, {}
    for name, package, fixed, severity in vulnerabilities:
        bound = {"VulnerableVersions": [f"<{fixed}" if fixed else ">=0"]}
        if fixed:
            bound["PatchedVersions"] = [fixed]
        packages.setdefault(package, {})[name] = json.dumps(bound).encode()
        details[name] = json.dumps({"Title": name, "Severity": severity}).encode()
    sources = {source: json.dumps(vendor).encode()}
    buckets = {"data-source": sources, source: packages, "vulnerability": details}
    metadata = {"Version": 2, "NextUpdate": "2999-01-01T00:00:00Z", "UpdatedAt": "2026-01-01T00:00:00Z"}
    return gzip.compress(
        tar_archive({"trivy.db": _file(buckets), "metadata.json": json.dumps(metadata).encode()})
    )


def _file(buckets):
    pages = [b"", b"", _header(2, _FREELIST, 0).ljust(_PAGE, b"\0")]
    root = _leaf(pages, buckets)
    pages[:2] = [_meta(number, root, sum(map(len, pages[2:])) // _PAGE + 2) for number in (0, 1)]
    return b"".join(pages)


def _leaf(pages, entries):
    """Add a bucket and those in it; return the number of its page."""
    items = [
        (name.encode(), 0, value)
        if isinstance(value, bytes)
        else (name.encode(), _BUCKET, struct.pack("<QQ", _leaf(pages, value), 0))
        for name, value in sorted(entries.items())
    ]
    elements, data = b"", b""
    for index, (name, kind, value) in enumerate(items):
        ahead = (len(items) - index) * 16 + len(data)
        elements += struct.pack("<IIII", kind, ahead, len(name), len(value))
        data += name + value
    number = sum(map(len, pages[2:])) // _PAGE + 2
    size = -(-(16 + len(elements + data)) // _PAGE)
    body = _header(number, _LEAF, len(items), size - 1) + elements + data
    pages.append(body.ljust(size * _PAGE, b"\0"))
    return number


def _header(number, kind, count, more=0):
    return struct.pack("<QHHI", number, kind, count, more)


def _meta(number, root, pages):
    fields = struct.pack("<IIIIQQQQQ", 0xED0CDAED, 2, _PAGE, 0, root, 0, 2, pages, number)
    checksum = 0xCBF29CE484222325
    for byte in fields:  # FNV-1a
        checksum = (checksum ^ byte) * 0x100000001B3 % 2**64
    return (_header(number, _META, 0) + fields + struct.pack("<Q", checksum)).ljust(_PAGE, b"\0")
