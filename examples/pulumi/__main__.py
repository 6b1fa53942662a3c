"""Deploys the folder `shop` as a function, with a plain and a secret variable."""

import pulumi

from kn_lambda.pulumi import Function

config = pulumi.Config()

shop = Function(
    "shop",
    path="./shop",
    env={"CURRENCY": config.get("currency", "EUR"), "SIGNING_KEY": config.require_secret("signingKey")},
    spec={"scaling": {"maxReplicas": 3}},
)

pulumi.export("url", shop.url)
pulumi.export("revision", shop.revision)
