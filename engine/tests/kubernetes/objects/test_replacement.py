"""Changes that replace an object."""

import pytest

from engine.tests.kubernetes.objects.documents import kind, verdict


def test_mutable_config_maps_update_in_place():
    old, new = kind("v1", "ConfigMap", data={"a": "1"}), kind("v1", "ConfigMap", data={"a": "2"})

    assert verdict(old, new).replaces == ("data.a",)
    assert verdict(old, new, mutable_data=True).replaces == ()


def test_forced_job_replacement_needs_no_diff():
    job = kind("batch/v1", "Job", spec={})
    diff = verdict(job, job, force_replace=True)

    assert diff.changes
    assert diff.replaces
    assert diff.delete_before_replace


@pytest.mark.parametrize(
    ("api_version", "name", "path", "replaced"),
    [
        pytest.param("v1", "Pod", "image", True, id="pod image"),
        pytest.param("v1", "Pod", "tolerations", False, id="pod tolerations"),
        pytest.param("v1", "PersistentVolumeClaim", "accessModes", True, id="claim access"),
        pytest.param("v1", "PersistentVolumeClaim", "resources", False, id="claim size"),
        pytest.param("apps/v1", "StatefulSet", "serviceName", True, id="stateful set service"),
        pytest.param("apps/v1", "DaemonSet", "selector", True, id="daemon set selector"),
        pytest.param("batch/v1", "CronJob", "schedule", False, id="cron job"),
        pytest.param("v1", "Service", "clusterIP", True, id="service address"),
        pytest.param("v1", "PersistentVolume", "hostPath", True, id="volume source"),
        pytest.param("policy/v1beta1", "PodDisruptionBudget", "minAvailable", True, id="old budget"),
        pytest.param("policy/v1", "PodDisruptionBudget", "minAvailable", False, id="budget"),
        pytest.param("example.com/v1", "Deployment", "selector", False, id="another group"),
    ],
)
def test_immutable_fields_force_replacement(api_version, name, path, replaced):
    diff = verdict(kind(api_version, name, spec={path: "a"}), kind(api_version, name, spec={path: "b"}))

    assert bool(diff.replaces) is replaced
