# The configuration of the stack dev. See docs/reference/stack-keys.md.
config:
  knative-lambda:environment: dev
  # Recommended for a new stack. For an existing one, read docs/operations/upgrade.md first.
  # knative-lambda:defaults: v0.5 # selects the settings of this release, such as tenant isolation
  # knative-lambda:rabbitmqImage: docker.io/library/rabbitmq:4.3.6-management # the newest tested release
  # On EKS, set the next key and the region. For other providers, see registryAddress and storageEndpoint.
  # knative-lambda:awsEksCluster: my-cluster
  aws:region: us-west-2
