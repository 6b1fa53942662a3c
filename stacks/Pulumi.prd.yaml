# The configuration of the stack prd. See docs/reference/stack-keys.md.
config:
  knative-lambda:environment: prd
  # On EKS, set the next key and the region. For other providers, see registryAddress and storageEndpoint.
  # knative-lambda:awsEksCluster: my-cluster
  aws:region: us-west-2
