name: shop
description: Deploys a function to Knative Lambda
runtime: python
