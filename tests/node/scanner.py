"""A fake Trivy that pulls the image and writes reports in Trivy's format.

It knows one vulnerability: a parser.py that contains `# vulnerable`, or `# found later` when running images
are rescanned. The fields are those of tests/monitor/trivy_report.py.
"""

import argparse
import gzip
import io
import json
import os
import sys
import tarfile
from pathlib import Path

from executor import Registry  # in the same folder of its image

FINDING = {
    "VulnerabilityID": "CVE-2026-0001",
    "PkgName": "parser",
    "InstalledVersion": "1.0",
    "FixedVersion": "1.1",
    "Severity": "CRITICAL",
}


def files(image):
    """Yield names and contents of parsers in an image's layers."""
    registry = Registry(image)
    for layer in registry.manifest()["layers"]:
        data = registry.blob(layer["digest"])
        with tarfile.open(fileobj=io.BytesIO(gzip.decompress(data))) as archive:
            for member in archive:
                if member.name.endswith("/parser.py") and member.isfile():
                    yield member.name, archive.extractfile(member).read()


def main():
    if sys.argv[1:] == ["image", "--download-db-only"]:
        return
    parser = argparse.ArgumentParser()
    parser.add_argument("command", choices=["image"])
    parser.add_argument("--format", choices=["json", "cyclonedx"], required=True)
    parser.add_argument("--output", required=True)
    parser.add_argument("--skip-db-update", action="store_true")  # release 0.2.0 does not pass it
    parser.add_argument("image")
    options = parser.parse_args()
    if "@sha256:" not in options.image or os.environ.get("TRIVY_INSECURE") != "true":
        sys.exit(f"FATAL this scanner takes digests from plain registries, not {options.image}")
    Path(os.environ["TRIVY_CACHE_DIR"], "used").touch()
    sources = dict(files(options.image))
    known = [b"# vulnerable", *([b"# found later"] if "TRIVY_SEVERITY" in os.environ else [])]
    bad = [FINDING] if any(mark in text for text in sources.values() for mark in known) else []
    results = [{"Target": name, "Class": "lang-pkgs", "Vulnerabilities": bad} for name in sources]
    report = {"SchemaVersion": 2, "ArtifactName": options.image, "Results": results}
    components = [{"type": "file", "name": name} for name in sources]
    sbom = {"bomFormat": "CycloneDX", "specVersion": "1.6", "version": 1, "components": components}
    Path(options.output).write_text(json.dumps(report if options.format == "json" else sbom))


if __name__ == "__main__":
    main()
