"""Tests for build manifests: executor, monitor, scanner and the rescan Job."""

from dataclasses import replace

import pytest

from automation.adapters import context_download
from components.build import BuildComponent
from components.manifests import kaniko, rescan
from components.manifests.scan import ScanArgs
from monitor.settings import settings_from
from tests.components.examples import BUILD, HASH, IDS
from tests.components.manifest_assertions import RESTRICTED, at, labels, that, variables
from tests.components.pulumi_mocks import declare

MINIO = {"s3_endpoint": "http://minio.test", "static_keys": True, "insecure_registry": True}
ECR = "123456789012.dkr.ecr.eu-west-1.amazonaws.com"
REUSED = f"registry.test/functions@sha256:{HASH}"
OUTPUT = "{name: output, mountPath: /kaniko/output}"
STORAGE = {
    "AWS_REGION": "us-west-2",
    "S3_ENDPOINT": "http://minio.test",
    "S3_FORCE_PATH_STYLE": "true",
    "AWS_ACCESS_KEY_ID": {"secretKeyRef": {"name": "knative-lambda-storage", "key": "access-key-id"}},
    "AWS_SECRET_ACCESS_KEY": {"secretKeyRef": {"name": "knative-lambda-storage", "key": "secret-access-key"}},
}
TO_OUTPUT = {"BUILDER_OUTPUT": "/kaniko/output"}


def pod(**values):
    return kaniko.job(replace(BUILD, **values))["spec"]["template"]["spec"]


@pytest.mark.parametrize(("finished", "ignored"), [(False, []), (True, ["metadata", "spec"])])
def test_job_replacement_and_ignored_changes(finished, ignored):
    declared = declare(lambda: BuildComponent("build", replace(BUILD, finished=finished)))
    sent = declared.requests["build-job"]
    assert declared.identities() == [
        ("knative-lambda:components:BuildComponent", "build", "knative-lambda-test"),
        ("kubernetes:batch/v1:Job", "build-job", "build"),
    ]
    assert (declared["build-job"], declared.outputs["build"]) == (
        kaniko.job(BUILD),
        {"job_name": BUILD.job_name},
    )
    assert BuildComponent.__annotations__.keys() == {"job_name"}
    assert sent.deleteBeforeReplace is sent.deleteBeforeReplaceDefined is True
    assert sent.ignoreChanges == ignored


def test_job_labels_deadline_and_retry_policy():
    """The EKS webhook injects credentials into every container except the listed ones."""
    expected_labels = labels("build") | IDS
    expected_labels |= {"build.notifi.network/build-id": "b1", "build.notifi.network/content-hash": HASH[:63]}
    that(kaniko.job(BUILD)).has(f"""
        metadata name: {BUILD.job_name}
        metadata namespace: knative-lambda-dev
        metadata labels: {expected_labels}
        metadata annotations:
            {{pulumi.com/skipAwait: "true", pulumi.com/deletionPropagationPolicy: background}}
        spec activeDeadlineSeconds: 1800
        spec ttlSecondsAfterFinished: 3600
        spec backoffLimit: 1
        spec podFailurePolicy rules * action: [Count, FailJob]
        spec template metadata labels: {expected_labels}
        spec template metadata annotations:
            eks.amazonaws.com/skip-containers: cloudevents-sidecar
            karpenter.sh/do-not-disrupt: "true"
            cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
        spec template spec restartPolicy: Never
        spec template spec containers * name: [kaniko, cloudevents-sidecar]
        spec template spec volumes * name: [api-access, tmp, output]
    """)


def test_executor_arguments_and_capabilities():
    that(pod()["containers"][0]).has(f"""
        image: registry.test/kaniko:v1
        args:
            - --context=s3://contexts/key
            - --dockerfile=Dockerfile
            - --destination=registry.test/functions:1
            - --cache=true
            - --cache-ttl=24h
            - --cache-repo=registry.test/cache
            - --compressed-caching=false
            - --snapshot-mode=redo
            - --use-new-run
            - --image-download-retry=3
            - --image-fs-extract-retry=3
            - --push-retry=3
            - --digest-file=/dev/termination-log
        env: [{{name: AWS_REGION, value: us-west-2}}, {{name: BUILDER_OUTPUT, value: /kaniko/output}}]
        resources: {{requests: {{cpu: 500m, memory: 1024Mi}}, limits: {{cpu: 2000m, memory: 4096Mi}}}}
        volumeMounts: [{OUTPUT}]
        securityContext:
            allowPrivilegeEscalation: false
            capabilities: {{drop: [ALL], add: [CHOWN, DAC_OVERRIDE, FOWNER, FSETID, SETGID, SETUID]}}
            privileged: false
            runAsUser: 0
            seccompProfile: {{type: RuntimeDefault}}
    """)


