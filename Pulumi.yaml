name: knative-lambda
description: Code in a bucket becomes a running function on Kubernetes, driven by CloudEvents
runtime:
  name: python
  options:
    toolchain: pip
    virtualenv: .venv # Pulumi creates it from requirements.txt. The standalone engine uses its own Python.
stackConfigDir: stacks

# The keys that most environments set. docs/reference/stack-keys.md lists all keys.
# Pulumi requires a value for each key here, so an empty default stands for "not set". The program checks the values.
config:
  environment:
    description: "Kind of environment: local, dev, stg or prd. Required."
    default: ""
  namespace:
    description: Namespace of the platform and its functions. If empty, knative-lambda-{environment}.
    default: ""
  engine:
    description: "Engine that applies the stacks of functions: embedded or automation-api."
    default: embedded
  eventingDelivery:
    description: "How events are delivered: triggers (Knative Eventing) or amqp (directly from RabbitMQ). If empty, amqp in stg and prd."
    default: ""
  awsEksCluster:
    description: Name of the EKS cluster, from which the program finds the account and the OIDC provider.
    default: ""
  awsAccountId:
    description: AWS account of the image repositories. ECR requires it, or awsEksCluster.
    default: ""
  registryAddress:
    description: Host and port of an OCI registry. If empty, images are stored in ECR.
    default: ""
  storageEndpoint:
    description: URL of S3-compatible storage. If empty, the buckets are in AWS S3.
    default: ""
  storageAccessKeyId:
    description: Access key ID for that storage. Also set storageSecretAccessKey, with --secret.
    default: ""
  serviceImage:
    description: Image of the control plane. If empty, the stack builds it in the cluster.
    default: ""
  functionDomain:
    description: Domain of public functions. If empty, functions cannot be public.
    default: ""
