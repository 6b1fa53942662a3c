"""A fake Kaniko executor that builds and pushes an image inside a build pod.

It supports what our Dockerfiles use: a base image, copied files, commands that change the working directory,
and image settings. Like Kaniko, it runs commands in its own root file system. Unlike Kaniko, it does not
unpack the base there, so it must be built from the same base, and all stages share that file system. Error
messages match Kaniko (cmd/executor/cmd/root.go, pkg/executor/push.go) and go-containerregistry
(pkg/v1/remote/transport/error.go).
"""

import argparse
import gzip
import hashlib
import http.client
import io
import json
import os
import shlex
import shutil
import signal
import subprocess
import sys
import tarfile
import time
import urllib.error
import urllib.request
from pathlib import Path
from urllib.parse import urljoin, urlsplit

import boto3
import botocore.exceptions

MANIFESTS = (
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.v2+json",
)
LAYER = "application/vnd.oci.image.layer.v1.tar+gzip"


class Failed(Exception):
    """A registry request failed."""


class Registry:
    """A repository of a plain HTTP registry."""

    def __init__(self, image):
        address, _, self.tag = image.rpartition("@" if "@" in image else ":")
        host, _, self.name = address.partition("/")
        self.url = f"http://{host}/v2/{self.name}"

    def call(self, method, url, body=None, **headers):
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        request = urllib.request.Request(url, data=body, headers=headers, method=method)
        try:
            with urllib.request.urlopen(request, timeout=60) as response:
                return response.read(), response.headers
        except urllib.error.HTTPError as error:
            detail = error.read(500).decode(errors="replace")
            problem = f"{method} {url}: unexpected status code {error.code} {error.reason}: {detail}"
            raise Failed(problem) from error
        except (OSError, http.client.HTTPException) as error:
            raise Failed(f'{method} "{url}": {error}') from error

    def manifest(self):
        return json.loads(
            self.call("GET", f"{self.url}/manifests/{self.tag}", Accept=", ".join(MANIFESTS))[0]
        )

    def blob(self, digest):
        return self.call("GET", f"{self.url}/blobs/{digest}")[0]

    def push_blob(self, data):
        digest = digest_of(data)
        upload = self.call("POST", f"{self.url}/blobs/uploads/", b"")[1]["Location"]
        location = urljoin(self.url, upload)
        separator = "&" if urlsplit(location).query else "?"
        self.call(
            "PUT", f"{location}{separator}digest={digest}", data, Content_Type="application/octet-stream"
        )
        return {"digest": digest, "size": len(data)}

    def mount(self, digest, source):
        """Link a blob from another repository, or copy it if the registry starts an upload instead."""
        headers = self.call("POST", f"{self.url}/blobs/uploads/?mount={digest}&from={source.name}", b"")[1]
        if "/uploads/" in headers["Location"]:
            self.push_blob(source.blob(digest))

    def push_manifest(self, manifest):
        body = json.dumps(manifest).encode()
        self.call("PUT", f"{self.url}/manifests/{self.tag}", body, Content_Type=MANIFESTS[0])
        return digest_of(body)