def test_monitor_environment():
    monitor = pod()["containers"][1]
    assert (monitor["image"], monitor["command"]) == (BUILD.monitor_image, ["python", "-m", "monitor"])
    assert variables(monitor) == {
        "BUILD_JOB_NAME": BUILD.job_name,
        "THIRD_PARTY_ID": "tp1",
        "PARSER_ID": "p1",
        "IMAGE_URI": "registry.test/functions:1",
        "BUILD_ID": "b1",
        "CONTENT_HASH": HASH,
        "CORRELATION_ID": "corr-1",
        "BROKER_URL": "http://broker.test",
        "BUILD_CONTAINER": "kaniko",
        "PUSHED_IMAGES_FILE": "/kaniko/output/images",
        "BUILD_DEADLINE_SECONDS": "1800",
        "START_GRACE_SECONDS": "300",
        "IMAGE_PULL_GRACE_SECONDS": "120",
        "KUBE_TOKEN_FILE": "/var/run/secrets/knative-lambda/api/token",
        "KUBE_CA_FILE": "/var/run/secrets/knative-lambda/api/ca.crt",
        "POD_NAME": {"fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.name"}},
        "POD_NAMESPACE": {"fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.namespace"}},
    }
    that(pod(traceparent="00-a-b-01")).has("containers 1 env TRACEPARENT value: 00-a-b-01")


def test_api_token_and_registry_login_are_isolated():
    that(pod(push_secret="push")).has(f"""
        serviceAccountName: kaniko-builder
        automountServiceAccountToken: false
        securityContext: {{fsGroup: 1000, seccompProfile: {{type: RuntimeDefault}}}}
        containers 0 volumeMounts:
            [{OUTPUT}, {{name: docker-config, mountPath: /kaniko/.docker, readOnly: true}}]
        containers 1 securityContext: {RESTRICTED}
        containers 1 volumeMounts:
            - {{name: api-access, mountPath: /var/run/secrets/knative-lambda/api, readOnly: true}}
            - {{name: tmp, mountPath: /tmp}}
            - {{name: output, mountPath: /kaniko/output, readOnly: true}}
        volumes api-access projected defaultMode: 0440
        volumes api-access projected sources:
            - serviceAccountToken: {{path: token, expirationSeconds: 3600}}
            - configMap: {{name: kube-root-ca.crt, items: [{{key: ca.crt, path: ca.crt}}]}}
            - downwardAPI:
                  items: [{{path: namespace, fieldRef: {{apiVersion: v1, fieldPath: metadata.namespace}}}}]
        volumes docker-config secret:
            {{secretName: push, items: [{{key: .dockerconfigjson, path: config.json}}], defaultMode: 0440}}
    """)


def test_s3_compatible_storage_uses_secret_keys():
    executor = pod(**MINIO)["containers"][0]
    assert variables(executor) == STORAGE | TO_OUTPUT


def test_pods_use_push_registry_address():
    """Nodes pull the reported image. The scanner is a pod, so it pulls the pushed image."""
    that(pod(push_registry="images.svc:5000")).has("""
        containers 0 args 2: --destination=images.svc:5000/functions:1
        containers 0 args 5: --cache-repo=images.svc:5000/cache
        containers 1 env IMAGE_URI value: registry.test/functions:1
        containers 1 env PUSHED_IMAGE_URI value: images.svc:5000/functions:1
    """)


def test_ecr_with_other_storage_uses_pod_role():
    overrides = {
        "image": f"{ECR}/f:1",
        "region": "auto",
        "s3_path_style": False,
        "scan": ScanArgs(image="trivy"),
    }
    template = kaniko.job(replace(BUILD, **MINIO, **overrides))["spec"]["template"]
    (fetcher,), executor = template["spec"]["initContainers"], template["spec"]["containers"][0]
    assert variables(executor) == {"AWS_REGION": "eu-west-1"} | TO_OUTPUT
    assert variables(fetcher) == STORAGE | {"AWS_REGION": "auto", "S3_FORCE_PATH_STYLE": "false"}
    that(template).has(f"""
        metadata annotations eks.amazonaws.com/skip-containers: cloudevents-sidecar,context
        spec initContainers 0 command:
            [python, -m, {context_download.__name__}, s3://contexts/key, /kaniko/context/context.tar.gz]
        spec containers 0 args 0: --context=tar:///kaniko/context/context.tar.gz
        spec containers 0 volumeMounts:
            [{OUTPUT}, {{name: context, mountPath: /kaniko/context, readOnly: true}}]
        spec containers scanner env AWS_REGION value: eu-west-1
    """)


