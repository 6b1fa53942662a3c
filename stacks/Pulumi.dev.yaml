# The configuration of the stack dev. See docs/reference/stack-keys.md.
config:
  knative-lambda:environment: dev
  # On EKS, set the next key and the region. For other providers, see registryAddress and storageEndpoint.
  # knative-lambda:awsEksCluster: my-cluster
  aws:region: us-west-2