class Build:
    """A Dockerfile's instructions, applied to a base image's configuration."""

    def __init__(self, context, retries, registry_map):
        self.context, self.retries, self.registry_map = context, retries, registry_map

    def apply(self, word, rest):
        if word not in ("FROM", "ENV", "WORKDIR", "COPY", "RUN", "USER", "EXPOSE", "ENTRYPOINT"):
            sys.exit(f"error building image: parsing dockerfile: unknown instruction: {word}")
        self.line = f"{word} {rest}"
        getattr(self, word.lower())(rest)

    def from_(self, rest):
        """Begin a stage; the last one is what is pushed."""
        self.layers = []
        host, _, path = rest.partition(" ")[0].partition("/")
        try:
            self.base = Registry(f"{self.registry_map.get(host, host)}/{path}")
            self.manifest = self.base.manifest()
        except Failed:  # Kaniko falls back to the original registry.
            self.base = Registry(f"{host}/{path}")
            self.manifest = with_retries(self.base.manifest, self.retries)
        self.config = json.loads(self.base.blob(self.manifest["config"]["digest"]))
        self.config.setdefault("history", [])
        self.settings = self.config.setdefault("config", {})

    def env(self, rest):
        self.settings.setdefault("Env", []).extend(shlex.split(rest))

    def workdir(self, rest):
        self.settings["WorkingDir"] = rest
        Path(rest).mkdir(parents=True, exist_ok=True)

    def user(self, rest):
        self.settings["User"] = rest

    def expose(self, rest):
        self.settings["ExposedPorts"] = {f"{rest}/tcp": {}}

    def entrypoint(self, rest):
        self.settings["Entrypoint"] = json.loads(rest)
        self.settings.pop("Cmd", None)

    def copy(self, rest):
        # Other stages share this file system. Joining the context to their absolute paths changes nothing.
        *sources, target = (word for word in rest.split(" ") if not word.startswith("--from="))
        destination = Path(os.path.normpath(os.path.join(self.settings["WorkingDir"], target)))
        (destination if target.endswith("/") else destination.parent).mkdir(parents=True, exist_ok=True)
        for source in (self.context / name for name in sources):
            if source.is_dir():
                shutil.copytree(source, destination, dirs_exist_ok=True)
            else:
                shutil.copy(source, destination)
        self.add_layer([destination])

    def run(self, rest):
        folder = Path(self.settings["WorkingDir"])
        before = {path: path.lstat().st_ctime_ns for path in folder.rglob("*")}
        image_env = dict(item.split("=", 1) for item in self.settings.get("Env", ()))
        # Hide this program's packages, which pip would treat as installed.
        variables = {**os.environ, "PYTHONPATH": "", **image_env}
        code = subprocess.run(["sh", "-c", rest], cwd=folder, env=variables).returncode
        if code:
            cause = f"exit status {code}" if code > 0 else "signal: killed"
            sys.exit(
                "error building image: error building stage: failed to execute command:"
                f" waiting for process to exit: {cause}"
            )
        paths = sorted(folder.rglob("*"))
        changed = [path for path in paths if before.get(path) != path.lstat().st_ctime_ns]
        if changed:  # Like Kaniko, which then makes no layer.
            self.add_layer(changed, recursive=False)

    def add_layer(self, paths, recursive=True):
        """Make a layer of these files."""
        raw = io.BytesIO()
        with tarfile.open(fileobj=raw, mode="w") as layer:
            for path in paths:
                layer.add(path, arcname=str(path).lstrip("/"), recursive=recursive)
        self.layers.append(raw.getvalue())
        self.config["rootfs"]["diff_ids"].append(digest_of(self.layers[-1]))
        self.config["history"].append({"created_by": self.line})

    def push(self, destination):
        target = Registry(destination)
        for layer in self.manifest["layers"]:
            target.mount(layer["digest"], self.base)
        new_layers = [
            {"mediaType": LAYER, **target.push_blob(gzip.compress(layer, compresslevel=1, mtime=0))}
            for layer in self.layers
        ]
        config = target.push_blob(json.dumps(self.config).encode())
        return target.push_manifest(
            {
                "schemaVersion": 2,
                "mediaType": MANIFESTS[0],
                "config": {"mediaType": "application/vnd.oci.image.config.v1+json", **config},
                "layers": [*self.manifest["layers"], *new_layers],
            }
        )


setattr(Build, "from", Build.from_)


def with_retries(operation, times):
    """Try again after one second, two, four, as Kaniko does."""
    for number in range(times):
        try:
            return operation()
        except Failed as error:
            print(f"Retrying operation after {2**number}s due to {error}", flush=True)  # noqa: T201
            time.sleep(2**number)
    return operation()


def digest_of(data):
    return f"sha256:{hashlib.sha256(data).hexdigest()}"


def fetch(context, folder):
    """Unpack the context that `s3://bucket/key` or `tar:///path` names, as Kaniko finds it."""
    url = urlsplit(context)
    if url.scheme == "tar":
        archive = Path(url.path).read_bytes()
    else:
        client = boto3.client(
            "s3", endpoint_url=os.environ.get("S3_ENDPOINT"), region_name=os.environ["AWS_REGION"]
        )
        archive = client.get_object(Bucket=url.netloc, Key=url.path.lstrip("/"))["Body"].read()
    with tarfile.open(fileobj=io.BytesIO(archive)) as files:
        files.extractall(folder, filter="data")


def main():
    parser = argparse.ArgumentParser()
    for name in ("context", "dockerfile", "destination", "digest-file"):
        parser.add_argument(f"--{name}", required=True)
    for name in ("cache", "cache-ttl", "cache-repo", "compressed-caching", "snapshot-mode"):
        parser.add_argument(f"--{name}")
    for name in ("image-download-retry", "image-fs-extract-retry", "push-retry"):
        parser.add_argument(f"--{name}", type=int, default=0)
    for name in ("use-new-run", "insecure", "insecure-pull"):  # release 0.2.0 passes the last two
        parser.add_argument(f"--{name}", action="store_true")
    for name in ("registry-map", "insecure-registry"):
        parser.add_argument(f"--{name}", action="append", default=[])
    options = parser.parse_args()
    folder = Path("/workspace")
    fetch(options.context, folder)
    build = Build(
        folder, options.image_download_retry, dict(pair.split("=") for pair in options.registry_map)
    )
    for line in (folder / options.dockerfile).read_text().splitlines():
        print(line, flush=True)  # noqa: T201
        word, _, rest = line.partition(" ")
        build.apply(word, rest)
    try:
        digest = with_retries(lambda: build.push(options.destination), options.push_retry)
    except Failed as error:
        sys.exit(f"error pushing image: failed to push to destination {options.destination}: {error}")
    Path(options.digest_file).write_text(digest)
    print(f"Pushed {options.destination}@{digest}", flush=True)  # noqa: T201
    if folder := os.environ.get("BUILDER_OUTPUT"):
        Path(folder, "images").write_text(json.dumps({"name": options.destination, "digest": digest}))


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # PID 1 has no default signal handlers
    try:
        main()
    except Failed as error:
        sys.exit(f"error building image: {error}")
    except botocore.exceptions.ClientError as error:
        sys.exit(f"error resolving source context: {error}")
