"""Builds and scans use plain HTTP only for the registries that the stack names."""

import os
import subprocess
from dataclasses import replace

import pytest

from components.composition import component_args
from components.manifests import kaniko, scan, service_image
from components.manifests.build_args import BuildIsolation
from components.settings import SettingsError
from tests.components.examples import BUILD
from tests.components.manifest_assertions import variables
from tests.components.pulumi_mocks import parse

ISOLATION = BuildIsolation(results_url="http://results.test", private_bases=("registry.test/acme",))


def list_insecure_options(words):
    return [word.removeprefix("--insecure-registry=") for word in words if word.startswith("--insecure")]


@pytest.mark.parametrize(
    ("fields", "hosts"),
    [
        ({}, []),
        ({"insecure_registry": True, "push_registry": "images.svc"}, ["registry.test", "images.svc"]),
        ({"insecure_hosts": ("mirror.test:5000",)}, ["mirror.test:5000"]),
    ],
)
def test_executor_proxy_and_scanner_get_the_same_hosts(fields, hosts):
    args = replace(BUILD, image="registry.test/functions:1", scan=scan.ScanArgs(image="trivy"), **fields)
    isolated = replace(args, isolation=ISOLATION)
    scanner = kaniko.job(args)["spec"]["template"]["spec"]["containers"][-1]

    assert list_insecure_options(kaniko.executor_arguments(args)) == hosts
    assert list_insecure_options(kaniko.executor_arguments(isolated)) == ["127.0.0.1:5080", *hosts]
    assert list(kaniko.proxy_rules(isolated).insecure_hosts) == hosts
    assert variables(scanner).get("INSECURE_HOSTS", "").split() == hosts


def test_image_job_names_each_host():
    settings = parse(registryAddress="own.test", registryInsecure="true", registryInsecureHosts="a.test, b:1")
    job = service_image.job(component_args.service_image(settings, "ns"), "job", "own.test/image:1", [])
    executor = job["spec"]["template"]["spec"]["initContainers"][-1]

    assert list_insecure_options(executor["args"]) == ["own.test", "a.test", "b:1"]


@pytest.mark.parametrize(
    ("database", "image", "expected"),
    [
        ("", "plain.test:5000/f", ["false", "true", "true"]),
        ("plain.test:5000/db", "plain.test/f", ["true", "false", "false"]),
    ],
)
def test_scanner_verifies_tls_of_other_registries(database, image, expected, tmp_path):
    (tmp_path / "trivy").write_text('#!/bin/sh\necho "$TRIVY_INSECURE" >>calls\n')
    (tmp_path / "trivy").chmod(0o755)
    (tmp_path / "image").write_text(image)
    args = scan.ScanArgs(image="trivy", database=database)
    container = scan.container(args, insecure_hosts=["a.test", "plain.test:5000"], login="", region=[])
    local = {"SCAN_FOLDER": str(tmp_path), "PATH": f"{tmp_path}:{os.environ['PATH']}"}

    subprocess.run(container["command"], env=variables(container) | local, capture_output=True, check=True)

    assert (tmp_path / "calls").read_text().split() == expected


@pytest.mark.parametrize(
    ("hosts", "message"),
    [
        ("mirror.test/copies", "remove the paths"),
        ("http://mirror.test", "is not a registry"),
        ("own.test", "set registryInsecure to true"),
    ],
)
def test_invalid_hosts_are_rejected(hosts, message):
    with pytest.raises(SettingsError, match=message):
        parse(registryAddress="own.test", registryInsecureHosts=hosts)
