"""A replacement for components/sdk_resources.py that registers resources as release 0.2.0 did."""

import pulumi

from components.declarations import sdk_version, type_token


def create_resource(name, manifest, opts):
    kind = (manifest["apiVersion"], manifest["kind"])
    secret_fields = ["data", "stringData"] if kind == ("v1", "Secret") else []
    inputs = {
        key: pulumi.Output.secret(value) if key in secret_fields else value for key, value in manifest.items()
    }
    defaults = pulumi.ResourceOptions(version=sdk_version(), additional_secret_outputs=secret_fields or None)
    opts = pulumi.ResourceOptions.merge(opts, defaults)
    return pulumi.CustomResource(type_token(*kind), name, inputs, opts)


def read_service_spec(name, service_id, opts):
    opts = pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(id=service_id, version=sdk_version()))
    return pulumi.CustomResource(type_token("v1", "Service"), name, {"spec": None}, opts).spec


def create_patch(name, manifest, opts):
    raise AssertionError("release 0.2.0 patched no objects")
