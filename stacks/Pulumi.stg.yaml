# The configuration of the stack stg. See docs/reference/stack-keys.md.
config:
  knative-lambda:environment: stg
  # Set the next key in a new stack only, because RabbitMQ cannot skip a minor version.
  # knative-lambda:rabbitmqImage: docker.io/library/rabbitmq:4.3.9-management # the recommended release
  # On EKS, set the next key and the region. For other providers, see registryAddress and storageEndpoint.
  # knative-lambda:awsEksCluster: my-cluster
  aws:region: us-west-2
