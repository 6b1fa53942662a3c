"""Installs the platform on a cluster from its outputs, and runs a prebuilt image on the platform."""

import pulumi
import pulumi_aws as aws
import pulumi_kubernetes as kubernetes

from kn_lambda.pulumi import FunctionArgs, FunctionComponent, Platform, PlatformSettings

config = pulumi.Config()
# The outputs can also come from a cluster in this program, such as a `pulumi_eks.Cluster`.
cluster = pulumi.StackReference(config.require("clusterStack"))
provider = kubernetes.Provider("cluster", kubeconfig=cluster.require_output("kubeconfig"))
account = aws.get_caller_identity().account_id

settings = PlatformSettings.parse(
    {
        "environment": "dev",
        "eventingDelivery": "amqp",  # Triggers are not highly available.
        "awsAccountId": account,
        "awsRegion": aws.config.region,
        "awsNameSuffix": account,
        "awsOidcProviderArn": cluster.require_output("oidc_provider_arn"),
        "operators": ["all"],
        "operatorsMirror": config.get("operatorsMirror"),
        "observabilityEnabled": False,
    }
)
platform = Platform("platform", settings, pulumi.ResourceOptions(providers=[provider]))

function = FunctionComponent(
    "orders",
    FunctionArgs(
        function_name="orders",
        third_party_id="acme",
        parser_id="orders",
        image=pulumi.Output.concat(platform.registry, "/", config.require("image")),
        handler="",  # The image serves CloudEvents itself, on port 8080.
        namespace=platform.namespace,
        broker=platform.broker_name,
        broker_url=platform.broker_url,
        trigger=False,  # The platform's consumer delivers the events.
    ),
    pulumi.ResourceOptions(providers=[provider], depends_on=[platform]),
)

pulumi.export("api_token", platform.api_token)
pulumi.export("url", function.url)