@pytest.mark.parametrize(
    "others",
    [
        {"image": "registry.test/functions:1"},
        {"s3_endpoint": "https://s3.eu-west-1.amazonaws.com"},
        {"s3_endpoint": ""},
        {"static_keys": False},
    ],
)
def test_single_credential_build_has_no_fetch_container(others):
    spec = pod(**MINIO | {"image": f"{ECR}/f:1"} | others)
    that(spec).has("{initContainers: null, containers 0 args 0: --context=s3://contexts/key}")


def test_image_reuse_runs_platform_image_without_root():
    logins = {"push_secret": "push", "packages_secret": "packages"}
    that(pod(**MINIO, **logins, reused_image=REUSED, push_registry="images.svc")).has(f"""
        containers kaniko image: registry.test/monitor:1
        containers kaniko args:
            [s3://contexts/key, images.svc/functions@sha256:{HASH}, images.svc/functions:1]
        containers kaniko securityContext: {RESTRICTED}
        containers kaniko env DOCKER_CONFIG value: /kaniko/.docker
        containers kaniko env INSECURE_REGISTRY value: "true"
        containers kaniko env BUILDER_OUTPUT value: /kaniko/output
        containers 1 env PUSHED_IMAGES_FILE value: /kaniko/output/images
        volumes package-credentials: null
    """)


@pytest.mark.parametrize("storage", [{}, MINIO])
def test_image_reuse_pushes_to_ecr_with_pod_role(storage):
    replacer = pod(**storage, image=f"{ECR}/f:1", reused_image=f"{ECR}/f@sha256:{HASH}")["containers"][0]
    that(variables(replacer)).has("{ECR_REGION: eu-west-1, AWS_ACCESS_KEY_ID: null}")


@pytest.mark.parametrize("most", [100, 500, 2000, 8000])
def test_image_reuse_cpu_does_not_exceed_build(most):
    """The environment's quota is sized for builds."""

    def limit(**values):
        made = pod(executor=replace(BUILD.executor, cpu_limits=most), **values)
        return sum(int(cpu[:-1]) for cpu in at(made, "containers", "*", "resources", "limits", "cpu"))

    assert limit(reused_image=REUSED) <= limit()


def test_build_caches_compiler_for_code_changes():
    overrides = {**MINIO, "compiler": "compiled-1", "push_secret": "push"}
    (keeper,), changed = pod(**overrides)["initContainers"], pod(**overrides, reused_image=REUSED)
    assert (keeper["restartPolicy"], keeper["securityContext"]) == ("Always", RESTRICTED)
    assert variables(keeper) == TO_OUTPUT | {"DOCKER_CONFIG": "/kaniko/.docker", "INSECURE_REGISTRY": "true"}
    assert keeper["args"] == changed["containers"][0]["args"][-1:] == ["registry.test/cache:compiled-1"]
    assert changed["containers"][0]["resources"] == pod()["containers"][0]["resources"]
    assert "initContainers" not in changed


def test_scanner_is_unprivileged_and_isolated():
    spec = pod(**MINIO, scan=ScanArgs(image="trivy"), push_secret="push")
    _, monitor, scanner = map(variables, spec["containers"])
    downward = {"POD_NAME": "pod", "POD_NAMESPACE": "ns", "KUBERNETES_API_URL": "https://api.test"}
    watched = settings_from(monitor | downward).scan
    assert not [name for name in scanner if "KEY" in name or "SECRET" in name]
    that(spec["containers"]).has(f"""
        0 volumeMounts scan: null
        1 volumeMounts scan mountPath: {watched.folder}
        2 name: {watched.container}
        2 securityContext: {RESTRICTED}
        2 volumeMounts * name: [scan, docker-config]
        2 volumeMounts * mountPath: [{watched.folder}, {scanner["DOCKER_CONFIG"]}]
        2 env SCAN_FOLDER value: {watched.folder}
        2 env TRIVY_TIMEOUT value: {watched.timeout.total_seconds():g}s
    """)


def test_rescan_job_lists_images_and_policy():
    args = rescan.RescanArgs(
        namespace="ns",
        stacks=("fn-a", "fn-b"),
        images=("registry.test/f@sha256:1", "registry.test/f@sha256:2"),
        scan=ScanArgs(image="trivy:1", timeout_seconds=300),
        severities=("CRITICAL", "HIGH"),
        ignore_unfixed=True,
        region="us-west-2",
    )
    that(rescan.job(args)["spec"]).has("""
        activeDeadlineSeconds: 1200
        template metadata annotations build.notifi.network/stacks: fn-a fn-b
        template metadata annotations karpenter.sh/do-not-disrupt: "true"
        template spec containers 0 env IMAGES value: registry.test/f@sha256:1 registry.test/f@sha256:2
        template spec containers 0 env TRIVY_SEVERITY value: CRITICAL,HIGH
        template spec containers 0 env TRIVY_IGNORE_UNFIXED value: "true"
    """)
